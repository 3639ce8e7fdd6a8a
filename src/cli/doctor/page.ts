/** Fetches a page from a member's client port, with the TLS settings of the command. */
import { request as requestPlain } from 'node:http';
import { request as requestSecure } from 'node:https';
import { parseEndpoint, socketPath } from '../../client/transport/endpoint.ts';
import { loadClientTls, type TlsOptions } from '../../client/transport/tls.ts';

export interface Page {
  readonly text: string;
  /** The server's clock minus ours; undefined if the answer has no date. */
  readonly clockAheadMs: number | undefined;
}

/** More is not a page of metrics. */
const bytesMax = 16 * 1024 * 1024;

/** Rejects if the page does not come whole within `timeoutMs`, with status 200. */
export async function page(
  endpoint: string,
  path: string,
  tls: TlsOptions | undefined,
  timeoutMs: number,
): Promise<Page> {
  const { target, secure } = parseEndpoint(endpoint, tls !== undefined);
  const socket = socketPath(target);
  const { secureContext, rejectUnauthorized, serverName } = secure ? loadClientTls(tls) : {};
  const at = new URL(`http${secure ? 's' : ''}://${socket === undefined ? target : 'localhost'}${path}`);
  const options = {
    signal: AbortSignal.timeout(timeoutMs),
    agent: false as const,
    ...(socket === undefined ? {} : { socketPath: socket }),
    ...(secure ? { secureContext, rejectUnauthorized } : {}),
    ...(serverName === undefined ? {} : { servername: serverName }),
  };
  return await new Promise((resolve, reject) => {
    const call = (secure ? requestSecure : requestPlain)(at, options, (answer) => {
      const pieces: Buffer[] = [];
      let bytes = 0;
      answer.on('data', (piece: Buffer) => {
        pieces.push(piece);
        bytes += piece.length;
        if (bytes > bytesMax) call.destroy(new Error(`${path} is longer than ${bytesMax} bytes`));
      });
      answer.on('error', reject);
      answer.on('end', () => {
        const sentMs = Date.parse(answer.headers.date ?? '');
        if (answer.statusCode !== 200) reject(new Error(`${path}: HTTP ${answer.statusCode}`));
        else
          resolve({
            text: Buffer.concat(pieces).toString(),
            clockAheadMs: Number.isNaN(sentMs) ? undefined : sentMs - Date.now(),
          });
      });
    });
    call.on('error', reject);
    call.end();
  });
}

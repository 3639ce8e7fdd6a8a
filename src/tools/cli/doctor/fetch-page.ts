/** Fetches a page from a member's client port, with the TLS settings of the command. */
import { request as requestPlain } from 'node:http';
import { request as requestSecure } from 'node:https';
import { parseEndpoint, socketPath } from '../../../client/transport/endpoint.ts';
import { loadClientTls, type TlsOptions } from '../../../client/transport/tls.ts';

export interface Page {
  readonly text: string;
  /** The server's clock minus the local clock. Undefined if the response has no Date header. */
  readonly clockAheadMs: number | undefined;
}

/** No metrics page is expected to be larger. */
const bytesMax = 16 * 1024 * 1024;

/** Rejects unless a complete response with status 200 arrives within `timeoutMs`. */
export async function fetchPage(
  endpoint: string,
  path: string,
  tls: TlsOptions | undefined,
  timeoutMs: number,
): Promise<Page> {
  const { target, secure } = parseEndpoint(endpoint, tls !== undefined);
  const socket = socketPath(target);
  const { secureContext, rejectUnauthorized, serverName } = secure ? loadClientTls(tls) : {};
  const url = new URL(`http${secure ? 's' : ''}://${socket === undefined ? target : 'localhost'}${path}`);
  const options = {
    signal: AbortSignal.timeout(timeoutMs),
    agent: false as const,
    ...(socket === undefined ? {} : { socketPath: socket }),
    ...(secure ? { secureContext, rejectUnauthorized } : {}),
    ...(serverName === undefined ? {} : { servername: serverName }),
  };
  return await new Promise((resolve, reject) => {
    const request = (secure ? requestSecure : requestPlain)(url, options, (response) => {
      const chunks: Buffer[] = [];
      let byteCount = 0;
      response.on('data', (chunk: Buffer) => {
        chunks.push(chunk);
        byteCount += chunk.length;
        if (byteCount > bytesMax) request.destroy(new Error(`${path} is longer than ${bytesMax} bytes`));
      });
      response.on('error', reject);
      response.on('end', () => {
        const sentMs = Date.parse(response.headers.date ?? '');
        if (response.statusCode !== 200) {
          reject(new Error(`${path}: HTTP ${response.statusCode}`));
        } else {
          resolve({
            text: Buffer.concat(chunks).toString(),
            clockAheadMs: Number.isNaN(sentMs) ? undefined : sentMs - Date.now(),
          });
        }
      });
    });
    request.on('error', reject);
    request.end();
  });
}

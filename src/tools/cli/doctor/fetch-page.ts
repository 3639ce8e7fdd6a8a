/** Fetches a page from a member's client port, with the TLS settings of the command. */
import { request as sendRequest } from 'node:http';
import type { TlsOptions } from '../../../client/transport/tls.ts';
import { connectToMember, hostHeader } from '../member-socket.ts';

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
  const options = {
    path,
    headers: { host: hostHeader(endpoint) },
    signal: AbortSignal.timeout(timeoutMs),
    createConnection: () => connectToMember(endpoint, tls),
  };
  return await new Promise((resolve, reject) => {
    const request = sendRequest(options, (response) => {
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

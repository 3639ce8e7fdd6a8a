/** Sends HTTP requests to given members, as the user of the command's certificate. */
import { Agent, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http';
import { buffer } from 'node:stream/consumers';
import type { TlsOptions } from '../../../client/transport/tls.ts';
import { connectToMember, hostHeader } from '../member-socket.ts';

export interface MemberRequest {
  readonly method: 'GET' | 'POST';
  readonly path: string;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: string | Buffer;
  readonly signal: AbortSignal;
}

export interface MemberResponse {
  readonly status: number;
  readonly isJson: boolean;
  /** A response that is complete, or a stream of messages that may never end. */
  readonly body: Buffer | IncomingMessage;
}

const streamPaths = /\/(watch|observe|keepalive|snapshot|rangestream)$/;
const idleMsMax = 10_000;

export class Connections {
  readonly #currentTls: () => TlsOptions | undefined;
  #tls: TlsOptions | undefined;
  readonly #agents = new Map<string, Agent>();

  constructor(currentTls: () => TlsOptions | undefined) {
    this.#currentTls = currentTls;
    this.#tls = currentTls();
  }

  /** Reads the cluster file again. If it was replaced, open connections would go on with the old certificate. */
  refresh(): void {
    const tls = this.#currentTls();
    if (String(tls?.cert) !== String(this.#tls?.cert)) this.#agents.clear();
    this.#tls = tls;
  }

  /** A member may close an idle connection just as it is used. A request that is not repeated needs `isAlone`. */
  async send(endpoint: string, { body, headers, ...rest }: MemberRequest, isAlone = false): Promise<MemberResponse> {
    const createConnection = (): ReturnType<typeof connectToMember> => connectToMember(endpoint, this.#tls);
    const createAgent = (): Agent =>
      Object.assign(new Agent({ keepAlive: true, timeout: idleMsMax }), { createConnection });
    const via = isAlone ? { createConnection } : { agent: this.#agents.getOrInsertComputed(endpoint, createAgent) };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ ...rest, ...via, headers: { ...headers, host: hostHeader(endpoint) } }, resolve)
        .on('error', reject)
        .end(body);
    });
    const status = response.statusCode as number;
    const isJson = response.headers['content-type'] === 'application/json';
    return { status, isJson, body: status === 200 && streamPaths.test(rest.path) ? response : await buffer(response) };
  }

  [Symbol.dispose](): void {
    for (const agent of this.#agents.values()) agent.destroy();
  }
}

/** An empty object unless the response is a complete JSON object. */
export function parseBody<Body extends object>({ body }: MemberResponse): Partial<Body> {
  try {
    return (Buffer.isBuffer(body) && JSON.parse(body.toString())) || {};
  } catch {
    return {};
  }
}

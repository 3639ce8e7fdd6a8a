/**
 * Calls any RPC over gRPC or the JSON gateway, without retries. Messages are in the gateway's JSON form on both
 * transports.
 */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { createInterface } from 'node:readline';
import * as grpc from '@grpc/grpc-js';
import { jsonToProtobuf } from '../../src/server/api/gateway/json/decode.ts';
import { protobufToJson } from '../../src/server/api/gateway/json/encode.ts';
import { JsonTypes } from '../../src/server/api/gateway/json/schema.ts';
import { declaredMethods, httpPaths, methodTypes } from '../../src/server/api/wire/codec.ts';

export const transports = ['gRPC', 'JSON'] as const;
export type Transport = (typeof transports)[number];
export type Json = Readonly<Record<string, unknown>>;

export interface ProbeOptions {
  readonly transport: Transport;
  /** `host:port`. */
  readonly endpoint: string;
  readonly token?: string | undefined;
  readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string; readonly servername: string };
}

export interface ProbeResponse {
  /**
   * `ok`, `CODE: text` for an error, `refused: reason` or `canceled: reason` for a watcher, or `closed` at the end of a
   * stream.
   */
  readonly outcome: string;
  readonly message?: Json;
  readonly httpStatus?: number | undefined;
}

const timeoutMs = 20_000;
const types = new JsonTypes();
const unchanged = (bytes: Uint8Array): Buffer => Buffer.from(bytes);

export class Probe {
  readonly #method: string;
  readonly #options: ProbeOptions;
  readonly #responses: ProbeResponse[] = [];
  #stream: grpc.ClientDuplexStream<Uint8Array, Buffer> | undefined;
  #wake = (): void => {};
  readonly #cleanups: (() => void)[] = [];

  constructor(method: string, options: ProbeOptions) {
    this.#method = method;
    this.#options = options;
  }

  get hasResponse(): boolean {
    return this.#responses.length > 0;
  }

  /** Requests of a bidirectional gRPC method share one stream. Any other request starts a new call. */
  send(request: object): this {
    if (this.#options.transport === 'JSON') this.#sendJson(JSON.stringify(request));
    else this.#sendGrpc(JSON.stringify(request));
    return this;
  }

  /** Rejects after a timeout, so that silence never passes for an outcome. */
  async next(): Promise<ProbeResponse> {
    if (!this.hasResponse) {
      await new Promise<void>((resolve, reject) => {
        const timer = setTimeout(reject, timeoutMs, new Error(`no response to ${this.#method} in ${timeoutMs} ms`));
        this.#wake = () => resolve(clearTimeout(timer));
      });
    }
    return this.#responses.shift() as ProbeResponse;
  }

  close(): void {
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
  }

  #receive(response: ProbeResponse): void {
    this.#responses.push(response);
    this.#wake();
  }

  #sendGrpc(json: string): void {
    const stream = this.#stream ?? this.#openGrpc();
    stream.write(jsonToProtobuf(types.lookup(methodTypes(this.#method).request), Buffer.from(json)));
    if (this.#kind === 'unary' || this.#kind === 'server_stream') stream.end();
    else this.#stream = stream;
  }

  get #kind(): string | undefined {
    return declaredMethods().get(this.#method);
  }

  #openGrpc(): grpc.ClientDuplexStream<Uint8Array, Buffer> {
    const client = sharedClient(this.#options);
    const metadata = new grpc.Metadata();
    if (this.#options.token !== undefined) metadata.set('token', this.#options.token);
    const stream = client.makeBidiStreamRequest(this.#method, unchanged, unchanged, metadata);
    const type = types.lookup(methodTypes(this.#method).response);
    stream.on('data', (bytes: Buffer) => this.#receive(messageResponse(JSON.parse(protobufToJson(type, bytes)))));
    stream.on('error', ({ code, details }: grpc.ServiceError) => this.#receive(errorResponse(code, details)));
    if (this.#kind === 'server_stream') stream.on('end', () => this.#receive({ outcome: 'closed' }));
    this.#cleanups.push(() => stream.cancel());
    return stream;
  }

  #sendJson(json: string): void {
    const { endpoint, token, tls } = this.#options;
    const options = { method: 'POST', headers: token === undefined ? {} : { authorization: token } };
    const url = `${endpoint}${httpPaths(this.#method)[0]}`;
    const request =
      tls === undefined
        ? httpRequest(`http://${url}`, options)
        : httpsRequest(`https://${url}`, { ...options, ...tls });
    request.on('error', ({ message }) => this.#receive({ outcome: message }));
    request.end(json);
    // A finished call leaves its connection to the next one.
    let received: IncomingMessage | undefined;
    request.on('response', (response) => {
      received = response;
      this.#readJson(response);
    });
    this.#cleanups.push(() => received?.complete || request.destroy());
  }

  #readJson(response: IncomingMessage): void {
    const lines = createInterface({ input: response });
    lines.on('line', (line) => this.#receive({ ...parseLine(line), httpStatus: response.statusCode }));
    lines.on('error', ({ message }: Error) => this.#receive({ outcome: message }));
    if (this.#kind === 'server_stream') lines.on('close', () => this.#receive({ outcome: 'closed' }));
  }
}

/** The first response to one request. */
export async function probeOnce(method: string, request: object, options: ProbeOptions): Promise<ProbeResponse> {
  const probe = new Probe(method, options);
  try {
    return await probe.send(request).next();
  } finally {
    probe.close();
  }
}

/** By endpoint and certificate. An idle client does not keep the process alive. */
const clients = new Map<string, grpc.Client>();

function sharedClient(options: ProbeOptions): grpc.Client {
  const name = `${options.endpoint} ${options.tls?.cert}`;
  const client = clients.get(name) ?? grpcClient(options);
  clients.set(name, client);
  return client;
}

function grpcClient({ endpoint, tls }: ProbeOptions): grpc.Client {
  const options = { 'grpc.enable_http_proxy': 0 };
  if (tls === undefined) return new grpc.Client(endpoint, grpc.credentials.createInsecure(), options);
  const credentials = grpc.credentials.createSsl(Buffer.from(tls.ca), Buffer.from(tls.key), Buffer.from(tls.cert));
  return new grpc.Client(endpoint, credentials, { ...options, 'grpc.ssl_target_name_override': tls.servername });
}

/** Streams wrap their messages in `result` and their errors in `error`; unary calls do not. */
function parseLine(line: string): ProbeResponse {
  const json = JSON.parse(line) as Json;
  const { code, message } = (typeof json['error'] === 'object' ? json['error'] : json) as Json;
  return typeof code === 'number'
    ? errorResponse(code, String(message))
    : messageResponse((json['result'] ?? json) as Json);
}

function errorResponse(code: number, text: string): ProbeResponse {
  return { outcome: `${grpc.status[code]}: ${text}` };
}

function messageResponse(message: Json): ProbeResponse {
  if (message['canceled'] !== true) return { outcome: 'ok', message };
  return { outcome: `${message['created'] === true ? 'refused' : 'canceled'}: ${message['cancel_reason']}`, message };
}

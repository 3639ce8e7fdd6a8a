/**
 * One side of a differential test. It holds the connections to a cluster and tracks the lease ids that the cluster
 * assigned.
 */
import * as grpc from '@grpc/grpc-js';
import { methodTypes, type WireType, wireType } from '../../../../src/server/api/wire/codec.ts';
import { type Int, toBigInt, toInt64, toNumber } from '../../../../src/server/api/wire/int64.ts';
import { type WatchResponse, wire } from '../../../../src/server/api/wire/messages.ts';
import { type Status, WireClient } from '../wire-client.ts';
import { comparable, comparableStatus } from './comparable.ts';
import { leasePlaceholder, type Step } from './random-calls.ts';

export class ComparedServer {
  readonly #channels: readonly grpc.Client[];
  readonly #clients: readonly WireClient[];
  /** The index of a member that is known to have applied every acknowledged write. */
  #upToDate = 0;
  #cursor = 0;
  /** The latest assigned lease id for each slot, keyed by placeholder. */
  readonly #ids = new Map<number, Int>();
  /** A stable label for every server-assigned lease id. */
  readonly #names = new Map<string, string>();

  constructor(addresses: readonly string[]) {
    this.#channels = addresses.map(
      (address) =>
        new grpc.Client(address, grpc.credentials.createInsecure(), { 'grpc.max_receive_message_length': -1 }),
    );
    this.#clients = this.#channels.map((channel) => new WireClient(channel));
  }

  close(): void {
    for (const channel of this.#channels) channel.close();
  }

  /** Runs a step and returns its normalized result. */
  async run(step: Step): Promise<unknown> {
    switch (step.type) {
      case 'unary':
        return await this.#unary(step.path, this.encode(step.path, step.message));
      case 'bytes':
        return await this.#unary(step.path, step.request);
      case 'grant':
        return await this.#grant(step.slot, step.ttl);
      case 'keepAlive':
        return await this.#keepAlive(this.#resolveIds(step.id) as Int);
      default:
        return await this.#watch(step.create, step.key);
    }
  }

  encode(path: string, message: object): Uint8Array {
    return wireType<object>(methodTypes(path).request).encode(this.#resolveIds(message) as object);
  }

  async #unary(path: string, request: Uint8Array): Promise<unknown> {
    const types = methodTypes(path);
    const local = isLocal(path, request, wireType<object>(types.request));
    const at = local ? this.#upToDate : this.#next();
    const raw = await this.#client(at).raw(path, request, {}, 30_000);
    if ('code' in raw) return comparableStatus(raw);
    if (!local) this.#upToDate = at;
    return comparable(wireType<object>(types.response).decode(raw), this.#names);
  }

  async #grant(slot: number, ttl: Int): Promise<unknown> {
    const at = this.#next();
    const request = wire.LeaseGrantRequest.encode({ TTL: ttl });
    const raw = await this.#client(at).raw('/etcdserverpb.Lease/LeaseGrant', request, {}, 30_000);
    if ('code' in raw) return comparableStatus(raw);
    this.#upToDate = at;
    const response = wire.LeaseGrantResponse.decode(raw);
    this.#ids.set(leasePlaceholder(slot), response.ID);
    this.#names.set(toBigInt(response.ID).toString(), `chosen ${this.#names.size}`);
    return { ...(comparable(response, this.#names) as object), positive: toBigInt(response.ID) > 0n };
  }

  async #keepAlive(id: Int): Promise<unknown> {
    const stream = this.#client(this.#upToDate).keepAlive();
    stream.send({ ID: id });
    const response = await stream.next().catch((status: Status) => comparableStatus(status));
    stream.raw.end();
    return 'code' in response ? response : comparable(response, this.#names);
  }

  /**
   * Creates a watcher, puts and deletes `key`, and returns all events up to those, regardless of how they are split
   * into responses.
   */
  async #watch(create: Extract<Step, { type: 'watch' }>['create'], key: Uint8Array): Promise<unknown> {
    const client = this.#client(this.#upToDate);
    const stream = client.watch();
    stream.send({ createRequest: create });
    const created = await stream.next();
    const put = await client.raw('/etcdserverpb.KV/Put', wire.PutRequest.encode({ key }));
    const deleted = await client.raw('/etcdserverpb.KV/DeleteRange', wire.DeleteRangeRequest.encode({ key }));
    for (const response of [put, deleted]) {
      if (!('code' in response)) continue;
      stream.raw.cancel();
      return comparableStatus(response);
    }
    const { header } = wire.PutResponse.decode(put as Uint8Array);
    const last = toNumber(header?.revision ?? 0) + (create.filters?.includes(1) ? 0 : 1);
    const start = toNumber(create.startRevision ?? 0);
    const responses: WatchResponse[] = [created];
    while (start <= last && !responses.some((one) => one.canceled || reaches(one, last))) {
      responses.push(await stream.next());
    }
    stream.raw.cancel();
    const statuses = responses.map(({ header: _header, fragment: _fragment, events: _events, ...rest }) => rest);
    const lifecycle = statuses.filter((one) => one.created || one.canceled);
    return comparable({ statuses: lifecycle, events: responses.flatMap((one) => one.events) }, this.#names);
  }

  #client(at: number): WireClient {
    return this.#clients[at] as WireClient;
  }

  #next(): number {
    this.#cursor = (this.#cursor + 1) % this.#clients.length;
    return this.#cursor;
  }

  /** Replaces placeholders with the ids that this server assigned. A slot without a lease gets an unknown id. */
  #resolveIds(value: unknown): unknown {
    if (typeof value === 'number') {
      const known = this.#ids.get(value);
      if (known !== undefined) return known;
      return value >= leasePlaceholder(0) && value < leasePlaceholder(9) ? toInt64(424_242n) : value;
    }
    if (Array.isArray(value)) return value.map((item) => this.#resolveIds(item));
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
    return Object.fromEntries(Object.entries(value).map(([field, inner]) => [field, this.#resolveIds(inner)]));
  }
}

function reaches(response: WatchResponse, revision: number): boolean {
  return response.events.some(({ kv }) => toNumber(kv?.modRevision ?? 0) >= revision);
}

/** Whether the response may come from the member's local state. */
function isLocal(path: string, request: Uint8Array, type: WireType<object>): boolean {
  if (path.startsWith('/etcdserverpb.Maintenance/') || path.endsWith('/MemberList')) return true;
  if (path.endsWith('/LeaseLeases') || path.endsWith('/LeaseTimeToLive')) return true;
  if (!path.endsWith('/Range') && !path.endsWith('/Txn')) return false;
  try {
    const message = type.decode(request);
    return /"serializable":true/.test(JSON.stringify(message)) || path.endsWith('/Txn');
  } catch {
    return false;
  }
}

/**
 * A service registry. Instances are registrations under their service's name, in a format that other registries read too. Clients list or
 * follow them.
 */
import { onAbort } from '../abort.ts';
import { sleep } from '../clock.ts';
import { closedError, LeaseError } from '../errors.ts';
import { listAll } from '../kv/pages.ts';
import type { KeyValue } from '../kv/views.ts';
import type { CallSettings } from '../transport/calls.ts';
import { bytesOf, type Duration } from '../values.ts';
import type { Change } from '../watch/changes.ts';
import { isFinal, pauseAfter } from '../watch/lanes.ts';
import { View } from '../watch/view.ts';
import type { RegistrationParts } from './keeping.ts';
import { type Instance, type InstanceInput, type Layout, type LayoutName, layoutOf } from './layout.ts';
import { type RegisterSettings, Registration } from './registration.ts';

export interface RegistryOptions {
  /**
   * Format of keys and values. `grpc-naming`, the default: `SERVICE/ADDR`, as etcd's own resolver for Go reads it. `go-zero`:
   * `SERVICE/LEASE`. `kratos`: `/microservices/SERVICE/ID`. Or a format of your own.
   */
  readonly format?: LayoutName | Layout | undefined;
  /** Prefix of service names; by default the format's own. */
  readonly prefix?: string | undefined;
  /** How long an instance outlives its process; 15 s by default. */
  readonly ttl?: Duration | undefined;
}

export interface FollowOptions {
  /** Ends the loop without an error. */
  readonly signal?: AbortSignal | undefined;
  /** Called with the error of each failed attempt to start; retries follow automatically. */
  readonly troubled?: ((error: LeaseError) => void) | undefined;
  /**
   * Called for each instance that is gone. `left`: it deregistered; `lost`: its lease expired, after a crash or a partition;
   * undefined: the cluster does not say.
   */
  readonly gone?: ((instance: Instance, how: 'left' | 'lost' | undefined) => void) | undefined;
}

/** A service registry. Made by `client.registry()`; sends nothing until it is used. */
export class Registry {
  readonly #parts: RegistrationParts;
  readonly #layout: Layout;
  readonly #prefix: string;
  readonly #ttl: Duration | undefined;

  constructor(parts: RegistrationParts, { format = 'grpc-naming', prefix, ttl }: RegistryOptions) {
    this.#parts = parts;
    this.#layout = layoutOf(format);
    this.#prefix = prefix ?? this.#layout.prefix;
    this.#ttl = ttl;
  }

  /**
   * Registers an instance while this process is alive, and registers it again whenever it is lost. See `Registration`.
   * @example
   * await using me = await registry.register('users', { addr: '10.0.0.5:50051', metadata: { zone: 'a' } });
   * await me.update({ addr: '10.0.0.5:50051', metadata: { zone: 'a', draining: true } });
   */
  async register(
    service: string,
    instance: InstanceInput,
    settings: RegisterSettings = {},
  ): Promise<Registration<InstanceInput>> {
    const prefix = this.#keysOf(service);
    const layout = this.#layout;
    // The key stays the same when the value changes.
    const idOf = (lease: bigint): string => layout.idOf(instance, lease);
    const plan = {
      keyOf: (lease: bigint) => `${prefix}${idOf(lease)}`,
      encode: (input: InstanceInput) => {
        if (input.addr === '') throw new LeaseError('invalid_argument', 'addr is empty');
        return bytesOf(layout.encode(service, idOf(0n), input));
      },
      value: instance,
    };
    const ttl = settings.session === undefined ? this.#ttl : undefined;
    return await Registration.open(this.#parts, plan, { ttl, ...settings });
  }

  /** Lists the present instances of a service, in key order. */
  async instances(service: string, settings: CallSettings = {}): Promise<readonly Instance[]> {
    const { items } = await listAll<Uint8Array>(this.#parts.core, { prefix: this.#keysOf(service) }, settings);
    return this.#read(service, items);
  }

  /**
   * Follows the instances of a service: yields the full list, and again after each change. A slow loop gets only the newest list. While the
   * cluster is unreachable, the last list stands. Ends without an error when `signal` fires; throws if the client is closed or a member
   * refuses for good.
   * @example
   * for await (const instances of registry.watch('users', { signal })) pool.use(instances.map(({ addr }) => addr));
   */
  async *watch(
    service: string,
    { signal, troubled, gone }: FollowOptions = {},
  ): AsyncGenerator<readonly Instance[], void, undefined> {
    const { closed } = this.#parts.core;
    const stop = new AbortController();
    const undoes = [signal, closed].map((one) => (one === undefined ? () => {} : onAbort(one, () => stop.abort())));
    try {
      const view = await this.#view(service, stop.signal, troubled);
      if (view !== undefined) yield* this.#lists(service, view, stop.signal, gone);
      if (closed.aborted && signal?.aborted !== true) throw closedError('the client');
    } finally {
      for (const undo of undoes) undo();
    }
  }

  async *#lists(
    service: string,
    view: View,
    signal: AbortSignal,
    gone: FollowOptions['gone'],
  ): AsyncGenerator<readonly Instance[], void, undefined> {
    try {
      let { revision } = view;
      const changes = view.changes({ signal });
      let next = changes.next();
      // Starts following changes before the first list is read. The loop below reports a failure.
      next.catch(() => {});
      yield this.#read(service, view.entries());
      for (;;) {
        const change = await next;
        if (change.done === true) return;
        if (gone !== undefined) this.#tellGone(service, change.value, gone);
        // Changes arrive per key; the last list may already contain this one.
        if (view.revision !== revision) {
          ({ revision } = view);
          yield this.#read(service, view.entries());
        }
        next = changes.next();
      }
    } finally {
      view.close();
    }
  }

  #tellGone(service: string, { kv, prev, cause }: Change, gone: NonNullable<FollowOptions['gone']>): void {
    if (kv !== undefined || prev === undefined) return;
    const how = cause === undefined ? undefined : cause === 'expired' ? 'lost' : 'left';
    for (const instance of this.#read(service, [prev])) gone(instance, how);
  }

  /** Undefined if the signal fires first. */
  async #view(service: string, signal: AbortSignal, troubled: FollowOptions['troubled']): Promise<View | undefined> {
    const { lanes, core } = this.#parts;
    const range = { prefix: this.#keysOf(service) };
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        return await View.open(lanes, range, undefined, { signal });
      } catch (cause) {
        if (signal.aborted) return undefined;
        const error = cause instanceof LeaseError ? cause : new LeaseError('internal', String(cause), { cause });
        if (isFinal(error)) throw error;
        troubled?.(error);
        await sleep(core.clock, pauseAfter(core, failures), signal);
      }
    }
    return undefined;
  }

  #keysOf(service: string): string {
    if (service === '') throw new LeaseError('invalid_argument', 'the name of the service is empty');
    return `${this.#prefix}${service}/`;
  }

  #read(service: string, items: readonly KeyValue[]): readonly Instance[] {
    const prefix = this.#keysOf(service);
    return items.flatMap(({ keyText, bytes, lease }) => {
      const read = this.#decoded(service, bytes);
      if (read === undefined) return [];
      const { addr, metadata, version = '', endpoints = [] } = read;
      const id = keyText.slice(prefix.length);
      return [{ service, id, addr, metadata, version, endpoints, key: keyText, lease }];
    });
  }

  #decoded(service: string, bytes: Uint8Array): ReturnType<Layout['decode']> {
    try {
      return this.#layout.decode(service, bytes);
    } catch {
      return undefined;
    }
  }
}

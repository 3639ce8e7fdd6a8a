/**
 * A service registry. Each instance is a `Registration` of a key under its service's name, in a format (`Layout`) that
 * other libraries can read too. Clients list or watch the instances of a service.
 */

import { onAbort } from '../abort.ts';
import { checkCall, checkMethods } from '../arguments/check.ts';
import { closedError, invalidArgument, type LeaseError, wrapError } from '../errors.ts';
import { listAll } from '../kv/pages.ts';
import type { KeyValue } from '../kv/results.ts';
import { retryOutages } from '../retry-outages.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, toBytes } from '../values.ts';
import type { Change } from '../watch/changes.ts';
import { isPermanentError } from '../watch/stream-pool.ts';
import { View } from '../watch/view.ts';
import { type Instance, type InstanceInput, type Layout, type LayoutName, resolveLayout } from './layout.ts';
import type { RegistrationParts } from './registrar.ts';
import { type RegisterSettings, Registration } from './registration.ts';

export interface RegistryOptions {
  /**
   * Format of keys and values. `grpc-naming`, the default: `SERVICE/ADDR`, as etcd's own resolver for Go reads it.
   * `go-zero`: `SERVICE/LEASE`. `kratos`: `/microservices/SERVICE/ID`. Pass a `Layout` for a custom format.
   */
  readonly format?: LayoutName | Layout | undefined;
  /** The key prefix that precedes each service name; by default the format's `prefix`. */
  readonly prefix?: string | undefined;
  /** How long an instance outlives its process; 15 s by default. */
  readonly ttl?: Duration | undefined;
}

export interface FollowOptions {
  /** Ends the loop without an error. */
  readonly signal?: AbortSignal | undefined;
  /** Called with the error of each failed attempt to read the first list of instances. It is retried automatically. */
  readonly onError?: ((error: LeaseError) => void) | undefined;
  /**
   * Called for each removed instance. The reason is `lost` if its lease expired, as after a crash or partition. It is
   * `left` if the key was deleted or the lease revoked, whether by the instance itself or by an operator. It is
   * undefined if the cause is unknown: on etcd, or if the deletion was compacted before it was read.
   */
  readonly gone?: ((instance: Instance, reason: 'left' | 'lost' | undefined) => void) | undefined;
}

/** A service registry. Created by `client.registry()`; sends no request until it is used. */
export class Registry {
  readonly #parts: RegistrationParts;
  readonly #layout: Layout;
  readonly #prefix: string;
  readonly #ttl: Duration | undefined;

  /** @internal */
  constructor(parts: RegistrationParts, { format = 'grpc-naming', prefix, ttl }: RegistryOptions) {
    this.#parts = parts;
    this.#layout = resolveLayout(format);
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
    const prefix = this.#servicePrefix(service);
    const layout = this.#layout;
    // The id comes from the original `instance`, so `update` cannot change the key.
    const idOf = (lease: bigint): string => layout.idOf(instance, lease);
    const spec = {
      keyOf: (lease: bigint) => `${prefix}${idOf(lease)}`,
      encode: (input: InstanceInput) => {
        checkCall('await registration.update(instance)', [input]);
        if (input.addr === '') throw invalidArgument('addr is empty');
        // The value is reused under every lease, so it gets the id for lease 0 (see `Layout.encode`).
        return toBytes(layout.encode(service, idOf(0n), input));
      },
      value: instance,
    };
    const defaultTtl = settings.session === undefined ? this.#ttl : undefined;
    const { ttl = defaultTtl } = settings;
    return await Registration.open(this.#parts, spec, { ...settings, ttl });
  }

  /** Lists the current instances of a service, in key order. Those of `users/admin` are not instances of `users`. */
  async instances(service: string, settings: CallSettings = {}): Promise<readonly Instance[]> {
    const { items } = await listAll<Uint8Array>(
      this.#parts.context,
      { prefix: this.#servicePrefix(service) },
      settings,
    );
    return this.#toInstances(service, items);
  }

  /**
   * Follows the instances of a service: yields the full list, and again after each change. A slow loop gets only the
   * newest list. While the cluster is unreachable, no new list arrives. Ends without an error when `signal` fires;
   * throws if the client is closed or a member returns a permanent error.
   * @example
   * for await (const instances of registry.watch('users', { signal })) pool.use(instances.map(({ addr }) => addr));
   */
  async *watch(
    service: string,
    { signal, onError, gone: onRemoved }: FollowOptions = {},
  ): AsyncGenerator<readonly Instance[], void, undefined> {
    const { closed } = this.#parts.context;
    const stop = new AbortController();
    const unsubscribes = [signal, closed].map((source) => onAbort(source, () => stop.abort()));
    try {
      const view = await this.#openView(service, stop.signal, onError);
      if (view !== undefined) yield* this.#followInstances(service, view, stop.signal, onRemoved);
      if (closed.aborted && signal?.aborted !== true) throw closedError('the client');
    } finally {
      for (const unsubscribe of unsubscribes) unsubscribe();
    }
  }

  async *#followInstances(
    service: string,
    view: View,
    signal: AbortSignal,
    onRemoved: FollowOptions['gone'],
  ): AsyncGenerator<readonly Instance[], void, undefined> {
    try {
      const queue = view.subscribe(signal);
      yield this.#toInstances(service, view.entries());
      while (await queue.untilUnread()) {
        // The queue drops an unread put together with its key's deletion. If a list already showed that instance,
        // nothing would report that it has gone. So all changes are taken before each list is made.
        const changes = [...queue.take()].filter((change) => this.#affectsInstance(service, change));
        if (onRemoved !== undefined) {
          for (const change of changes) this.#notifyRemoved(service, change, onRemoved);
        }
        if (changes.length > 0) yield this.#toInstances(service, view.entries());
      }
    } finally {
      view.close();
    }
  }

  #affectsInstance(service: string, { kv, prev }: Change): boolean {
    return [kv, prev].some((each) => each !== undefined && this.#toInstances(service, [each]).length > 0);
  }

  #notifyRemoved(service: string, { kv, prev, cause }: Change, onRemoved: NonNullable<FollowOptions['gone']>): void {
    if (kv !== undefined || prev === undefined) return;
    const reason = cause === undefined ? undefined : cause === 'expired' ? 'lost' : 'left';
    for (const instance of this.#toInstances(service, [prev])) onRemoved(instance, reason);
  }

  /** Opens a view of the service's keys, with retries. Returns undefined if the signal aborts first. */
  async #openView(service: string, signal: AbortSignal, onError: FollowOptions['onError']): Promise<View | undefined> {
    const { watchPool, context } = this.#parts;
    const range = { prefix: this.#servicePrefix(service) };
    const shouldRetry = (cause: unknown): cause is LeaseError => {
      const error = wrapError(cause);
      if (isPermanentError(error)) return false;
      onError?.(error);
      return true;
    };
    const options = { subject: `the watch of service ${JSON.stringify(service)}`, signal, shouldRetry };
    try {
      return await retryOutages(context, options, () => View.open(watchPool, range, undefined, { signal }));
    } catch (error) {
      if (signal.aborted) return undefined;
      throw wrapError(error);
    }
  }

  #servicePrefix(service: string): string {
    if (service === '') throw invalidArgument('the name of the service is empty');
    return `${this.#prefix}${service}/`;
  }

  #toInstances(service: string, items: readonly KeyValue[]): readonly Instance[] {
    const prefix = this.#servicePrefix(service);
    return items.flatMap(({ keyText, bytes, lease }) => {
      const id = keyText.slice(prefix.length);
      const decoded = this.#tryDecode(service, bytes, id);
      if (decoded === undefined) return [];
      const { addr, metadata, version = '', endpoints = [] } = decoded;
      return [{ service, id, addr, metadata, version, endpoints, key: keyText, lease }];
    });
  }

  #tryDecode(service: string, bytes: Uint8Array, id: string): ReturnType<Layout['decode']> {
    try {
      return this.#layout.decode(service, bytes, id);
    } catch {
      return undefined;
    }
  }
}

checkMethods(Registry.prototype, [
  'await registry.register(service, instance, { session, ttl, timeout, signal }?)',
  'await registry.instances(service, { timeout, signal }?)',
  'for await (const instances of registry.watch(service, { gone, onError, signal }?))',
]);

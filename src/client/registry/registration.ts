/** The public interface of a registration: its key, value and events. `Registrar` does the work. */
import { checkMethods } from '../arguments/check.ts';
import { Deadline } from '../deadline.ts';
import { closedError, invalidArgument, type LeaseError } from '../errors.ts';
import { isResponse } from '../limiter.ts';
import type { ListenOptions } from '../listen-options.ts';
import { defaultSessionTtl, type Session } from '../lock/session.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { Duration, KeyLike } from '../values.ts';
import { DesiredValue } from './desired-value.ts';
import { RegisteredEvent, RegistrationLostEvent } from './events.ts';
import { createLeaseSource, type LeaseSource } from './lease-source.ts';
import { Registrar, type RegistrationParts } from './registrar.ts';

/** `signal` and `timeout` apply to the first put; the registration itself lasts until it is closed. */
export interface RegisterSettings extends CallSettings {
  /** How long the key outlives a process that stopped renewing it; 15 s by default, rounded up to whole seconds. */
  readonly ttl?: Duration | undefined;
  /** Registers under this session instead of a lease of its own. The registration then ends with the session. */
  readonly session?: Session | undefined;
}

/** The key and value to register. */
export interface RegistrationSpec<T> {
  /** The key may contain the lease's id, and then changes with each new lease. */
  readonly keyOf: (lease: bigint) => KeyLike;
  readonly encode: (value: T) => Uint8Array;
  readonly value: T;
}

/**
 * A key that exists as long as its process is alive. If it is lost, because its lease ended or another client deleted
 * it, it is put again under a new lease, with exponential backoff and jitter. Registering takes the key from any other
 * holder. A registration whose key was taken waits until the key is free: the last client to register keeps it.
 * @example
 * await using me = await client.register('workers/7', address, { ttl: '10s' });
 * me.addEventListener('lost', ({ reason }) => log.warn({ reason }));
 * me.addEventListener('registered', () => log.info('registered again'));
 */
export class Registration<T> extends EventTarget implements AsyncDisposable {
  readonly #spec: RegistrationSpec<T>;
  readonly #timeoutMs: number;
  readonly #desired: DesiredValue;
  readonly #registrar: Registrar;

  private constructor(
    parts: RegistrationParts,
    spec: RegistrationSpec<T>,
    desired: DesiredValue,
    leaseSource: LeaseSource,
  ) {
    super();
    this.#spec = spec;
    this.#timeoutMs = parts.context.timeoutMs;
    this.#desired = desired;
    this.#registrar = new Registrar(parts, {
      keyOf: spec.keyOf,
      leaseSource,
      desired: this.#desired,
      onRegistered: (revision) => this.dispatchEvent(new RegisteredEvent(revision)),
      onLost: (reason) => this.dispatchEvent(new RegistrationLostEvent(reason)),
    });
  }

  /** @internal Use `client.register`. Rejects, and leaves no key behind, if the first put fails. */
  static async open<T>(
    parts: RegistrationParts,
    spec: RegistrationSpec<T>,
    { ttl, session, ...settings }: RegisterSettings,
  ): Promise<Registration<T>> {
    if (session !== undefined && ttl !== undefined) {
      throw invalidArgument('session and ttl cannot be combined; a session has its own ttl');
    }
    const { context, starting } = parts;
    const desired = new DesiredValue(spec.encode(spec.value), context.clock);
    const deadline = Deadline.of(context, settings);
    // A program may register thousands of keys at once, so `starting` limits the first puts that are in progress.
    if (!starting.tryAcquire(1)) await context.calls.waitForPermit(starting, 1, deadline);
    // While the cluster responds, the limiter extends the default timeout of the registrations that still wait.
    let hasResponse = true;
    try {
      const leaseSource = createLeaseSource(parts, session ?? ttl ?? defaultSessionTtl);
      const registration = new Registration(parts, spec, desired, leaseSource);
      await registration.#registrar.start({ deadline });
      return registration;
    } catch (error) {
      hasResponse = isResponse(error);
      throw error;
    } finally {
      starting.release(1, hasResponse);
    }
  }

  /** Whether the key is registered, as far as this process knows. Checks its lease's deadline and sends nothing. */
  get registered(): boolean {
    return this.#registrar.current !== undefined;
  }

  /** The registered key; undefined while it is lost. */
  get key(): KeyLike | undefined {
    return this.#registrar.current?.key;
  }

  /** Id of the key's lease; undefined while the key is lost. */
  get lease(): bigint | undefined {
    return this.#registrar.current?.lease.id;
  }

  /** Error of the last attempt to register again; undefined after a success. */
  get failure(): LeaseError | undefined {
    return this.#registrar.failure;
  }

  /**
   * Changes the value. Resolves when it is written, which may be after the key is registered again. Rejects with
   * `timeout` or `cancelled` if that takes too long; the value is then still written later, unless a newer one replaces
   * it. Rejects with `closed` if the registration ends first. After `request_too_large` or `permission_denied`, the
   * last written value stays registered.
   */
  async update(value: T, settings: CallSettings = {}): Promise<void> {
    if (this.#registrar.stopped) throw closedError('the registration');
    const { signal, timeout = this.#timeoutMs } = settings;
    await this.#desired.set(this.#spec.encode(value), { signal, timeout });
  }

  /**
   * Deletes the key by revoking its lease or, under a session, by deleting only the key. Never rejects: if no member
   * can be reached, the key expires after its TTL.
   */
  close(): Promise<void> {
    return this.#registrar.stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  override addEventListener(
    type: 'registered',
    listener: (event: RegisteredEvent) => void,
    options?: ListenOptions,
  ): void;
  override addEventListener(
    type: 'lost',
    listener: (event: RegistrationLostEvent) => void,
    options?: ListenOptions,
  ): void;
  override addEventListener(...args: Parameters<EventTarget['addEventListener']>): void;
  override addEventListener(type: string, listener: unknown, options?: ListenOptions): void {
    super.addEventListener(type, listener as (event: Event) => void, options);
  }

  override removeEventListener(type: 'registered', listener: (event: RegisteredEvent) => void): void;
  override removeEventListener(type: 'lost', listener: (event: RegistrationLostEvent) => void): void;
  override removeEventListener(...args: Parameters<EventTarget['removeEventListener']>): void;
  override removeEventListener(type: string, listener: unknown, options?: ListenOptions): void {
    super.removeEventListener(type, listener as (event: Event) => void, options);
  }
}

checkMethods(Registration.prototype, ['await registration.update(newValue, { timeout, signal }?)']);

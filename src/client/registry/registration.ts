/** A registration, as its holder uses it: key, value, events, and `close`. `Keeping` does the work. */
import { closedError, LeaseError } from '../errors.ts';
import type { Session } from '../lock/session.ts';
import type { CallSettings } from '../transport/calls.ts';
import { bytesOf, type Codec, type Duration, type KeyLike, type ValueLike } from '../values.ts';
import { RegisteredEvent, RegistrationLostEvent } from './events.ts';
import { Keeping, type RegistrationParts } from './keeping.ts';
import { type Tenure, tenureOf } from './tenure.ts';
import { Wanted } from './wanted.ts';

/** `signal` and `timeout` apply to the first put; the registration itself lasts until it is closed. */
export interface RegisterSettings extends CallSettings {
  /** How long the key outlives a process that stopped renewing it; 15 s by default, rounded up to whole seconds. */
  readonly ttl?: Duration | undefined;
  /** Registers under this session instead of a lease of its own. The registration then ends with the session. */
  readonly session?: Session | undefined;
}

/** The key and value to register. */
export interface RegistrationPlan<T> {
  /** The key may contain the lease's id, and then changes with each new lease. */
  readonly keyOf: (lease: bigint) => KeyLike;
  readonly encode: (value: T) => Uint8Array;
  readonly value: T;
}

/** A plan for a fixed key; without a codec, values are written as they are. */
export function planOf<T>(key: KeyLike, value: T, codec: Codec<T> | undefined): RegistrationPlan<T> {
  const encode = (next: T): Uint8Array => bytesOf(codec === undefined ? (next as ValueLike) : codec.encode(next));
  return { keyOf: () => key, encode, value };
}

type ListenOptions = Parameters<EventTarget['addEventListener']>[2];

const ttlDefault: Duration = '15s';

/**
 * A key that exists as long as its process is alive. If it is lost, because its lease ended or another client deleted it, it is put again
 * under a new lease, after a growing, randomised pause. Registering takes the key from any other holder. A registration whose key was taken
 * waits until the key is free: the last to register has it, and they do not fight over it.
 * @example
 * await using me = await client.register('workers/7', address, { ttl: '10s' });
 * me.addEventListener('lost', ({ reason }) => log.warn({ reason }));
 * me.addEventListener('registered', () => log.info('there again'));
 */
export class Registration<T> extends EventTarget implements AsyncDisposable {
  readonly #plan: RegistrationPlan<T>;
  readonly #timeoutMs: number;
  readonly #wanted: Wanted;
  readonly #keeping: Keeping;

  private constructor(parts: RegistrationParts, plan: RegistrationPlan<T>, tenure: Tenure) {
    super();
    this.#plan = plan;
    this.#timeoutMs = parts.core.timeoutMs;
    this.#wanted = new Wanted(plan.encode(plan.value), parts.core.clock);
    this.#keeping = new Keeping(parts, {
      keyOf: plan.keyOf,
      tenure,
      wanted: this.#wanted,
      registered: (revision) => this.dispatchEvent(new RegisteredEvent(revision)),
      lost: (reason) => this.dispatchEvent(new RegistrationLostEvent(reason)),
    });
  }

  /** Use `client.register`. Rejects, and leaves no key behind, if the first put fails. */
  static async open<T>(
    parts: RegistrationParts,
    plan: RegistrationPlan<T>,
    { ttl, session, ...settings }: RegisterSettings,
  ): Promise<Registration<T>> {
    if (session !== undefined && ttl !== undefined)
      throw new LeaseError('invalid_argument', 'both session and ttl; a session has its own ttl');
    const registration = new Registration(parts, plan, tenureOf(parts, session ?? ttl ?? ttlDefault));
    await registration.#keeping.begin(settings);
    return registration;
  }

  /** Whether the key is registered, as far as this process knows. Checks the clocks of its lease and sends nothing. */
  get registered(): boolean {
    return this.#keeping.place !== undefined;
  }

  /** The registered key; undefined while it is lost. */
  get key(): KeyLike | undefined {
    return this.#keeping.place?.key;
  }

  /** Id of the key's lease; undefined while the key is lost. */
  get lease(): bigint | undefined {
    return this.#keeping.place?.lease.id;
  }

  /** Error of the last attempt to register again; undefined after a success. */
  get failure(): LeaseError | undefined {
    return this.#keeping.failure;
  }

  /**
   * Changes the value. Resolves when it is written, which may be after the key is registered again. Rejects with `timeout` or `cancelled`
   * if that takes too long; the value is then still written later, unless a newer one replaces it. Rejects with `closed` if the
   * registration ends first. After `request_too_large` or `permission_denied`, the last written value stays registered.
   */
  async update(value: T, settings: CallSettings = {}): Promise<void> {
    if (this.#keeping.over) throw closedError('the registration');
    const { signal, timeout = this.#timeoutMs } = settings;
    await this.#wanted.want(this.#plan.encode(value), { signal, timeout });
  }

  /**
   * Deletes the key: revokes its lease or, under a session, deletes the key alone. Never rejects: if no member can be reached, the key goes
   * when its TTL runs out.
   */
  close(): Promise<void> {
    return this.#keeping.end();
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
  override addEventListener(...listening: Parameters<EventTarget['addEventListener']>): void;
  override addEventListener(type: string, listener: unknown, options?: ListenOptions): void {
    super.addEventListener(type, listener as (event: Event) => void, options);
  }

  override removeEventListener(type: 'registered', listener: (event: RegisteredEvent) => void): void;
  override removeEventListener(type: 'lost', listener: (event: RegistrationLostEvent) => void): void;
  override removeEventListener(...listening: Parameters<EventTarget['removeEventListener']>): void;
  override removeEventListener(type: string, listener: unknown): void {
    super.removeEventListener(type, listener as (event: Event) => void);
  }
}

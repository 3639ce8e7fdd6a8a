/** Events of a registration. */
import type { LostReason } from '../lease/tracked-lease.ts';

/**
 * Why a registration was lost: any `LostReason` of its lease, `deleted` if the key was deleted by a client or with its
 * lease, or `replaced` if another client put the key. `closed` is final; after any other reason the key is registered
 * again.
 */
export type RegistrationLostReason = LostReason | 'deleted' | 'replaced';

/** The key has been put again. Not dispatched for the first registration, which `register` awaits. */
export class RegisteredEvent extends Event {
  /** The revision of the put. */
  readonly revision: bigint;

  /** @internal */
  constructor(revision: bigint) {
    super('registered');
    this.revision = revision;
  }
}

export class RegistrationLostEvent extends Event {
  readonly reason: RegistrationLostReason;

  /** @internal */
  constructor(reason: RegistrationLostReason) {
    super('lost');
    this.reason = reason;
  }
}

/**
 * Writes a key that other clients may also write, using compare-and-swap on its mod revision. A delayed attempt
 * therefore cannot overwrite a later write. An attempt whose response was lost is recognized by its value.
 */

import type { KeyValue } from '../../proto/generated/messages.ts';
import type { ClientContext } from '../context.ts';
import { LeaseError } from '../errors.ts';
import { keyHas } from '../kv/guard.ts';
import type { Lease } from '../lease/lease.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type KeyLike, wireKey } from '../values.ts';
import { getHeader } from '../wire/codec.ts';

export interface ConditionalPut {
  readonly key: KeyLike;
  readonly value: Uint8Array;
  /** Nothing is sent once this lease is lost. */
  readonly lease: Lease;
  /** Decides whether to write. `current` is undefined if the key does not exist. */
  readonly canWrite: (current: KeyValue | undefined) => boolean;
}

export interface ConditionalPutResult {
  /** The key now has the given value and lease. False if `canWrite` rejected the write. */
  readonly owned: boolean;
  /** Whether the key exists, regardless of its owner. */
  readonly exists: boolean;
  /** The revision at which `owned` and `exists` were determined. */
  readonly revision: bigint;
}

/** The maximum number of consecutive attempts that may conflict with another client's write. */
const attemptsMax = 5;

/** Rejects with a `LeaseError`: `lease_lost` if the lease is lost, `lease_not_found` if the cluster lacks it. */
export async function putConditionally(
  { calls, namespace }: ClientContext,
  { key, value, lease, canWrite }: ConditionalPut,
  settings: CallSettings,
): Promise<ConditionalPutResult> {
  const fullKey = wireKey(key, namespace);
  const initial = await calls.call('range', { key: fullKey }, { kind: 'read' }, settings);
  let current = initial.kvs[0];
  let { revision } = getHeader(initial);
  const assertHeld = (): void => {
    if (!lease.held()) throw lease.signal.reason;
  };
  for (let tries = 0; tries < attemptsMax; tries++) {
    if (!canWrite(current)) return { owned: false, exists: current !== undefined, revision };
    const request = {
      compare: [keyHas(fullKey, 'modRevision', current?.modRevision ?? 0n)],
      success: [{ requestPut: { key: fullKey, value, lease: lease.id } }],
      failure: [{ requestRange: { key: fullKey } }],
    };
    const response = await calls.call('txn', request, { kind: 'repeatable', onAttempt: assertHeld }, settings);
    ({ revision } = getHeader(response));
    if (response.succeeded) return { owned: true, exists: true, revision };
    current = response.responses[0]?.responseRange?.kvs[0];
    // An earlier attempt succeeded, but its response was lost.
    if (current?.lease === lease.id && Buffer.compare(current.value, value) === 0) {
      return { owned: true, exists: true, revision: current.modRevision };
    }
  }
  throw new LeaseError('unavailable', 'other clients keep modifying the key', { retryable: true });
}

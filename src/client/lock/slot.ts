/**
 * Gives an admitted holder of a semaphore a number that no other holder has. The holder writes a number into its own
 * key, and keeps it if a later read finds it in no other. Of two holders that write the same number, at least the later
 * one sees the other. The claim ends with the key, and is ignored by holders that need no slot.
 * Invariants: F8 (semaphores respect their limit, and their slots are unique).
 */
import type { Core } from '../core.ts';
import { keyHas } from '../kv/guard.ts';
import { decodeIdentity, encodeIdentity } from '../listing/identity.ts';
import { parseJson } from '../values.ts';
import { keyDeletedError } from './queue-monitor.ts';
import { readQueue } from './queue-reads.ts';
import type { QueueKey, Revisions } from './queue-txns.ts';
import type { Wait } from './wait.ts';

interface Holder extends QueueKey, Revisions {
  /** The key's value, without a slot. */
  readonly value: Uint8Array;
}

/** Rejects with `lease_lost` if the key is deleted. */
export async function claimSlot(core: Core, holder: Holder, wait: Wait, signal: AbortSignal): Promise<number> {
  const { key, token, value, mode } = holder;
  let { modRevision } = holder;
  // Holders that arrive together have consecutive tokens.
  let slot = Number(token % BigInt(mode.capacity));
  for (;;) {
    const txn = {
      // An attempt that arrives late must not replace a later claim.
      compare: [keyHas(key, 'modRevision', modRevision)],
      success: [
        { requestPut: { key, value: encodeIdentity({ ...(parseJson(value) as object), slot }), ignoreLease: true } },
      ],
    };
    await wait.retry(() => core.calls.call('txn', txn, { kind: 'repeatable' }, { signal }), signal);
    const { own, front } = await wait.retry(() => readQueue(core, holder, mode.capacity, signal), signal);
    if (own === undefined) throw keyDeletedError();
    const claims = new Map(front.kvs.map((kv) => [kv.createRevision, decodeIdentity(kv.value).slot]));
    const isWritten = claims.get(token) === slot;
    claims.delete(token);
    const taken = new Set(claims.values());
    if (isWritten && !taken.has(slot)) return slot;
    ({ modRevision } = own);
    slot = pickFree(taken, mode.capacity, core.clock.random());
  }
}

/** The choice is random, so that holders that have collided do not collide again. `random` is in [0, 1). */
function pickFree(taken: ReadonlySet<number | undefined>, limit: number, random: number): number {
  const ascending = [...taken].filter((each) => each !== undefined).sort((a, b) => a - b);
  let slot = Math.floor(random * (limit - ascending.length));
  for (const each of ascending) if (each <= slot) slot++;
  return slot;
}

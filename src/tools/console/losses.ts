/**
 * Keeps one record per loss, from two sources: the members' logs, and the keys that leave the list of the leases that
 * expire next. It performs no I/O itself.
 */
import { decodeUtf8 } from '../../client/listing/text.ts';
import type { ClusterStatus, ExpiringLeases } from './api.ts';
import { type ClusterEvent, lostLeaseMessage, parseLines } from './events.ts';
import { decodeBase64 } from './format.ts';
import { describeLoss, isLockKey, type Loss } from './loss-sentences.ts';

const lossesMax = 40;
/** The page notices the keys of one loss within this time. */
const sameLossMs = 5_000;
/** A lease is due if it had this little time left. That covers the interval of the reads. */
const dueWithinMs = 3_000;

/** Keys of locks that a lease had at `seenRevision`, and that are no longer listed. */
export interface Suspect extends Pick<Loss, 'id' | 'ttlMs' | 'keys' | 'keyCount'> {
  readonly seenRevision: bigint;
  /** Otherwise the lease has ended, or others expire sooner. */
  readonly isListed: boolean;
  /** It was about to expire. */
  readonly isDue: boolean;
}

export class Losses {
  /** Newest first. */
  #losses: readonly Loss[] = [];
  #seenLines = new Set<string>();

  /** Adds a loss, or adds to what is known about it. */
  add(loss: Loss): void {
    const known = this.#losses.find((each) => isSameLoss(each, loss));
    const keys = [...new Set([...(known?.keys ?? []), ...loss.keys])];
    const roles = new Map([...(known?.roles ?? []), ...(loss.roles ?? [])]);
    // The time of a log line is kept, so that the lookup that it caused finds this record.
    const merged = loss.renewer === undefined ? { ...loss, ...known } : loss;
    this.#losses = [{ ...merged, keys, roles }, ...this.#losses.filter((each) => each !== known)]
      .filter((each) => describeLoss(each) !== undefined)
      .sort((a, b) => b.atMs - a.atMs)
      .slice(0, lossesMax);
  }

  /** Adds and returns the expiries that are new in the members' logs, newest first. */
  addLogged(status: ClusterStatus): readonly Loss[] {
    const seen = this.#seenLines;
    this.#seenLines = new Set();
    const added: Loss[] = [];
    for (const { message, atMs, fields } of parseLines(status)) {
      const { lease, ttlMs = 0, key, keys = 0, renewedBy, client, meanwhile } = fields;
      if (message !== lostLeaseMessage || !/^\d+$/.test(String(lease))) continue;
      this.#seenLines.add(`${lease} ${atMs}`);
      if (seen.has(`${lease} ${atMs}`)) continue;
      added.unshift({
        // The log has unsigned IDs, and the API signed ones.
        id: String(BigInt.asIntN(64, BigInt(String(lease)))),
        isExpired: true,
        atMs,
        ttlMs: Number(ttlMs),
        keys: typeof key === 'string' ? [key] : [],
        keyCount: Number(keys),
        renewer: { address: String(renewedBy), state: meanwhile === undefined ? String(client) : 'interrupted' },
      });
    }
    for (const loss of added) this.add(loss);
    return added;
  }

  get events(): readonly ClusterEvent[] {
    return this.#losses.flatMap((each) => describeLoss(each) ?? []);
  }
}

/** A client may reuse a lease ID. Times from a log and from the page are not compared, because their clocks differ. */
function isSameLoss(a: Loss, b: Loss): boolean {
  const isOneLogged = (a.renewer === undefined) !== (b.renewer === undefined);
  return a.id === b.id && a.isExpired === b.isExpired && (isOneLogged || Math.abs(a.atMs - b.atMs) < sameLossMs);
}

/** Compares two consecutive lists. */
export function findSuspects(before: ExpiringLeases, now: ExpiringLeases): readonly Suspect[] {
  return (before.leases ?? []).flatMap(
    ({ id, ttl_ms = '0', granted_ttl_ms, keys: seen = [], key_count = '0' }): Suspect[] => {
      const current = now.leases?.find((each) => each.id === id);
      const keys = seen
        .filter((key) => current?.keys?.includes(key) !== true)
        .map((key) => decodeUtf8(decodeBase64(key)))
        .filter((key) => isLockKey(key, id));
      const [ttlMs, keyCount] = [Number(granted_ttl_ms), Number(key_count)];
      const seenRevision = BigInt(before.header?.revision ?? 0);
      const [isListed, isDue] = [current !== undefined, Number(ttl_ms) < dueWithinMs];
      return keys.length === 0 ? [] : [{ id, ttlMs, keys, keyCount, seenRevision, isListed, isDue }];
    },
  );
}

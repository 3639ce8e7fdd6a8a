/**
 * Keeps one record per ended lease, from three sources: leases that left the lease table, the members' logs, and their
 * expiry counters. It performs no I/O itself.
 */
import type { ClusterStatus } from './api.ts';
import { type ClusterEvent, lostLeaseMessage, parseLines } from './events.ts';
import { formatCount, formatTime } from './format.ts';
import { describeEnd, type EndedLease } from './lease-sentences.ts';

/** Warnings and routine events have separate limits, so that a busy cache does not displace a lost lock. */
const warningsMax = 20;
const routineMax = 10;
/** A counter rises within this time of the page learning which lease expired. */
const matchWindowMs = 5_000;

export class LeaseEnds {
  /** Newest first. */
  #ends: EndedLease[] = [];
  #seenLines = new Set<string>();
  /** When the page learned of each expiry that no counter has been matched with. */
  #namedAtMs: number[] = [];
  #counted: { readonly atMs: number; readonly count: number }[] = [];
  #unnamed: { readonly sinceMs: number; readonly atMs: number; readonly count: number } | undefined;

  /** Adds a lease, or adds to what is known about it. */
  add(lease: EndedLease, nowMs: number): void {
    const known = this.#ends.find((each) => isSameEnd(each, lease));
    if (known === undefined && lease.cause === 'expired') this.#namedAtMs.push(nowMs);
    const keys = [...new Set([...(known?.keys ?? []), ...lease.keys])];
    const roles = new Map([...(known?.roles ?? []), ...(lease.roles ?? [])]);
    // The time of a log line is kept, so that the lookup that it caused finds this record.
    const merged = lease.renewer === undefined ? { ...lease, ...known } : lease;
    const all = [{ ...merged, keys, roles }, ...this.#ends.filter((each) => each !== known)];
    all.sort((a, b) => b.atMs - a.atMs);
    const warnings = all.filter((each) => describeEnd(each)?.level === 'warn');
    const routine = all.filter((each) => describeEnd(each)?.level === 'info');
    this.#ends = [...warnings.slice(0, warningsMax), ...routine.slice(0, routineMax)];
  }

  /** Adds and returns the expiries that are new in the members' logs, newest first. */
  addLogged(status: ClusterStatus, nowMs: number): readonly EndedLease[] {
    const seen = this.#seenLines;
    this.#seenLines = new Set();
    const added: EndedLease[] = [];
    for (const { message, atMs, fields } of parseLines(status)) {
      const { lease, ttlMs = 0, key, keys = 0, renewedBy, client, meanwhile } = fields;
      if (message !== lostLeaseMessage || !/^\d+$/.test(String(lease))) continue;
      this.#seenLines.add(`${lease} ${atMs}`);
      if (seen.has(`${lease} ${atMs}`)) continue;
      added.unshift({
        // The log has unsigned IDs, and the API signed ones.
        id: String(BigInt.asIntN(64, BigInt(String(lease)))),
        cause: 'expired',
        atMs,
        ttlMs: Number(ttlMs),
        keys: typeof key === 'string' ? [key] : [],
        keyCount: Number(keys),
        renewer: { address: String(renewedBy), state: meanwhile === undefined ? String(client) : 'interrupted' },
      });
    }
    for (const lease of added) this.add(lease, nowMs);
    return added;
  }

  /** Call at every poll, with the increase of the expiry counters. */
  addCounted(count: number, nowMs: number): void {
    if (count > 0) this.#counted.push({ atMs: nowMs, count });
    const due = this.#counted.filter(({ atMs }) => nowMs - atMs >= matchWindowMs);
    this.#counted = this.#counted.slice(due.length);
    for (const { atMs, count } of due) {
      const unnamed = count - this.#namedAtMs.splice(0, count).length;
      const { sinceMs = atMs, count: earlier = 0 } = this.#unnamed ?? {};
      if (unnamed > 0) this.#unnamed = { sinceMs, atMs, count: earlier + unnamed };
    }
    this.#namedAtMs = this.#namedAtMs.filter((atMs) => nowMs - atMs < 2 * matchWindowMs);
  }

  get events(): readonly ClusterEvent[] {
    const events = this.#ends.flatMap((each) => describeEnd(each) ?? []);
    const merged = events.flatMap((event) => {
      const same = events.filter(({ text }) => text === event.text);
      if (same[0] !== event) return [];
      return same.length === 1 ? event : { ...event, details: `${event.details} Seen ${same.length} times.`.trim() };
    });
    if (this.#unnamed === undefined) return merged;
    const { sinceMs, atMs, count } = this.#unnamed;
    const text = `${formatCount(count)} other ${count === 1 ? 'lease' : 'leases'} expired since ${formatTime(sinceMs)}.`;
    return [...merged, { atMs, cause: 'expired', level: 'info', text, details: '' }];
  }
}

/** A client may reuse a lease ID. Times from a log and from the page are not compared, because their clocks differ. */
function isSameEnd(a: EndedLease, b: EndedLease): boolean {
  const isOneLogged = (a.renewer === undefined) !== (b.renewer === undefined);
  return a.id === b.id && a.cause === b.cause && (isOneLogged || Math.abs(a.atMs - b.atMs) < matchWindowMs);
}

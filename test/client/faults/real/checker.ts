/** Checks the holders' reports against the times at which the cluster admitted the next owner. */
import type { Admission, HolderRecord } from './records.ts';

export interface Verdict {
  readonly violations: readonly string[];
  /** Changes of owner. */
  readonly handovers: number;
  /** Changes of owner during which the previous holder was paused. */
  readonly asleep: number;
  /** Changes of owner before which the previous holder's signal had aborted. */
  readonly told: number;
  readonly holds: number;
  readonly writes: number;
  /** The shortest time between a running holder's detection of a loss and the next owner's admission. */
  readonly closestMs: number;
}

interface Hold {
  readonly holder: string;
  readonly fromMs: number;
  toMs: number;
  reason: string;
  lastWriteMs: number;
}

/** `ttlMs` is the TTL of every hold. */
export function checkHistory(
  records: readonly HolderRecord[],
  admissions: readonly Admission[],
  ttlMs: number,
): Verdict {
  const holds = new Map<string, Hold>();
  const violations: string[] = [];
  let writes = 0;
  for (const record of records) {
    if (record.type === 'paused') continue;
    const key = `${record.lock} ${record.token}`;
    const hold = holds.get(key);
    if (record.type === 'held') {
      holds.set(key, {
        holder: record.holder,
        fromMs: record.atMs,
        toMs: Number.POSITIVE_INFINITY,
        reason: '',
        lastWriteMs: 0,
      });
    } else if (hold === undefined) {
      violations.push(`F3: ${record.holder} reports ${record.type} for ${key}, but never held it`);
    } else if (record.type === 'write') {
      writes++;
      hold.lastWriteMs = Math.max(hold.lastWriteMs, record.atMs);
    } else if (record.atMs < hold.toMs) {
      hold.toMs = record.atMs;
      hold.reason = record.reason;
    }
  }
  const pauses = records.filter((record) => record.type === 'paused');
  const counts = { handovers: 0, asleep: 0, told: 0 };
  let closestMs = Number.POSITIVE_INFINITY;
  for (const { previous, next } of handovers(admissions)) {
    const hold = holds.get(`${previous.lock} ${previous.token}`);
    if (hold === undefined) continue;
    counts.handovers++;
    const { atMs } = next;
    const subject = `${hold.holder} with ${previous.token} of ${previous.lock}, followed by ${next.token}`;
    if (hold.lastWriteMs > atMs) {
      violations.push(`F7: ${subject}, writes ${(hold.lastWriteMs - atMs).toFixed(1)} ms later`);
    }
    const pause = pauses.find(({ holder, fromMs, toMs }) => holder === hold.holder && fromMs <= atMs && atMs <= toMs);
    if (hold.toMs <= atMs) {
      if (hold.reason !== 'lost') continue;
      counts.told++;
      closestMs = Math.min(closestMs, atMs - hold.toMs);
    } else if (pause === undefined) {
      violations.push(`F6: ${subject}, is running and considers it held for ${(hold.toMs - atMs).toFixed(1)} ms more`);
    } else {
      counts.asleep++;
    }
  }
  for (const { holder, fromMs, toMs, checks } of pauses) {
    for (const check of checks) {
      if (check.held && toMs - fromMs > ttlMs) {
        violations.push(`F7: ${holder} reports held for ${check.token} after ${(toMs - fromMs).toFixed(1)} ms`);
      }
    }
  }
  return { violations, ...counts, holds: holds.size, writes, closestMs };
}

function* handovers(admissions: readonly Admission[]): Generator<{ previous: Admission; next: Admission }> {
  const owners = new Map<string, Admission>();
  for (const next of admissions) {
    const previous = owners.get(next.lock);
    if (previous !== undefined) yield { previous, next };
    owners.set(next.lock, next);
  }
}

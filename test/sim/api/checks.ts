/** Checks the guarantees of leases and locks against what the clients saw. It knows nothing of the members' state. */
import { Violation } from '../violation.ts';
import { type History, type HoldRecord, type LeaseRecord, validUntilMs } from './history.ts';

/** A leader counts as unable to commit once an entry has waited for this long. */
export const commitMsMax = 500;
/** A new leader may extend a lease by half a second, and expiry may be 0.1 s late (docs/learn/leases.md). */
const expiryMarginMs = 500 + 100 + commitMsMax;

/** Throws a `Violation` for the first guarantee that does not hold. */
export function checkHistory(history: History): void {
  for (const lease of history.leases) {
    checkDeadIsDead(lease);
    checkNeverEarly(lease);
    if (lease.isAbandoned === true) checkSoonAfter(lease, history);
  }
  // A response that arrived after the lease may have ended confers nothing.
  const holds = history.holds.filter((hold) => hold.acquiredMs < heldUntilMs(hold));
  for (const name of new Set(holds.map((hold) => hold.name))) {
    const ofName = holds.filter((hold) => hold.name === name).sort((a, b) => a.acquiredMs - b.acquiredMs);
    checkMutualExclusion(ofName);
    for (const hold of ofName) checkKeyRemains(hold);
    checkTokensRise(ofName);
  }
}

function checkDeadIsDead({ id, renewals, seenAlive, seenGone }: LeaseRecord): void {
  const goneMs = Math.min(...seenGone.map(({ endedMs }) => endedMs));
  const later = [...renewals, ...seenAlive].find(({ sentMs }) => sentMs >= goneMs);
  if (later !== undefined) {
    throw new Violation(
      'L2',
      `lease ${id} had ended by ${at(goneMs)}, but a call sent at ${at(later.sentMs)} found it`,
    );
  }
}

function checkNeverEarly(lease: LeaseRecord): void {
  const untilMs = validUntilMs(lease);
  const early = lease.seenGone.find(({ endedMs }) => endedMs < untilMs);
  if (early !== undefined) {
    throw new Violation(
      'L1',
      `lease ${lease.id} was valid until ${at(untilMs)}, but had ended by ${at(early.endedMs)}`,
    );
  }
}

function checkSoonAfter({ id, ttlMs, renewals, seenAlive }: LeaseRecord, { unstableMs, workMsMax }: History): void {
  const renewedMs = Math.max(...renewals.map(({ endedMs }) => endedMs));
  for (const { sentMs } of seenAlive) {
    const fromMs = Math.max(renewedMs, unstableMs.findLast((ms) => ms <= sentMs) ?? 0);
    if (sentMs > fromMs + ttlMs + expiryMarginMs + workMsMax) {
      throw new Violation(
        'L4',
        `lease ${id} with a TTL of ${ttlMs} ms still existed at ${at(sentMs)}, although it had no renewal and the same working leader ` +
          `since ${at(fromMs)}, with at most ${workMsMax} ms of work in flight`,
      );
    }
  }
}

function checkMutualExclusion(holds: readonly HoldRecord[]): void {
  for (const [index, hold] of holds.entries()) {
    const previous = holds[index - 1];
    if (previous !== undefined && hold.acquiredMs < heldUntilMs(previous)) {
      throw new Violation('F3', `two holders: ${describe(previous)}, and ${describe(hold)}`);
    }
  }
}

function checkKeyRemains(hold: HoldRecord): void {
  const tokens = tokensOf(hold);
  if (tokens.some((token) => token === 0 || token !== tokens[0])) {
    throw new Violation(
      'F10',
      `${describe(hold)}, but lost its key meanwhile: it read the tokens ${tokens.join(', ')}`,
    );
  }
}

function checkTokensRise(holds: readonly HoldRecord[]): void {
  let previous = 0;
  for (const hold of holds) {
    const [token] = tokensOf(hold);
    if (token === undefined) continue;
    if (token <= previous) throw new Violation('F1', `${describe(hold)} with token ${token}, after token ${previous}`);
    previous = token;
  }
}

function heldUntilMs({ lease, releaseSentMs = Number.POSITIVE_INFINITY }: HoldRecord): number {
  return Math.min(releaseSentMs, validUntilMs(lease));
}

function tokensOf(hold: HoldRecord): number[] {
  return hold.reads.filter(({ endedMs }) => endedMs <= heldUntilMs(hold)).map(({ token }) => token);
}

function describe(hold: HoldRecord): string {
  const { lease, name, acquiredMs, attempts } = hold;
  return `lease ${lease.id} held ${name} from ${at(acquiredMs)} (attempt ${attempts}) to ${at(heldUntilMs(hold))}`;
}

function at(ms: number): string {
  return `${(ms / 1_000).toFixed(3)} s`;
}

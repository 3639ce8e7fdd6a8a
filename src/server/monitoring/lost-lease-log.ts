/**
 * Logs the expiry of leases that had been renewed, which usually means that a client lost a lock. Leases that were
 * never renewed, such as cache entries, are not logged. Beyond ten lines per second, only a count is logged.
 */

import { type ClientState, clientStateOf, type LostLease } from '../api/lease/lost-leases.ts';
import type { Member } from '../api/member.ts';
import type { Logger } from '../log/logger.ts';

const linesPerSecond = 10;
const keyLengthMax = 256;
/** A member that resumes reads the renewals that have waited, so the last one can follow the interruption. */
const interruptionMarginMs = 1_000;
/** A lease that was due later than this many TTLs after a renewal may have been renewed through another member. */
const lastRenewalTtlsMax = 1.2;

const clientStateTexts: Readonly<Record<ClientState, string>> = {
  unknown: 'unknown',
  responsive: 'reachable, but stopped renewing',
  closed: 'connection closed',
  paused: 'paused',
  unreachable: 'unreachable',
  silent: 'paused or unreachable',
  refused: 'refused for lack of permission',
  closedOrRefused: 'disconnected or refused',
};

/** Returns a function to call several times per second. */
export function createLostLeaseLog(
  member: Pick<Member, 'lostLeases' | 'leaseHistory' | 'state' | 'clock'>,
  log: Pick<Logger, 'info'>,
): () => void {
  let [windowStartMs, lines, suppressed] = [0, 0, 0];
  return () => {
    const { lostLeases, clock } = member;
    lostLeases.poll();
    const nowMs = clock.nowMs();
    if (nowMs - windowStartMs >= 1_000) {
      if (suppressed > 0) log.info('more previously renewed leases expired', { count: suppressed });
      [windowStartMs, lines, suppressed] = [nowMs, 0, 0];
    }
    const { leases, omitted } = lostLeases.takeDiagnosed(linesPerSecond - lines);
    for (const lost of leases) log.info('a previously renewed lease expired', logFields(member, lost));
    lines += leases.length;
    suppressed += omitted;
  };
}

/**
 * `silentMs` is the time from the last renewal through this member to the revocation, and `client` the state of the
 * client, unless it may have moved to another member.
 */
function logFields(
  { state, leaseHistory }: Pick<Member, 'state' | 'leaseHistory'>,
  { revocation, revokedMs, renewal, ping }: LostLease,
) {
  const { history, compactRevision } = state;
  const { id, grantedMs, keyCount, revision } = revocation;
  const isKeyInHistory = revision >= compactRevision && history.changeCount(revision) > 0;
  const { address, user } = renewal.caller;
  const silentMs = Math.round(revokedMs - renewal.atMs);
  const isLastRenewal = silentMs - revocation.lateMs <= lastRenewalTtlsMax * grantedMs;
  const fromMs = revocation.atMs - silentMs - interruptionMarginMs;
  const wasInterrupted = leaseHistory.incidents.some(
    ({ type, atMs }) => (type === 'leader' || type === 'stalled') && atMs >= fromMs && atMs <= revocation.atMs,
  );
  return {
    lease: BigInt.asUintN(64, id),
    ttlMs: grantedMs,
    ...(isKeyInHistory
      ? { key: Buffer.from(history.changeAt(revision, 0).key, 'latin1').toString().slice(0, keyLengthMax) }
      : {}),
    keys: keyCount,
    renewedBy: address,
    ...(user === '' ? {} : { user }),
    silentMs,
    client: clientStateTexts[isLastRenewal ? clientStateOf(renewal.caller, ping) : 'unknown'],
    ...(wasInterrupted ? { meanwhile: 'the leader changed, or this member was paused' } : {}),
  };
}

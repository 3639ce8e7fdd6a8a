/**
 * Logs leases that clients had renewed and that then ran out: somebody lost a lock. Others, such as entries of a cache, end without a word.
 * Ten lines a second at most, then a count.
 */
import type { Log } from '../ops/log.ts';
import type { ClientState, LostLease } from '../services/lost-leases.ts';
import type { Member } from '../services/member.ts';

const linesPerSecond = 10;

const clients: Readonly<Record<ClientState, string>> = {
  unknown: 'not known',
  there: 'there, but renewed no longer',
  closed: 'connection closed',
  stopped: 'stood still',
  cut: 'cut off, or its host down',
  silent: 'stood still or cut off',
};

/** Returns the step to call several times a second. */
export function lostNews(member: Pick<Member, 'lostLeases' | 'state' | 'clock'>, log: Pick<Log, 'info'>): () => void {
  let [sinceMs, lines, unsaid] = [0, 0, 0];
  return () => {
    const { lostLeases, clock } = member;
    lostLeases.look();
    const nowMs = clock.nowMs();
    if (nowMs - sinceMs >= 1_000) {
      if (unsaid > 0) log.info('more leases expired that clients had renewed', { count: unsaid });
      [sinceMs, lines, unsaid] = [nowMs, 0, 0];
    }
    const { told, more } = lostLeases.takeTold(linesPerSecond - lines);
    for (const lost of told) log.info('a lease expired that a client had renewed', fieldsOf(member, lost));
    lines += told.length;
    unsaid += more;
  };
}

function fieldsOf({ state }: Pick<Member, 'state'>, { end, endedMs, renewal, sign }: LostLease) {
  const { history, compactRevision } = state;
  const { id, grantedMs, keyCount, revision } = end;
  const isKnown = revision >= compactRevision && history.countOf(revision) > 0;
  const { address, user } = renewal.caller;
  return {
    lease: BigInt.asUintN(64, id),
    ttlMs: grantedMs,
    ...(isKnown ? { key: Buffer.from(history.changeAt(revision, 0).key, 'latin1').toString().slice(0, 256) } : {}),
    keys: keyCount,
    renewedBy: address,
    ...(user === '' ? {} : { user }),
    silentMs: Math.round(endedMs - renewal.atMs),
    client: clients[sign.state],
  };
}

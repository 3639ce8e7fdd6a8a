/**
 * Moves the revision to one derived from the clock before a member opens its client ports: at the first start of a
 * restored cluster, with --bump-revision-on-start, and with --bump-revision-if-new if no key was ever written. A backup
 * or a new cluster lacks the old cluster's last revisions, which clients may hold as fencing tokens. The clock advances
 * faster than a cluster writes, so the new revision exceeds all of those tokens. All restored members propose the bump,
 * and only the first proposal takes effect. Invariants: S8 (restores get new IDs and revisions), S15 (revisions
 * rise with a cluster file).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { bumpedRevisionMax, fixedBump } from '../../core/store/mvcc/bump.ts';
import type { MemberConfig } from '../config/config.ts';
import type { LocalMember } from '../local-member.ts';
import type { Logger } from '../log/logger.ts';

const attemptTimeoutMs = 2_000;
const retryMs = 100;
/**
 * A revision ahead of our clock suggests that the clock is wrong. This lead is tolerated, as another member may have
 * set the revision.
 */
const clockSkewMsMax = 5_000;

/** Lua's cjson prints 14 digits. This scale stays within them until the year 2083. */
export const shortScale = { epochMs: Date.UTC(2020, 0), revisionsPerMs: 50, revisionMax: 1e14 };
/** The Unix time in microseconds. It applies to a revision that has more digits already. */
const longScale = { epochMs: 0, revisionsPerMs: 1_000, revisionMax: bumpedRevisionMax / 2 };

/** The revision of a cluster in which no key has been written. */
const firstRevision = 1;

type BumpConfig = Pick<MemberConfig, 'bumpRevisionOnStart' | 'bumpRevisionIfNew' | 'clusterFile'> & {
  /** A forced member with a cluster file bumps once, without a flag. */
  readonly isBumpRequested?: boolean | undefined;
};
type Proposer = Pick<LocalMember, 'state' | 'barrier' | 'propose'>;

/** The simulator has its own. */
interface Time {
  wallMs(): number;
  sleep(ms: number): Promise<void>;
}

/** Resolves when the member may serve clients, or when `isStopping` returns true. */
export async function bumpRevision(
  config: BumpConfig,
  member: Proposer,
  log: Logger,
  isStopping: () => boolean,
  time: Time = { wallMs: () => Date.now(), sleep },
): Promise<void> {
  if (config.bumpRevisionOnStart) {
    log.warn('--bump-revision-on-start: remove this flag after the recovery; every start with it compacts all history');
  }
  for (let lastLogged = ''; findReason(config, member) !== undefined && !isStopping(); await time.sleep(retryMs)) {
    try {
      if (await tryBump(config, member, log, time)) return;
    } catch (error) {
      if (String(error) === lastLogged) continue;
      lastLogged = String(error);
      const remedy = 'start a majority of the members';
      log.info(`client ports stay closed until the revision is bumped; ${remedy}`, { error });
    }
  }
}

/** A restore sets the stored flag `bumpPending`, and the first bump clears it. */
function findReason(config: BumpConfig, { state }: Proposer): 'requested' | 'restored' | 'new' | undefined {
  if (config.bumpRevisionOnStart || config.isBumpRequested === true) return 'requested';
  if (state.scalars.get('bumpPending') > 0) return 'restored';
  return config.bumpRevisionIfNew && state.revision === firstRevision ? 'new' : undefined;
}

/** Returns whether this member's proposal took effect. The result of a skipped bump has `touched` 0. */
async function tryBump(config: BumpConfig, member: Proposer, log: Logger, time: Time): Promise<boolean> {
  const { signal } = new AbortController();
  await member.barrier({ timeoutMs: attemptTimeoutMs, signal });
  const reason = findReason(config, member);
  if (reason === undefined) return false;
  const onlyIfPending = reason === 'restored';
  const previous = member.state.revision;
  const { epochMs, revisionsPerMs, revisionMax } = previous < shortScale.revisionMax ? shortScale : longScale;
  const clockRevision = (time.wallMs() - epochMs) * revisionsPerMs;
  const isClockUsable = clockRevision > previous - clockSkewMsMax * revisionsPerMs && clockRevision < revisionMax;
  const revision = isClockUsable ? clockRevision : previous + fixedBump;
  if (revision > bumpedRevisionMax) throw new Error(`revision ${previous} is too high to bump; remove the flag`);
  const outcome = await member.propose({ type: 'bump', revision, onlyIfPending }, { timeoutMs: undefined, signal });
  if (!outcome.ok) throw new Error(`the bump was rejected: ${outcome.reason}`);
  if (outcome.result.type !== 'done' || outcome.result.touched === 0) return false;
  log.info('bumped the revision', { previous, revision });
  // A cluster file keeps old data from returning.
  if (reason === 'new' && config.clusterFile === undefined) {
    const remedy = 'if you return to its old data, start once with --bump-revision-on-start';
    log.warn(`this cluster is new and empty. If it has run before, fencing tokens continue to rise; ${remedy}`);
  }
  if (!isClockUsable) {
    const cause = `the system clock is behind the revision or far in the future, so the revision was bumped by ${fixedBump}`;
    log.warn(`${cause}; fencing tokens of an earlier restore may repeat. Check the clock, and see docs/BACKUPS.md`);
  }
  return true;
}

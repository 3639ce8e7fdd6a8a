/** Logs each member's problems when they begin, at growing intervals while they last, and when they end. */

import type { Problem, ProblemKind } from '../../core/node/health/health.ts';
import type { Member } from '../api/member.ts';
import type { Logger } from '../log/logger.ts';

/** A problem is logged after this long. The two connections with a restarted member can open seconds apart. */
const confirmMs = 1_000;
const confirmOneWayMs = 5_000;
/** A problem has ended once it has been absent this long. */
const resolvedMs = 5_000;
const repeatMsMin = 60_000;
const repeatMsMax = 3_600_000;

const messages: Readonly<Record<ProblemKind, string>> = {
  slow_disk: "a member's disk is slow; check its I/O load, or move its data directory to a faster disk",
  hung_disk: "a write to a member's disk has not finished; check the device and the kernel log",
  full_disk: "a member's disk is almost full; free space there, and the member recovers by itself",
  low_memory:
    'a member has almost no free memory; stop other programs there, add memory or delete keys, and it recovers by itself',
  slow_link: 'round trips to a member are slow; check the network, and the CPU of both members',
  one_way_link:
    'one-way link: a member reaches this one, but does not receive its messages; check firewalls and routes',
  unreachable: 'no messages arrive from a member; check that it runs and can reach the peer port of this one',
  cut_off: 'this member is cut off from the cluster, and sends its clients to other members',
};

interface TrackedProblem {
  readonly problem: Problem;
  /** When the next warning is due. */
  dueMs: number;
  /** When the problem was last observed. */
  seenMs: number;
  /** How often it has been logged. */
  lines: number;
}

export class HealthLog {
  readonly #log: Logger;
  readonly #member: Pick<Member, 'problems' | 'members' | 'isReady'>;
  readonly #isConnected: (member: bigint) => boolean;
  readonly #tracked = new Map<string, TrackedProblem>();

  constructor(
    log: Logger,
    member: Pick<Member, 'problems' | 'members' | 'isReady'>,
    isConnected: (member: bigint) => boolean,
  ) {
    this.#isConnected = isConnected;
    this.#log = log;
    this.#member = member;
  }

  /** Call several times a second. */
  update(nowMs: number): void {
    // While the cluster starts, `NoLeaderWarning` names the missing members.
    if (!this.#member.isReady) return;
    for (const problem of this.#member.problems()) this.#observe(problem, nowMs);
    for (const [key, { problem, seenMs, lines }] of this.#tracked) {
      if (nowMs - seenMs < resolvedMs) continue;
      this.#tracked.delete(key);
      if (lines > 0) this.#log.info('a problem with a member is resolved', this.#fields(problem));
    }
  }

  #observe(problem: Problem, nowMs: number): void {
    const key = `${problem.member} ${problem.kind}`;
    const dueMs = nowMs + (problem.kind === 'one_way_link' ? confirmOneWayMs : confirmMs);
    const tracked = this.#tracked.get(key) ?? { problem, dueMs, seenMs: nowMs, lines: 0 };
    this.#tracked.set(key, tracked);
    tracked.seenMs = nowMs;
    if (nowMs < tracked.dueMs) return;
    tracked.dueMs = nowMs + Math.min(repeatMsMax, repeatMsMin * 2 ** tracked.lines++);
    // A member that restarts or has yet to join is no cause for a warning, unless it stays away.
    const mayBePlanned = tracked.lines === 1 && problem.kind === 'unreachable' && !this.#isConnected(problem.member);
    if (mayBePlanned) this.#log.info('a member is not connected', this.#fields(problem));
    else this.#log.warn(messages[problem.kind], this.#fields(problem));
  }

  #fields({ member, kind }: Problem): Record<string, string | bigint> {
    return {
      problem: kind,
      name: this.#member.members().find(({ id }) => id === member)?.name || member.toString(16),
      member,
    };
  }
}

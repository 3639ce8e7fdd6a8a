/**
 * Tracks whether this member has caught up with the leader (docs/internals/api.md#catching-up). It may be behind after
 * a start, after it was cut off, and when a snapshot arrives. It has caught up once a read barrier completes in time.
 * `checkCatchUp` delays or refuses requests meanwhile.
 * Invariants: K5 (serializable reads return real past states).
 */
import { unreachable } from '../../base/assert.ts';
import type { Problem } from '../../core/node/health/health.ts';
import { type MemberId, NO_MEMBER } from '../../core/raft/entry.ts';
import type { HostClock } from './host-clock.ts';
import { LastServing } from './last-serving.ts';

/**
 * - `current`: the member has caught up, and serves.
 * - `checking`: it does not know yet how far behind it is. Requests wait.
 * - `behind`: another member leads, and this one needs longer than requests should wait. They are refused.
 * - `isolated`: it cannot catch up, or is corrupt. Requests pass, and get its own state or its error.
 * - `outOfSpace`: see `Member.lacksSpace`. It may fall behind for any length of time, so requests are refused, and
 *   watches and waits end.
 */
export type CatchUpPhase = 'current' | 'checking' | 'behind' | 'isolated' | 'outOfSpace';

/**
 * Two further states let requests through without a barrier, and so are reported as the phase `current`: the time
 * before `begin`, and that of a leader whose barrier has taken longer than `timeoutsMax.leading`.
 */
type State = CatchUpPhase | 'notStarted' | 'servingAsLeader';

/** Time limits, in election timeouts. */
const timeoutsMax = {
  /**
   * For the barrier. A member that stays this close to the leader can serve, so that sustained writes do not keep it
   * out.
   */
  barrier: 3,
  /** For `checking`, from the first contact with the leader. */
  checking: 1,
  /** Without contact with a leader. Members that start together have one by then. */
  leaderless: 3,
  /** For a leader applying its own log. No other member would serve its clients sooner, so it never refuses them. */
  leading: 10,
};

/** The parts of `Member` that show its progress. */
interface TrackedMember {
  barrier(ctx: { readonly timeoutMs: number; readonly signal: AbortSignal }): Promise<void>;
  status(): { readonly leader: MemberId; readonly isLeader: boolean };
  problems(): readonly Problem[];
  header(): { readonly memberId: MemberId };
  readonly isCutOff: boolean;
  readonly lacksSpace: boolean;
  readonly suspendReason: 'corrupt' | 'noLeader' | undefined;
  readonly clock: Pick<HostClock, 'nowMs'>;
  readonly options: { readonly electionTimeoutMs: number };
}

export class CatchUp {
  readonly #member: TrackedMember;
  readonly #listeners = new Set<() => void>();
  readonly #lastServing = new LastServing();
  #state: State = 'notStarted';
  #stateSinceMs = 0;
  /** The first contact with another member as the leader since `begin`, and the latest contact with any leader. */
  #firstContactMs: number | undefined;
  #lastContactMs = 0;
  #isBarrierPending = false;

  constructor(member: TrackedMember) {
    this.#member = member;
  }

  get phase(): CatchUpPhase {
    return this.#state === 'notStarted' || this.#state === 'servingAsLeader' ? 'current' : this.#state;
  }

  /** Whether requests wait or are refused. An `isolated` member lets them through. */
  get isInProgress(): boolean {
    return this.#state === 'checking' || this.#state === 'behind' || this.#state === 'outOfSpace';
  }

  /** How long this member's clients have been looking for another one. It has a meaning only while `isInProgress`. */
  get msSinceServing(): number {
    return this.#lastServing.elapsedMs(this.#member.clock.nowMs());
  }

  /** The error with which requests are refused, if they are. */
  get refusal(): 'behindLeader' | 'memberLacksSpace' | undefined {
    if (this.#state === 'outOfSpace') return 'memberLacksSpace';
    return this.#state === 'behind' ? 'behindLeader' : undefined;
  }

  /** Calls `listener` after each change of the phase, until the returned function is called. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async whenCurrent(): Promise<void> {
    while (this.phase !== 'current') {
      let unsubscribe = (): void => {};
      await new Promise<void>((resolve) => (unsubscribe = this.onChange(resolve)));
      unsubscribe();
    }
  }

  /** Call before the client ports open. Does nothing while the member is already catching up. */
  begin(): void {
    if (!this.isInProgress) this.#restart();
  }

  /** Call whenever a part of a snapshot arrives. */
  onSnapshotData(): void {
    if (this.#member.suspendReason === 'corrupt' || this.#state === 'outOfSpace') return;
    this.begin();
    this.#applyFollowerLimits({ hasContact: true });
  }

  /** Call several times per election timeout. */
  update(): void {
    const { clock, isCutOff, lacksSpace, suspendReason } = this.#member;
    this.#lastServing.observeCutOff(isCutOff, clock.nowMs());
    if (suspendReason === 'corrupt') this.#enter('isolated');
    else if (lacksSpace) this.#enter('outOfSpace');
    else this.#advance();
  }

  /** Leaves the state if its cause has ended. Only `#requestBarrier` leads to `current`. */
  #advance(): void {
    const { isCutOff } = this.#member;
    switch (this.#state) {
      case 'notStarted':
      case 'current':
        if (isCutOff) this.#enter('isolated');
        break;
      case 'checking':
      case 'behind':
        if (this.#member.status().isLeader) this.#applyLeaderLimit();
        else this.#applyFollowerLimits({ hasContact: this.#hasLeaderContact() });
        // A limit may just have led to a state that needs no barrier.
        if (this.isInProgress) this.#requestBarrier();
        break;
      case 'servingAsLeader':
        if (isCutOff) this.#enter('isolated');
        else if (this.#member.status().isLeader) this.#requestBarrier();
        else this.#restart();
        break;
      case 'isolated':
        if (this.#canReceiveLog()) this.#restart();
        break;
      case 'outOfSpace':
        // The shortage is over.
        this.#restart();
        break;
      default:
        unreachable(this.#state);
    }
  }

  #restart(): void {
    this.#firstContactMs = undefined;
    this.#lastContactMs = this.#member.clock.nowMs();
    this.#enter('checking');
    this.#requestBarrier();
  }

  /** A leader lets requests wait, and serves them after `timeoutsMax.leading`. */
  #applyLeaderLimit(): void {
    this.#lastContactMs = this.#member.clock.nowMs();
    if (this.#state === 'behind') this.#enter('checking');
    else if (this.#hasPassed(timeoutsMax.leading, this.#stateSinceMs)) this.#enter('servingAsLeader');
  }

  /** A follower lets requests wait briefly. It then refuses them if another member leads, and otherwise serves them. */
  #applyFollowerLimits({ hasContact }: { readonly hasContact: boolean }): void {
    if (hasContact) {
      this.#lastContactMs = this.#member.clock.nowMs();
      this.#firstContactMs ??= this.#lastContactMs;
      if (this.#hasPassed(timeoutsMax.checking, this.#firstContactMs)) this.#enter('behind');
    } else if (this.#hasPassed(timeoutsMax.leaderless, this.#lastContactMs)) this.#enter('isolated');
  }

  /** Whether there is a leader that receives this member's messages. */
  #hasLeaderContact(): boolean {
    const { leader } = this.#member.status();
    return leader !== NO_MEMBER && !this.#hasProblem(leader, 'one_way_link');
  }

  #canReceiveLog(): boolean {
    const { leader, isLeader } = this.#member.status();
    if (!this.#member.isCutOff) return leader !== NO_MEMBER;
    // A follower stays cut off during the return delay, but gets the log unless its link or disk has failed.
    if (isLeader || !this.#hasLeaderContact()) return false;
    return !this.#hasProblem(leader, 'unreachable') && !this.#hasProblem(this.#member.header().memberId, 'hung_disk');
  }

  #hasProblem(member: MemberId, kind: Problem['kind']): boolean {
    return this.#member.problems().some((problem) => problem.member === member && problem.kind === kind);
  }

  /**
   * After a failure, the next `update` requests another barrier. One from before a `#restart` still counts, because
   * any barrier that completes in time shows that the member lags by less than `timeoutsMax.barrier`.
   */
  #requestBarrier(): void {
    if (this.#isBarrierPending) return;
    this.#isBarrierPending = true;
    const timeoutMs = timeoutsMax.barrier * this.#member.options.electionTimeoutMs;
    const startMs = this.#member.clock.nowMs();
    const finish = (isReached: boolean): void => {
      this.#isBarrierPending = false;
      if (this.#state === 'outOfSpace' || this.#member.suspendReason === 'corrupt') return;
      // The timeout is suspended while the member applies a long command, so a barrier can also succeed late.
      if (isReached && !this.#hasPassed(timeoutsMax.barrier, startMs)) this.#enter('current');
    };
    this.#member.barrier({ timeoutMs, signal: new AbortController().signal }).then(
      () => finish(true),
      () => finish(false),
    );
  }

  #hasPassed(timeouts: number, sinceMs: number): boolean {
    return this.#member.clock.nowMs() - sinceMs >= timeouts * this.#member.options.electionTimeoutMs;
  }

  #enter(state: State): void {
    if (state === this.#state) return;
    const previousPhase = this.phase;
    const nowMs = this.#member.clock.nowMs();
    if (this.#state === 'current' || this.#state === 'servingAsLeader') this.#lastServing.recordStop(nowMs);
    this.#state = state;
    this.#stateSinceMs = nowMs;
    if (this.phase !== previousPhase) for (const listener of [...this.#listeners]) listener();
  }
}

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

/**
 * - `current`: the member has caught up, and serves.
 * - `checking`: it does not know yet how far behind it is. Requests wait.
 * - `behind`: another member leads, and this one needs longer than requests should wait. They are refused.
 * - `isolated`: it cannot catch up, and serves what it can from its own state.
 * - `outOfSpace`: see `Member.lacksSpace`. It may fall behind for any length of time, so requests are refused, and
 *   watches and waits end.
 *
 *     from                  to          when
 *     current, isolated     checking    the member starts, or a snapshot arrives
 *     checking, behind      current     a barrier completes in time, or the member has led for `timeoutsMax.leading`
 *     checking              behind      `timeoutsMax.checking` has passed under another leader
 *     behind                checking    the member becomes the leader
 *     checking, behind      isolated    `timeoutsMax.leaderless` has passed without a leader
 *     current               isolated    broken links or a hung disk *cut the member off* (`Member.isCutOff`)
 *     current               checking    it served without a barrier because it led, and no longer leads
 *     isolated, outOfSpace  checking    it can receive the log again
 *     any                   outOfSpace  it lacks space; a corrupt member becomes `isolated` instead
 */
export type CatchUpPhase = 'current' | 'checking' | 'behind' | 'isolated' | 'outOfSpace';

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
  #phase: CatchUpPhase = 'current';
  #phaseSinceMs = 0;
  /** The start of `msSinceServing`. Undefined until the member has first entered `current`. */
  #lastServingMs: number | undefined;
  /** `isCutOff` at the last `update`. */
  #wasCutOff = false;
  /** Whether a barrier has completed in time since `begin`. Only a leader can be `current` without that. */
  #hasCaughtUp = true;
  /** The first contact with another member as the leader since `begin`, and the latest contact with any leader. */
  #firstContactMs: number | undefined;
  #lastContactMs = 0;
  #isBarrierPending = false;

  constructor(member: TrackedMember) {
    this.#member = member;
  }

  get phase(): CatchUpPhase {
    return this.#phase;
  }

  get isInProgress(): boolean {
    return this.#phase === 'checking' || this.refusal !== undefined;
  }

  /**
   * How long the clients of this member have been looking for another one. `delayPreface` delays new connections only
   * briefly while that time is short. It counts from when the member stopped being `current`. Keep-alive streams stay
   * open until the member is cut off, and their clients begin to look only then, so the time starts again at that
   * point. Infinity if the member has not served since its start.
   */
  get msSinceServing(): number {
    return this.#member.clock.nowMs() - (this.#lastServingMs ?? Number.NEGATIVE_INFINITY);
  }

  /** The error with which requests are refused, if they are. */
  get refusal(): 'behindLeader' | 'memberLacksSpace' | undefined {
    if (this.#phase === 'outOfSpace') return 'memberLacksSpace';
    return this.#phase === 'behind' ? 'behindLeader' : undefined;
  }

  /** Calls `listener` after each change of the phase, until the returned function is called. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async whenCurrent(): Promise<void> {
    while (this.#phase !== 'current') {
      let unsubscribe = (): void => {};
      await new Promise<void>((resolve) => (unsubscribe = this.onChange(resolve)));
      unsubscribe();
    }
  }

  /** Call before the client ports open. Does nothing while the member is already catching up. */
  begin(): void {
    if (!this.isInProgress) this.#restart();
  }

  #restart(): void {
    this.#hasCaughtUp = false;
    this.#firstContactMs = undefined;
    this.#lastContactMs = this.#member.clock.nowMs();
    this.#enter('checking');
    this.#requestBarrier();
  }

  /** Call whenever a part of a snapshot arrives. */
  onSnapshotData(): void {
    if (this.#member.suspendReason === 'corrupt' || this.#phase === 'outOfSpace') return;
    this.begin();
    this.#recordContact();
  }

  /** Call several times per election timeout. */
  update(): void {
    const { isCutOff, lacksSpace, suspendReason } = this.#member;
    if (isCutOff && !this.#wasCutOff && this.#lastServingMs !== undefined) {
      this.#lastServingMs = this.#member.clock.nowMs();
    }
    this.#wasCutOff = isCutOff;
    // The clients of a corrupt member must see that error.
    if (suspendReason === 'corrupt') this.#enter('isolated');
    else if (lacksSpace) this.#enter('outOfSpace');
    else this.#updatePhase();
  }

  #updatePhase(): void {
    switch (this.#phase) {
      case 'checking':
      case 'behind':
        this.#continueCatchingUp();
        break;
      case 'outOfSpace':
        // The shortage is over.
        this.#restart();
        break;
      case 'isolated':
        if (this.#canCatchUp()) this.#restart();
        break;
      case 'current':
        if (this.#member.isCutOff) this.#enter('isolated');
        else if (!this.#hasCaughtUp) {
          // It serves without a barrier only because it leads. As a follower, it must catch up first.
          if (this.#member.status().isLeader) this.#requestBarrier();
          else this.#restart();
        }
        break;
      default:
        unreachable(this.#phase);
    }
  }

  /**
   * Whether an isolated member can receive the log again. A follower with a slow link counts as cut off even while it
   * receives the log. So a follower is unable only if its own disk hangs, or its link to the leader is broken.
   */
  #canCatchUp(): boolean {
    const { leader, isLeader } = this.#member.status();
    if (leader === NO_MEMBER) return false;
    if (!this.#member.isCutOff) return true;
    const preventsReplication = ({ member, kind }: Problem): boolean =>
      (member === this.#member.header().memberId && kind === 'hung_disk') ||
      (member === leader && (kind === 'unreachable' || kind === 'one_way_link'));
    return !isLeader && !this.#member.problems().some(preventsReplication);
  }

  /** Applies the time limits while no barrier has succeeded, and requests the next one. */
  #continueCatchingUp(): void {
    const member = this.#member;
    const { leader, isLeader } = member.status();
    // Replication can fill a slow link, so that the member counts as cut off although it makes progress. So this does
    // not ask `isCutOff`. It has contact with any known leader, unless that leader does not receive its messages.
    const isUnheard = member.problems().some((problem) => problem.member === leader && problem.kind === 'one_way_link');
    const hasContact = leader !== NO_MEMBER && !isUnheard;
    if (isLeader) {
      this.#lastContactMs = member.clock.nowMs();
      this.#enter('checking');
      if (this.#hasPassed(timeoutsMax.leading, this.#phaseSinceMs)) this.#enter('current');
    } else if (hasContact) this.#recordContact();
    else if (this.#hasPassed(timeoutsMax.leaderless, this.#lastContactMs)) this.#enter('isolated');
    if (this.isInProgress) this.#requestBarrier();
  }

  #recordContact(): void {
    this.#lastContactMs = this.#member.clock.nowMs();
    this.#firstContactMs ??= this.#lastContactMs;
    if (this.#hasPassed(timeoutsMax.checking, this.#firstContactMs)) this.#enter('behind');
  }

  /** After a failure, the next `update` requests another barrier. */
  #requestBarrier(): void {
    if (this.#isBarrierPending) return;
    this.#isBarrierPending = true;
    const timeoutMs = timeoutsMax.barrier * this.#member.options.electionTimeoutMs;
    const startMs = this.#member.clock.nowMs();
    const finish = (isReached: boolean): void => {
      this.#isBarrierPending = false;
      if (this.#phase === 'outOfSpace') return;
      // The timeout is suspended while the member applies a long command, so a barrier can also succeed late.
      if (isReached && !this.#hasPassed(timeoutsMax.barrier, startMs)) {
        this.#hasCaughtUp = true;
        this.#enter('current');
      }
    };
    this.#member.barrier({ timeoutMs, signal: new AbortController().signal }).then(
      () => finish(true),
      () => finish(false),
    );
  }

  #hasPassed(timeouts: number, sinceMs: number): boolean {
    return this.#member.clock.nowMs() - sinceMs >= timeouts * this.#member.options.electionTimeoutMs;
  }

  #enter(phase: CatchUpPhase): void {
    if (phase === this.#phase) return;
    this.#phaseSinceMs = this.#member.clock.nowMs();
    // The phase is also `current` before the first `begin`, when the member has not served yet.
    const wasCurrent = this.#phase === 'current' && this.#lastServingMs !== undefined;
    if (wasCurrent || phase === 'current') this.#lastServingMs = this.#phaseSinceMs;
    this.#phase = phase;
    for (const listener of [...this.#listeners]) listener();
  }
}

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
 * Until the first `begin`, the phase is `current` although the member has not served yet. It then changes as follows:
 *
 *     in                     from                 to          when
 *     begin                  current, isolated    checking    the client ports open, or a snapshot arrives
 *     update                 any                  isolated    the member is corrupt
 *                            any                  outOfSpace  it lacks space
 *     #updatePhase           current              isolated    broken links or a hung disk *cut it off* (`isCutOff`)
 *                            current              checking    it no longer leads, and has had no barrier
 *                            isolated, outOfSpace checking    it can receive the log again
 *     #continueCatchingUp    behind               checking    it leads
 *                            checking             current     it leads, and the phase has lasted `timeoutsMax.leading`
 *                            checking, behind     isolated    `timeoutsMax.leaderless` has passed without a leader
 *     #recordContact         checking             behind      `timeoutsMax.checking` has passed under another leader
 *     #requestBarrier        all but outOfSpace   current     a barrier completes in time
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

  /** Whether requests wait or are refused. An `isolated` member lets them through. */
  get isInProgress(): boolean {
    return this.#phase === 'checking' || this.#phase === 'behind' || this.#phase === 'outOfSpace';
  }

  /**
   * How long this member's clients have been looking for another one, which `delayPreface` asks while `isInProgress`.
   * It is infinite if the member has not served since its start. Otherwise it counts from the later of two events:
   * - The member stopped being `current` (`#enter`), which sends new requests away.
   * - The member was cut off (`update`), which also ends the keep-alive streams.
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
    if (isCutOff && !this.#wasCutOff && this.#hasServed()) this.#lastServingMs = this.#member.clock.nowMs();
    this.#wasCutOff = isCutOff;
    // The clients of a corrupt member must see that error, and `isolated` lets their requests through to it.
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
   * receives the log, so this and `#hasLeaderContact` look at the cause. Giving up needs more than staying isolated:
   *
   *     problem                                                    stays isolated    gives up catching up
   *     a slow link                                                no                no
   *     its own disk hangs                                         yes               no
   *     `unreachable`: the leader's health reports do not arrive   yes               no
   *     `one_way_link`: its reports do not reach the leader        yes               yes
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

  /** Whether a member that is catching up may still make progress under `leader`. See the table above. */
  #hasLeaderContact(leader: MemberId): boolean {
    const isUnheard = this.#member.problems().some(({ member, kind }) => member === leader && kind === 'one_way_link');
    return leader !== NO_MEMBER && !isUnheard;
  }

  /** Applies the time limits while no barrier has succeeded, and requests the next one. */
  #continueCatchingUp(): void {
    const { leader, isLeader } = this.#member.status();
    const hasContact = this.#hasLeaderContact(leader);
    if (isLeader) {
      this.#lastContactMs = this.#member.clock.nowMs();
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

  #hasServed(): boolean {
    return this.#lastServingMs !== undefined;
  }

  #hasPassed(timeouts: number, sinceMs: number): boolean {
    return this.#member.clock.nowMs() - sinceMs >= timeouts * this.#member.options.electionTimeoutMs;
  }

  #enter(phase: CatchUpPhase): void {
    if (phase === this.#phase) return;
    this.#phaseSinceMs = this.#member.clock.nowMs();
    const wasServing = this.#phase === 'current' && this.#hasServed();
    if (wasServing || phase === 'current') this.#lastServingMs = this.#phaseSinceMs;
    this.#phase = phase;
    for (const listener of [...this.#listeners]) listener();
  }
}

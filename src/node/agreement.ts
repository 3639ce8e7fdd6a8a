/**
 * Keeps this member's state equal to the others' (D6). It reports its digest to the leader; on the leader, `comparison.ts` compares all
 * digests. A member told that it is wrong first checks that against its own report. If it is, or if it detects corruption in its own
 * memory, it stops serving and leading, withdraws its image, and installs another member's. Also raises the CORRUPT alarm for every member
 * found wrong by comparison; an operator disarms it.
 */
import { compareEveryMs, disputeEveryMs } from '../base/limits.ts';
import type { Raft } from '../raft/raft.ts';
import { memberItself } from '../state/auth/caller.ts';
import type { Machine } from '../state/machine.ts';
import type { Index, MemberId, Term } from '../store/entry.ts';
import type { Clients } from './clients.ts';
import { Comparison, type ToldDigest, type Verdict } from './comparison.ts';
import type { ImageWriter } from './image-writer.ts';
import type { DigestMessage, OtherDigest } from './peer-message.ts';
import type { Finding, Ports } from './ports.ts';
import { type RecountPace, Soundness } from './soundness.ts';

/** A request for this member's digest right after it applies `index`. */
interface Wanted {
  readonly index: Index;
  /** Term of the leader that asked. */
  readonly term: Term;
  readonly from: MemberId;
}

/** The reason given to clients while this member withholds its state: it is wrong; or it is lost, or dropped to make room for another. */
export type Withheld = 'corrupt' | 'noLeader';

export class Agreement {
  /** Called in the turn in which this member begins to withhold its state; may only set a flag. */
  onWithheld: () => void = () => undefined;
  readonly #raft: Raft;
  readonly #ports: Pick<Ports, 'peers' | 'found'>;
  readonly #clients: Clients;
  readonly #imageWriter: ImageWriter;
  readonly #comparison: Comparison;
  #wanted: Wanted | undefined;
  #told: (ToldDigest & { readonly term: Term }) | undefined;
  /** Our own digest as leader, not yet compared. */
  #own: ToldDigest | undefined;
  #withheld: Withheld | undefined;
  readonly #soundness: Soundness;
  /** Our memory differs from what was written. */
  #isUnsound = false;
  /** Members whose alarm must be raised, and whether that is in progress. */
  readonly #alarms = new Map<MemberId, boolean>();
  #disputedMs = Number.NEGATIVE_INFINITY;

  constructor(
    raft: Raft,
    ports: Pick<Ports, 'peers' | 'found'>,
    clients: Clients,
    imageWriter: ImageWriter,
    recount?: RecountPace,
  ) {
    this.#raft = raft;
    this.#ports = ports;
    this.#clients = clients;
    this.#imageWriter = imageWriter;
    this.#comparison = new Comparison(raft);
    this.#soundness = new Soundness(recount);
  }

  /** The reason why no client is served from our state; undefined if clients are. */
  get withheld(): Withheld | undefined {
    return this.#withheld;
  }

  tick(machine: Machine, nowMs: number): void {
    if (this.#own !== undefined) this.#judge(this.#comparison.told(this.#raft.id, this.#own));
    this.#own = undefined;
    if (this.#alarms.size > 0) this.#raiseAlarms(machine, nowMs);
    if (this.#withheld !== undefined) return;
    this.#lookThrough(machine, nowMs);
    this.#tellDispute(nowMs);
    const index = this.#comparison.begin(nowMs);
    if (index === undefined) return;
    const { id: from, term, configuration } = this.#raft;
    for (const to of [...configuration.voters, ...configuration.learners])
      if (to !== from) this.#ports.peers.send(to, { type: 'askDigest', from, to, term, index });
    this.#wanted = { index, term, from };
    this.#reached(machine);
  }

  hear(message: DigestMessage, machine: Machine): void {
    const { type, from, term } = message;
    if (term !== this.#raft.term || this.#withheld !== undefined) return;
    if (type === 'tellDigest') {
      if (this.#raft.role === 'leader') this.#judge(this.#comparison.told(from, message));
    } else if (this.#raft.leader !== from) return;
    else if (type === 'askDigest') {
      this.#wanted = message;
      this.#reached(machine);
    } else if (type === 'otherDigest') this.#hearOther(message);
  }

  /** Whether our image may be sent to a member that needs one (`Comparison.mayLend`). */
  mayLend(nowMs: number): boolean {
    return this.#withheld === undefined && this.#comparison.mayLend(nowMs);
  }

  /** Our image does not verify. The cause may be in the memory that it is written from, so that is checked now. */
  imageDamaged(): void {
    this.#soundness.hurry();
  }

  /** Call after every applied entry. */
  applied(machine: Machine): void {
    this.#seeAlarms(machine);
    if (this.#wanted !== undefined && machine.appliedIndex >= this.#wanted.index) this.#reached(machine);
  }

  /** A snapshot replaced our state: earlier digests do not describe it. */
  installed(machine: Machine): void {
    this.#seeAlarms(machine);
    this.#wanted = undefined;
    this.#told = undefined;
    this.#own = undefined;
    this.#isUnsound = false;
    this.#soundness.replaced();
    if (this.#withheld === undefined) return;
    if (this.#withheld === 'corrupt') this.#ports.found({ type: 'renewed' });
    this.#withheld = undefined;
    this.#clients.admit();
  }

  #reached(machine: Machine): void {
    const { appliedIndex: index, appliedTerm: entryTerm } = machine;
    const wanted = this.#wanted;
    if (wanted === undefined || index < wanted.index) return;
    this.#wanted = undefined;
    const { from: to, term } = wanted;
    // Too late if we were already past the index when asked.
    if (index > wanted.index || term !== this.#raft.term || this.#withheld !== undefined) return;
    const told = { index, entryTerm, digest: machine.digest() };
    this.#told = { ...told, term };
    if (to === this.#raft.id) this.#own = told;
    else this.#ports.peers.send(to, { type: 'tellDigest', from: this.#raft.id, to, term, ...told });
  }

  /** Another member has a different digest after `index`. It counts only if we reported one for the same index. */
  #hearOther({ term, index, digest: other, agreed }: OtherDigest): void {
    const told = this.#told;
    if (told === undefined || told.term !== term || told.index !== index || told.digest === other) return;
    if (agreed) this.#giveUp({ type: 'wrongHere', member: this.#raft.id, index, digest: told.digest, majority: other });
    else this.#soundness.hurry();
  }

  #judge(verdicts: readonly Verdict[]): void {
    const { id: from, term } = this.#raft;
    for (const verdict of verdicts) {
      const { member: to, index, majority: digest } = verdict;
      if (!this.#alarms.has(to)) this.#alarms.set(to, false);
      if (to === from) this.#giveUp({ type: 'wrongHere', ...verdict });
      else {
        this.#ports.found({ type: 'wrong', ...verdict });
        this.#ports.peers.send(to, { type: 'otherDigest', from, to, term, index, digest, agreed: true });
      }
    }
  }

  /**
   * Checks our own memory. A fault needs no verdict and no alarm, as other members agree. But the last existing state is kept, even if it
   * is faulty.
   */
  #lookThrough(machine: Machine, nowMs: number): void {
    if (!this.#isUnsound) {
      if (this.#soundness.step(machine, nowMs)) return;
      this.#isUnsound = true;
      if (!this.#raft.isStateElsewhere) this.#ports.found({ type: 'unsound', gaveUp: false });
    }
    if (this.#raft.isStateElsewhere) this.#giveUp({ type: 'unsound', gaveUp: true });
  }

  #giveUp(finding: Finding): void {
    this.#imageWriter.withdraw();
    this.#ports.found(finding);
    this.withhold('corrupt');
  }

  /** Stops serving, leading and applying until another member's image is installed. */
  withhold(why: Withheld): void {
    this.#withheld = why;
    this.#raft.loseState();
    this.#clients.refuse(why);
    this.onWithheld();
  }

  /** Forgets alarms that stand in the state. Looks at each state, as an operator may end an alarm in the next one. */
  #seeAlarms(machine: Machine): void {
    if (this.#alarms.size === 0) return;
    for (const member of this.#alarms.keys()) if (machine.alarms.hasOf(member, 'corrupt')) this.#alarms.delete(member);
  }

  /** Proposes the alarms through the current leader; retries until each is raised. */
  #raiseAlarms(machine: Machine, nowMs: number): void {
    this.#seeAlarms(machine);
    for (const [member, underWay] of this.#alarms) {
      if (underWay) continue;
      this.#alarms.set(member, true);
      this.#clients.proposals.submit(
        { type: 'alarm', action: 'activate', member, kind: 'corrupt' },
        compareEveryMs,
        (answer) => {
          if (answer.type === 'outcome') this.#alarms.delete(member);
          else if (this.#alarms.has(member)) this.#alarms.set(member, false);
        },
        nowMs,
        machine.permits.callerOf(memberItself),
      );
    }
  }

  #tellDispute(nowMs: number): void {
    const dispute = this.#comparison.dispute(nowMs);
    if (dispute === undefined) return;
    const { index, digests } = dispute;
    if (nowMs - this.#disputedMs >= disputeEveryMs) {
      this.#disputedMs = nowMs;
      this.#ports.found({ type: 'disputed', index, digests });
    }
    // A member whose memory changed can detect that itself.
    this.#soundness.hurry();
    const { id: from, term } = this.#raft;
    const digest = digests.get(from);
    for (const [to, theirs] of digests)
      if (digest !== undefined && theirs !== digest)
        this.#ports.peers.send(to, { type: 'otherDigest', from, to, term, index, digest, agreed: false });
  }
}

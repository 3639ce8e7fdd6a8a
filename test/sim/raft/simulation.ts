/**
 * A deterministic simulation of Raft alone, with in-memory disks, a network and virtual time, all derived from one
 * seed. After a phase of faults, everything is healed and the cluster must converge (V1).
 */
import { appendBytesMax } from '../../../src/base/limits.ts';
import { Prng } from '../../../src/base/prng.ts';
import { initialLog, initialMembership } from '../../../src/core/raft/confchange/bootstrap.ts';
import type { Entry, Index } from '../../../src/core/raft/entry.ts';
import type { Raft } from '../../../src/core/raft/raft.ts';
import { MessageChecks } from '../checks/raft/message-checks.ts';
import { Timeline } from '../cluster/timeline.ts';
import { Violation } from '../violation.ts';
import { RaftSimChecks } from './checks.ts';
import { Driver } from './driver.ts';
import { Links } from './links.ts';
import { RaftSimMember } from './member.ts';
import { MembershipChanges } from './membership-changes.ts';

export interface RaftSimOptions {
  readonly seed: number;
  readonly members: number;
  /** The duration of the fault phase. */
  readonly faultsMs: number;
  /** Whether members are added and removed during the run. */
  readonly changes?: boolean;
}

export interface RaftSimResult {
  readonly committed: Index;
  readonly leaders: number;
  readonly crashes: number;
  readonly installs: number;
  readonly rounds: number;
  readonly invalidMessages: number;
  /** The number of membership changes that a leader accepted. */
  readonly changes: number;
  readonly events: number;
}

/** One run. Throws a `Violation` when an invariant breaks. */
export function runRaftSimulation(options: RaftSimOptions): RaftSimResult {
  return new RaftSimulation(options).run();
}

export class RaftSimulation {
  readonly electionTicks = 10;
  readonly tickMs = 10;
  readonly netPrng: Prng;
  readonly diskPrng: Prng;
  readonly faultPrng: Prng;
  /** All members that ever existed, in order of creation. */
  readonly members: RaftSimMember[];
  readonly checks: RaftSimChecks;
  readonly messages: MessageChecks;
  readonly links: Links;
  /** Undefined if the members stay the same. */
  readonly changes: MembershipChanges | undefined;
  /** The payload limit of one append, which ranges from a few entries to the production value. */
  readonly appendBytesMax: number;
  healed = false;
  crashes = 0;
  installs = 0;
  /** The number of messages that members rejected, collected at each crash. */
  invalidMessages = 0;
  readonly #faultsMs: number;
  readonly #timeline: Timeline;
  readonly #driver: Driver;

  constructor({ seed, members, faultsMs, changes = false }: RaftSimOptions) {
    this.#faultsMs = faultsMs;
    const prng = new Prng(seed, 'raft-world');
    this.#timeline = new Timeline(prng.fork('ties'));
    this.netPrng = prng.fork('net');
    this.diskPrng = prng.fork('disks');
    this.faultPrng = prng.fork('faults');
    const load = prng.fork('load');
    this.links = new Links(this);
    this.appendBytesMax = this.netPrng.pick([10, 40, 200, appendBytesMax]);
    const names = Array.from({ length: members }, (_, i) => `n${i + 1}`);
    const listed = names.map((name, i) => ({ id: BigInt(i + 1), name, peerUrls: [`http://${name}`] }));
    const { payload, membership } = initialMembership('world', listed);
    const log = initialLog(payload);
    this.checks = new RaftSimChecks(log.entries[0] as Entry);
    this.messages = new MessageChecks(this.checks, this.#electionTimeoutMs);
    this.members = membership.configuration.voters.map((id) => new RaftSimMember(this, id, membership, log));
    this.#driver = new Driver(this, load);
    this.changes = changes ? new MembershipChanges(this, prng.fork('changes')) : undefined;
  }

  run(): RaftSimResult {
    for (const member of this.members) {
      member.start();
      member.startTicking();
    }
    this.#driver.begin();
    this.changes?.begin();
    this.after(this.#faultsMs, () => this.#heal());
    this.#runUntil(() => this.healed, this.#faultsMs + 10, 'the end of the faults');
    const timeoutMs = this.#electionTimeoutMs;
    const hasLeader = (): boolean => this.members.some(({ raft }) => raft?.role === 'leader' && raft.ownTermCommitted);
    this.#runUntil(hasLeader, this.nowMs + 10 * timeoutMs, 'a leader within ten election timeouts');
    const goal = this.checks.committed + 5;
    const listed = (): readonly RaftSimMember[] =>
      this.changes ? (this.changes.settledMembers() ?? []) : this.members;
    const hasConverged = (): boolean => listed().length > 0 && listed().every((member) => member.hasCaughtUp(goal));
    this.#runUntil(hasConverged, this.nowMs + 60 * timeoutMs, 'equal logs and completed rounds');
    for (const { raft } of listed()) this.checks.checkDurability(raft as Raft);
    const { committed, leaderChanges, rounds } = this.checks;
    const { crashes, installs, invalidMessages } = this;
    const changes = this.changes?.accepted ?? 0;
    const events = this.#timeline.eventsRun;
    return { committed, leaders: leaderChanges, crashes, installs, rounds, invalidMessages, changes, events };
  }

  get nowMs(): number {
    return this.#timeline.nowMs;
  }

  after(delayMs: number, action: () => void): void {
    this.#timeline.after(delayMs, action);
  }

  get #electionTimeoutMs(): number {
    return this.electionTicks * this.tickMs;
  }

  #runUntil(done: () => boolean, endMs: number, goal: string): void {
    while (!done()) {
      if (this.nowMs >= endMs) throw new Violation('V1', `not reached: ${goal}`);
      this.#timeline.runUntil(this.nowMs + 5);
    }
  }

  #heal(): void {
    this.healed = true;
    this.links.heal();
    for (const member of this.members) {
      member.stalledUntilMs = 0;
      member.pausedUntilMs = 0;
      // S1: all members lose power at once, and every acknowledged entry must survive.
      member.crash();
    }
    for (const member of this.members) member.start();
  }
}

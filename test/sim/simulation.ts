/**
 * A deterministic simulation of a cluster in virtual time: members that run the real node on in-memory disks, clients,
 * and the network between them. A fault plan drives it, or a test does so directly. It also simulates the boot checks
 * of `transport/peer/handshake/validate.ts`.
 */
import { newestDataFormat } from '../../src/base/data-format.ts';
import { Prng } from '../../src/base/prng.ts';
import type { PeerMessage } from '../../src/core/node/peer-message.ts';
import { initialLog, initialMembership } from '../../src/core/raft/confchange/bootstrap.ts';
import type { Entry, MemberId } from '../../src/core/raft/entry.ts';
import type { AppliedCommand } from '../../src/core/store/commands/outcome.ts';
import { type Hello, localPeerInfo } from '../../src/transport/peer/handshake/hello.ts';
import { checkDialer, isFinalReason } from '../../src/transport/peer/handshake/validate.ts';
import { Clients } from './clients/clients.ts';
import { FencedResource } from './clients/fenced-resource.ts';
import type { LockWait } from './clients/lock-wait.ts';
import { SimMember } from './cluster/member.ts';
import { SimMembership } from './cluster/membership.ts';
import { type Link, Network } from './cluster/network.ts';
import { Timeline } from './cluster/timeline.ts';
import type { FaultPlan } from './fault-plan/fault-plan.ts';
import { Logins } from './faults/auth.ts';
import { FaultInjector } from './faults/injector.ts';
import type { Observer, RunContext } from './observer.ts';
import type { RunHooks } from './report.ts';

/** A snapshot in flight. */
interface SnapshotStream {
  readonly from: number;
  readonly to: number;
  cut: boolean;
}

export class Simulation {
  readonly tickMs = 50;
  readonly ticksPerRaftTick = 2;
  readonly electionTicks = 10;
  readonly plan: FaultPlan;
  readonly timeline: Timeline;
  readonly network: Network;
  readonly observer: Observer;
  readonly members: SimMember[] = [];
  readonly clients: Clients;
  readonly logins = new Logins();
  /** Undefined if the members stay the same. */
  readonly membership: SimMembership | undefined;
  readonly faults: FaultInjector;
  readonly streams = new Set<SnapshotStream>();
  readonly trace: ((member: number, text: string) => void) | undefined;
  /** Whether disk damage may affect a majority. */
  readonly isDamageUnlimited: boolean;
  readonly quotaBytes: number;
  readonly limitsHistory: boolean | undefined;
  /** Cleared to stop the client load at the end of a run. */
  isLoadRunning = true;
  /** The active waits in lock queues. */
  readonly waits = new Set<LockWait>();
  lockAcquisitions = 0;
  /** The liveness phase has begun. */
  healed = false;
  /** Whether the simulated operator has started to disarm CORRUPT alarms. */
  disarming = false;
  /** Highest index applied anywhere, and leases that expired up to there. */
  appliedIndex = 0;
  expiries = 0;
  /** The newest revision that any member has applied. */
  newestRevision = 0;
  /** The resource that each lock protects, by queue. */
  readonly resources = new Map<number, FencedResource>();

  constructor(plan: FaultPlan, hooks: Required<Pick<RunHooks, 'observe'>> & RunHooks) {
    this.plan = plan;
    this.isDamageUnlimited = plan.profile === 'scorched';
    this.limitsHistory = hooks.limitsHistory;
    this.quotaBytes = hooks.quotaBytes ?? 512 * 1024 * 1024;
    const { seed, members, voters = members, clients, noise } = plan;
    this.timeline = new Timeline(new Prng(seed, 'ties'));
    this.network = new Network(seed, members, clients, noise, this.timeline);
    const { trace } = hooks;
    if (trace !== undefined) this.trace = (member, text) => trace(this.timeline.nowMs, member, text);
    const listed = Array.from({ length: voters }, (_, i) => ({
      id: BigInt(i + 1),
      name: `n${i + 1}`,
      peerUrls: [`http://n${i + 1}`],
    }));
    const log = initialLog(initialMembership('sim', listed).payload);
    for (let i = 0; i < members; i++) this.members.push(new SimMember(this, i, log));
    const context: RunContext = {
      seed,
      profile: plan.profile,
      members: this.members,
      first: log.entries[0] as Entry,
      electionTimeoutMs: this.electionTimeoutMs,
      tickMs: this.tickMs,
      clocksInSpec: noise.clockRateOff <= 1 / 500,
      isDamageLimited: !this.isDamageUnlimited,
    };
    this.observer = hooks.observe(context);
    this.clients = new Clients(this);
    this.membership = voters < members ? new SimMembership(this) : undefined;
    this.faults = new FaultInjector(this);
    for (const member of this.members) member.start();
  }

  get electionTimeoutMs(): number {
    return this.electionTicks * this.ticksPerRaftTick * this.tickMs;
  }

  get ids(): MemberId[] {
    return this.members.map((member) => member.id);
  }

  get nowMs(): number {
    return this.timeline.nowMs;
  }

  /** The member that leads in the highest term, if any. */
  get leader(): SimMember | undefined {
    let found: SimMember | undefined;
    let term = 0;
    for (const member of this.members) {
      const raft = member.node?.raft;
      if (raft === undefined || raft.role !== 'leader' || raft.term <= term) continue;
      found = member;
      term = raft.term;
    }
    return found;
  }

  run(durationMs: number): void {
    this.timeline.runUntil(this.timeline.nowMs + durationMs);
  }

  /** Runs until `done` returns true, for at most `limitMs`. Returns false on timeout. */
  runUntil(done: () => boolean, limitMs: number): boolean {
    const end = this.timeline.nowMs + limitMs;
    while (!done()) {
      if (this.timeline.nowMs >= end) return false;
      this.run(10);
    }
    return true;
  }

  send(from: SimMember, to: SimMember, message: PeerMessage): void {
    from.messageRate.sent(message);
    const link = this.network.link(from.index, to.index);
    const { boot } = from;
    this.network.transmit(link, () => {
      if (to.node === undefined || !this.handshake(link, boot) || this.membership?.rejectIfRemoved(from, to)) return;
      this.timeline.mix(hashMessage(message) + to.index);
      this.trace?.(to.index, `gets ${describe(message)} from ${from.name}`);
      to.receive(message);
    });
  }

  /**
   * Returns whether the receiver accepts a message that was sent in the sender's boot `boot`. On first contact, each
   * side checks and records the other's boot. A member that is known with a newer boot has a rolled-back directory and
   * must stop. Two processes of one member never run at once here, so that case is not simulated.
   */
  handshake(link: Link, boot: number): boolean {
    const from = this.members[link.from] as SimMember;
    const to = this.members[link.to] as SimMember;
    if (link.bootFrom === boot && link.bootTo === to.boot) return true;
    // This message was still in flight on an earlier connection.
    if (boot < link.bootFrom) return link.bootTo === to.boot;
    if (this.#rejects(to, from, boot) || this.#rejects(from, to, to.boot)) return false;
    link.bootFrom = boot;
    link.bootTo = to.boot;
    this.#recordBoot(to, from, boot);
    if (from.boot === boot) this.#recordBoot(from, to, to.boot);
    return true;
  }

  /**
   * A member that lost its directory must not start again if a peer knows it (`transport/peer/boot-query.ts`).
   * Retries while peers are unreachable.
   */
  mayStartEmpty(member: SimMember): boolean {
    let unreachable = 0;
    for (const other of this.members) {
      if (other === member) continue;
      const isReachable =
        other.node !== undefined &&
        !this.network.isCut(member.index, other.index) &&
        !this.network.isCut(other.index, member.index);
      if (!isReachable) unreachable++;
      else if ((other.disks.seenBoots[member.index] as number) > 0) {
        member.markUnrecoverable('its directory is empty, and others know it');
        return false;
      }
    }
    if (unreachable === 0) throw new Error('no peer knows a member that has run');
    this.timeline.after(500, () => member.start());
    return false;
  }

  /** Notifies the peers and clients of a crashed member, if their links allow it. */
  onMemberDown(member: SimMember): void {
    for (const peer of this.members) {
      if (peer === member) continue;
      this.network.transmit(this.network.link(member.index, peer.index), () =>
        peer.enqueue({ type: 'linkLost', member: member.id }),
      );
    }
    for (const wait of this.waits) if (wait.member === member) wait.discard();
    this.clients.onMemberDown(member);
  }

  applied(entry: Entry, commands: readonly AppliedCommand[], member: SimMember): void {
    if (entry.kind === 'configuration') this.membership?.applied(entry);
    this.timeline.mix((entry.index << 8) ^ entry.term ^ (member.index << 28));
    this.newestRevision = Math.max(this.newestRevision, member.node?.machine.revision ?? 0);
    if (entry.index > this.appliedIndex) {
      this.appliedIndex = entry.index;
      for (const { command, outcome } of commands) {
        if (command.type === 'expire' && outcome.ok && outcome.result.type === 'done') {
          this.expiries += outcome.result.touched;
        }
      }
    }
    if (this.trace !== undefined) {
      this.trace(member.index, `applies ${entry.index}/${entry.term} ${commands.map(({ command }) => command.type)}`);
    }
    this.observer.applied(entry, commands, member);
  }

  resource(queue: number): FencedResource {
    const found = this.resources.get(queue) ?? new FencedResource();
    this.resources.set(queue, found);
    return found;
  }

  /** Whether `acceptor` rejects the handshake of `member` in this boot. Some rejections stop the member. */
  #rejects(acceptor: SimMember, member: SimMember, boot: number): boolean {
    const { seenBoots, seenTokens } = acceptor.disks;
    const seen = seenBoots[member.index] as number;
    const number = member.bootNumbers[boot] as number;
    const hello: Hello = {
      ...localPeerInfo(),
      purpose: 'messages',
      clusterId: 1n,
      member: member.id,
      target: acceptor.id,
      boot: number,
      token: BigInt(member.bootTokens[boot] as number),
      earlierTokens: member.earlierTokens[boot],
    };
    const rejection = checkDialer(hello, {
      clusterId: 1n,
      self: acceptor.id,
      boot: 1,
      token: 0n,
      dataFormat: newestDataFormat,
      info: hello,
      isMember: () => true,
      highestBoot: () => seen,
      compareBoot: (_, claimedBoot, token) => {
        if (claimedBoot !== seen) return claimedBoot < seen ? 'older' : 'new';
        return token === BigInt(seenTokens[member.index] as number) ? 'same' : 'older';
      },
      connectedBoot: () => undefined,
    });
    if (rejection !== undefined && isFinalReason(rejection.reason, number)) this.#stopRejected(acceptor, member, boot);
    return rejection !== undefined;
  }

  #recordBoot(observer: SimMember, peer: SimMember, boot: number): void {
    observer.disks.seenBoots[peer.index] = peer.bootNumbers[boot] as number;
    observer.disks.seenTokens[peer.index] = peer.bootTokens[boot] as number;
  }

  #stopRejected(acceptor: SimMember, member: SimMember, boot: number): void {
    if (this.network.isCut(acceptor.index, member.index)) return;
    this.timeline.after(1, () => {
      if (member.boot === boot && member.up) member.markUnrecoverable(`${acceptor.name} knows a newer boot of it`);
    });
  }
}

/** A number for the trace hash. */
function hashMessage(message: PeerMessage): number {
  const kind = message.type.charCodeAt(0) * 31 + message.type.length;
  return (kind << 16) ^ (message.term << 4) ^ (message.type === 'append' ? message.prevIndex << 2 : 0);
}

function describe(message: PeerMessage): string {
  switch (message.type) {
    case 'append':
      return `append ${message.prevIndex}+${message.entries.length} commit ${message.commit} term ${message.term}`;
    case 'appendReply':
      return `${message.accepted ? 'accept' : 'reject'} ${message.match} term ${message.term}`;
    case 'vote':
    case 'preVote':
      return `${message.type} ${message.lastIndex}/${message.lastTerm} term ${message.term}`;
    case 'voteReply':
    case 'preVoteReply':
      return `${message.type} ${message.granted ? 'yes' : 'no'} term ${message.term}`;
    default:
      return `${message.type} term ${message.term}`;
  }
}

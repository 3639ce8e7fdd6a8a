/**
 * The members of `TestCluster`, with their real API layer, plus two costs that it ignores: the bandwidth of peer links,
 * and the time that a large command takes to apply.
 */
import { Prng } from '../../../src/base/prng.ts';
import { applyStepsPerTurnMax } from '../../../src/base/steps.ts';
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import type { MemberId } from '../../../src/core/raft/entry.ts';
import { ClientProcess } from '../../../src/testing/client-process.ts';
import { Driver } from '../../../src/testing/driver.ts';
import { Host } from '../../../src/testing/host.ts';
import { planMembers, TestMember } from '../../../src/testing/member.ts';
import { Network } from '../../../src/testing/network.ts';
import { Peers } from '../../../src/testing/peers.ts';
import { Timeline } from '../../../src/testing/timeline.ts';
import { LimitedLink } from './limited-link.ts';

/** Steps are small and slow, so that a few hundred keys stand for a few hundred thousand. */
const keysPerStep = 4;
const busyTurnMs = 20;

/** How long a member needs for a command that visits this many keys. */
export function applyMs(keys: number): number {
  return Math.ceil(keys / keysPerStep / applyStepsPerTurnMax) * busyTurnMs;
}

/** A member whose turn takes time if it leaves a command partly applied. */
class BusyMember extends TestMember {
  #busyUntilMs = 0;

  override turn(boot: number): void {
    const { timeline } = this.host;
    if (timeline.nowMs < this.#busyUntilMs) {
      timeline.at(this.#busyUntilMs, () => this.turn(boot));
      timeline.markQuiet();
      return;
    }
    if (this.node !== undefined) this.node.machine.stepSize = keysPerStep;
    super.turn(boot);
    if (this.node?.machine.isBetweenEntries === false) this.#busyUntilMs = timeline.nowMs + busyTurnMs;
  }
}

export class Cluster {
  readonly timeline = new Timeline();
  readonly driver = new Driver(this.timeline, () => {});
  readonly members: readonly TestMember[];
  readonly #seed: bigint;
  readonly #network: Network;
  readonly #peers: Peers;
  readonly #processes: ClientProcess[] = [];
  /** By sender and receiver. A pair of members uses these from the first time that its bandwidth is limited. */
  readonly #limitedLinks = new Map<TestMember, Map<MemberId, LimitedLink>>();

  constructor(seed: bigint, size: number) {
    this.#seed = seed;
    this.#network = new Network(this.timeline, seed);
    this.#peers = new Peers(this.timeline, this.#network, seed);
    const peers = {
      send: (from: TestMember, to: MemberId, message: PeerMessage): void => {
        const link = this.#limitedLinks.get(from)?.get(to);
        if (link === undefined) this.#peers.send(from, to, message);
        else link.send(message);
      },
      sendSnapshot: (from: TestMember, to: MemberId, term: number) => this.#peers.sendSnapshot(from, to, term),
    };
    const onBug = (error: unknown): void => this.driver.fail(error);
    this.members = planMembers(size).map(
      (plan) => new BusyMember(plan, this.#newHost(plan.name), { seed, peers, onBug, iteration: { tasks: 4, ms: 2 } }),
    );
    for (const member of this.members) {
      this.#peers.add(member);
      this.#limitedLinks.set(member, new Map());
    }
    for (const member of this.members) this.start(member);
  }

  get nowMs(): number {
    return this.timeline.nowMs;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.timeline.after(ms, resolve));
  }

  /** The member that serves leases in the highest term, if any. */
  get primary(): TestMember | undefined {
    const term = ({ node }: TestMember): number => node?.primaryTerm ?? 0;
    return this.members.filter((member) => term(member) > 0).sort((a, b) => term(b) - term(a))[0];
  }

  newProcess(): ClientProcess {
    const environment = { network: this.#network, members: this.members, onRequest: () => {} };
    const process = new ClientProcess(this.#newHost(`client${this.#processes.length}`), environment);
    this.#processes.push(process);
    return process;
  }

  start(member: TestMember): void {
    if (member.up) return;
    member.start();
    this.#peers.onStarted(member);
  }

  kill(member: TestMember): void {
    if (!member.up) return;
    member.kill();
    this.#peers.onKilled(member);
    for (const other of this.others(member)) this.#closeLimitedLinks(member, other);
  }

  setPaused(member: TestMember, isPaused: boolean): void {
    if (isPaused) member.host.pause();
    else member.host.resume('timers');
    this.#onLinksChanged();
  }

  setCut(a: TestMember, b: TestMember, isCut: boolean): void {
    for (const link of [this.#network.link(a.host, b.host), this.#network.link(b.host, a.host)]) {
      if (isCut) link.cut();
      else link.heal();
    }
    this.#onLinksChanged();
  }

  /** Delays the messages that a member sends to its peers, until its links are next healed. */
  delay(member: TestMember, ms: number): void {
    for (const other of this.others(member)) this.#network.link(member.host, other.host).slow(ms);
  }

  /** Resets the member's peer connections, which loses the messages in flight. They are opened again at once. */
  resetConnections(member: TestMember): void {
    if (!member.up) return;
    this.#peers.onKilled(member);
    for (const other of this.others(member)) this.#closeLimitedLinks(member, other);
    this.#peers.onStarted(member);
  }

  /** Sets the bandwidth of each of the member's peer links, in both directions. */
  setBandwidth(member: TestMember, bytesPerMs: number): void {
    for (const other of this.others(member)) {
      const link = this.#limitedLinks.get(member)?.get(other.id) ?? this.#openLimitedLinks(member, other);
      link.bytesPerMs = bytesPerMs;
      link.reverse.bytesPerMs = bytesPerMs;
    }
  }

  others(member: TestMember): TestMember[] {
    return this.members.filter((other) => other !== member);
  }

  stop(): void {
    for (const process of this.#processes) process.kill();
    for (const member of this.members) this.kill(member);
    this.timeline.clear();
    this.driver.stop();
  }

  #newHost(name: string): Host {
    const random = new Prng(this.#seed, `host ${name}`);
    return new Host(name, this.timeline, random, 1, random.between(0, 1_000_000));
  }

  #onLinksChanged(): void {
    this.#peers.onFault();
    this.#peers.onRecovery();
  }

  #openLimitedLinks(a: TestMember, b: TestMember): LimitedLink {
    const open = (from: TestMember, to: TestMember): LimitedLink => {
      const link = new LimitedLink(this.timeline, (message) => this.#peers.send(from, to.id, message));
      this.#limitedLinks.get(from)?.set(to.id, link);
      return link;
    };
    const [link, reverse] = [open(a, b), open(b, a)];
    link.reverse = reverse;
    reverse.reverse = link;
    return link;
  }

  /** Replaces the links between two members with empty ones of the same bandwidth. */
  #closeLimitedLinks(a: TestMember, b: TestMember): void {
    const old = this.#limitedLinks.get(a)?.get(b.id);
    if (old === undefined) return;
    old.close();
    old.reverse.close();
    const link = this.#openLimitedLinks(a, b);
    link.bytesPerMs = old.bytesPerMs;
    link.reverse.bytesPerMs = old.bytesPerMs;
  }
}

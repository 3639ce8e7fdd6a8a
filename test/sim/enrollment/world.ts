/** The machines of an enrollment simulation, and the network that carries their inquiries and Raft messages. */

import { Prng } from '../../../src/base/prng.ts';
import type { Answer, Inquiry } from '../../../src/core/node/enrollment/inquiry.ts';
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import { type MemberDescriptor, membershipVersion } from '../../../src/core/raft/confchange/membership.ts';
import type { MemberId } from '../../../src/core/raft/entry.ts';
import { Driver } from '../../../src/testing/driver.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import { Network } from '../../../src/testing/network.ts';
import { Timeline } from '../../../src/testing/timeline.ts';
import { Checks } from './checks.ts';
import { Machine, type SimFile } from './machine.ts';
import { must } from './must.ts';

const inquiryTimeoutMs = 500;
const redialMs = 500;

export class World {
  readonly seed: bigint;
  readonly trace: ((line: string) => void) | undefined;
  readonly timeline = new Timeline();
  readonly checks = new Checks(this);
  readonly driver = new Driver(this.timeline, () => this.checks.afterStep());
  readonly prng: Prng;
  readonly counts: Record<string, number> = {};
  machines: Machine[] = [];
  /** The probability of a crash at each step of an enrollment. */
  crashChance = 0;
  /** While this machine runs, each connection to the founder's address may reach it instead. */
  twin: Machine | undefined;
  /** The addresses at which all files list a name for a while, although its member has not moved. */
  readonly rivalUrls = new Map<string, string>();
  /** When a process or a link last changed its state. */
  changedMs = 0;
  readonly #network: Network;
  readonly #cuts = new Set<readonly [Machine, Machine]>();
  #labels = 0;

  constructor(seed: bigint, trace?: (line: string) => void) {
    this.seed = seed;
    this.trace = trace;
    this.prng = new Prng(seed, 'world');
    this.#network = new Network(this.timeline, seed);
    this.#redial();
  }

  add(name: string, file: SimFile): Machine {
    const machine = new Machine(this, name, `${name}${++this.#labels}`, file);
    this.machines.push(machine);
    return machine;
  }

  remove(machine: Machine): void {
    machine.crash();
    machine.process++;
    this.machines = this.machines.filter((each) => each !== machine);
    if (this.twin === machine) this.twin = undefined;
  }

  count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  onChange(): void {
    this.changedMs = this.timeline.nowMs;
  }

  get leader(): Machine | undefined {
    const leaders = this.machines.filter(({ node }) => node?.raft.role === 'leader');
    return leaders.sort((a, b) => must(b.node).raft.term - must(a.node).raft.term)[0];
  }

  findRunning(id: MemberId): Machine | undefined {
    return this.machines.find(({ node }) => node?.raft.id === id);
  }

  /** Drops all packets between `machine` and `others`. Returns the function that heals the links. */
  cut(machine: Machine, others: readonly Machine[]): () => void {
    const cuts = others.map((other) => [machine, other] as const);
    for (const cut of cuts) this.#cuts.add(cut);
    this.onChange();
    return () => {
      for (const cut of cuts) this.#cuts.delete(cut);
      this.onChange();
    };
  }

  isCut(a: Machine, b: Machine): boolean {
    for (const [x, y] of this.#cuts) if (a !== b && ((x === a && y === b) || (x === b && y === a))) return true;
    return false;
  }

  // ── inquiries ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Never resolves if the asking process ends first. */
  ask(from: Machine, url: string, inquiry: Inquiry): Promise<Answer> {
    const { process } = from;
    const later = (step: () => void) => this.timeline.after(this.prng.below(this.twin ? 60 : 10), step);
    return new Promise((resolve) => {
      const reply = (answer: Answer) =>
        later(() => from.host.receive(() => from.process === process && resolve(answer)));
      later(() => {
        const to = this.#listenerAt(url, from);
        if (to === undefined) {
          reply({ state: 'unreachable', reason: 'refused' });
          return;
        }
        const isCut = this.isCut(from, to);
        const timeout = { state: isCut ? 'unreachable' : 'silent', reason: 'timed out' } as const;
        this.timeline.after(inquiryTimeoutMs, () => reply(timeout));
        if (isCut) return;
        to.host.receive(() => {
          to.answer(inquiry).then(
            (report) => reply(report ?? { state: 'unreachable', reason: 'closed' }),
            (error) => this.driver.fail(error),
          );
        });
      });
    });
  }

  #listenerAt(url: string, from: Machine): Machine | undefined {
    const found = this.machines.filter((each) => each.phase !== 'down' && each.hasAddress && each.url === url);
    if (found.length < 2) return found[0];
    return found.includes(from) ? from : this.prng.pick(found);
  }

  // ── members ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Whether two running members are connected. */
  isLinked(a: Machine, b: Machine | undefined): boolean {
    if (b === undefined || a === b || !this.#canMeet(a, b) || a.host.paused || b.host.paused) return false;
    return canDial(a, b) && !hasRemoved(a, b) && !hasRemoved(b, a);
  }

  #canMeet(a: Machine, b: Machine): boolean {
    const areRunning = a.node !== undefined && b.node !== undefined && a.hasAddress && b.hasAddress;
    return areRunning && must(a.data).plan.clusterId === must(b.data).plan.clusterId && !this.isCut(a, b);
  }

  send(member: TestMember, id: MemberId, message: PeerMessage): void {
    const [from, to] = [this.findRunning(member.id), this.findRunning(id)];
    if (from === undefined || to === undefined || !this.isLinked(from, to)) return;
    const { data, process } = to;
    this.#network.link(from.host, to.host).transmit(() => {
      if (to.process !== process) return;
      this.checks.onMessage(member.id, id, message);
      must(data).enqueue(must(data).boot, { type: 'message', message });
    });
  }

  sendSnapshot(member: TestMember, id: MemberId, term: number): void {
    const { boot } = member;
    const snapshot = member.disks.snapshot();
    this.timeline.after(this.prng.between(5, 2_000), () => {
      const [from, to] = [this.findRunning(member.id), this.findRunning(id)];
      const ok =
        snapshot !== undefined &&
        from !== undefined &&
        to !== undefined &&
        this.isLinked(from, to) &&
        must(to.data).disks.canStage;
      if (ok) {
        this.count('snapshots');
        must(to.data).disks.stage(snapshot);
        const header = { from: member.id, to: id, term, meta: snapshot.meta };
        must(to.data).enqueue(must(to.data).boot, { type: 'snapshotStaged', header, records: snapshot.records });
      }
      if (member.up) member.enqueue(boot, { type: 'snapshotSent', to: id, index: snapshot?.meta.index ?? 0, ok });
    });
  }

  onStopped(machine: Machine): void {
    for (const other of this.machines) {
      if (this.isLinked(machine, other)) {
        must(other.data).enqueue(must(other.data).boot, { type: 'linkLost', member: must(machine.data).id });
      }
    }
  }

  /** Newcomers notice who dials them. A member that can dial one that knows of its removal becomes a newcomer. */
  #redial(): void {
    this.timeline.after(redialMs, () => {
      for (const from of this.machines) {
        for (const to of from.node === undefined || from.host.paused ? [] : this.machines) {
          if (to !== from && to.hasAddress && !to.host.paused && !this.isCut(from, to) && knowsAddress(from, to)) {
            to.onDialed(from.url);
          }
        }
        const isRejected = (to: Machine) =>
          this.#canMeet(from, to) && !to.host.paused && canDial(from, to) && hasRemoved(to, from);
        if (from.host.paused || !this.machines.some(isRejected)) continue;
        this.trace?.(`${from.label} learns of its removal`);
        from.isUnusable = true;
        from.restart(50);
      }
      this.#redial();
    });
  }
}

/** It is enough that one knows the address of the other, which then dials back. */
function canDial(a: Machine, b: Machine): boolean {
  return knowsAddress(a, b) || knowsAddress(b, a);
}

function knowsAddress(from: Machine, to: Machine): boolean {
  const isAt = ({ name }: MemberDescriptor) => from.file.listed.get(name) === to.url;
  if (from.membership.members.some(isAt)) return true;
  return must(from.node).raft.status().membership?.members.some(isAt) === true;
}

function hasRemoved(knower: Machine, other: Machine): boolean {
  const { membership } = knower;
  const isNewer = membershipVersion(membership) > membershipVersion(other.membership);
  return isNewer && membership.members.every(({ id }) => id !== must(other.data).id);
}

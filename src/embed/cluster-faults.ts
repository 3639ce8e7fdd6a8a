/** Injects faults into the members of `startCluster`, and finds their leader. `Cluster` documents the methods. */
import { scheduler } from 'node:timers/promises';
import { describe } from '../client/arguments/kinds.ts';
import { closedError, invalidArgument, LeaseError } from '../client/errors.ts';
import type { PeerLinks } from '../platform/peer-links.ts';
import { canSuspendProcesses } from '../platform/shutdown.ts';
import type { MemberRunner } from './member-runner.ts';

const pollMs = 25;

export class ClusterFaults {
  readonly #members: readonly MemberRunner[];
  /** Undefined without the option `partitions`. */
  readonly #links: PeerLinks | undefined;
  readonly #startMsMax: number;
  readonly #isolated = new Set<MemberRunner>();

  constructor(members: readonly MemberRunner[], links: PeerLinks | undefined, startMsMax: number) {
    this.#members = members;
    this.#links = links;
    this.#startMsMax = startMsMax;
  }

  kill(index: number): Promise<void> {
    return this.#member(index).kill();
  }

  restart(index: number): Promise<void> {
    const member = this.#member(index);
    if (member.isStopped) {
      const remedy = 'to stop a member that you will restart, use cluster.kill(index)';
      throw new LeaseError('closed', `the member ${member.plan.name} is closed; ${remedy}`);
    }
    return this.#restart(member);
  }

  pause(index: number): void {
    const member = this.#member(index);
    if (!canSuspendProcesses) {
      throw new LeaseError('unimplemented', 'Windows cannot pause a process; use kill, isolate or a TestCluster');
    }
    member.pause();
  }

  resume(index: number): void {
    this.#member(index).resume();
  }

  isolate(index: number): void {
    const member = this.#member(index);
    if (this.#links === undefined) {
      throw invalidArgument(
        'the members are connected directly; to isolate one, use startCluster({ partitions: true })',
      );
    }
    this.#links.cut(member.plan.name, true);
    this.#isolated.add(member);
  }

  heal(): void {
    this.#links?.heal();
    this.#isolated.clear();
  }

  async untilLeader(withinMs: number): Promise<number> {
    let leader = -1;
    // The answers are not awaited, because a member that something else has suspended gives none.
    const asked = new Set<MemberRunner>();
    const isFound = await poll(withinMs, () => {
      if (this.#members.every(({ isStopped }) => isStopped)) throw closedError('the cluster');
      const candidates = this.#majority();
      if (candidates.some((member) => member === this.#members[leader])) return true;
      leader = -1;
      for (const member of candidates.filter((each) => !asked.has(each))) {
        asked.add(member);
        void member.process.confirmLeadership().then((isLeader) => {
          asked.delete(member);
          if (isLeader) leader = this.#members.indexOf(member);
        });
      }
      return false;
    });
    if (isFound) return leader;
    const remedy = this.#majority().length === 0 ? 'restart, resume or heal a majority of the members' : 'raise within';
    throw new LeaseError('timeout', `the cluster had no leader within ${withinMs} ms; ${remedy}`);
  }

  /** Call it after the members have stopped. */
  async close(): Promise<void> {
    await this.#links?.close();
  }

  async #restart(member: MemberRunner): Promise<void> {
    const process = await member.restart();
    if (process === undefined) return;
    const isOver = (): boolean => process.isReady || !process.isRunning || !this.#majority().includes(member);
    if (!(await poll(this.#startMsMax, isOver))) {
      const problem = `was not ready within ${this.#startMsMax} ms; raise the timeout of startCluster`;
      throw new LeaseError('timeout', process.describe(problem));
    }
    const error = process.isRunning ? undefined : await process.exited;
    if (error !== undefined) throw error;
  }

  /** Returns the members that run and reach each other, or none if these are not a majority. */
  #majority(): readonly MemberRunner[] {
    const isAlone = this.#members.length === 1;
    const connected = this.#members.filter((member) => member.isActive && (isAlone || !this.#isolated.has(member)));
    return connected.length > this.#members.length / 2 ? connected : [];
  }

  #member(index: number): MemberRunner {
    const isNumber = typeof index === 'number';
    const member = isNumber ? this.#members[index] : undefined;
    if (member !== undefined) return member;
    const problem = isNumber ? `no member ${index} among ${this.#members.length}` : `the index is ${describe(index)}`;
    const remedy = `give a number from 0 to ${this.#members.length - 1}, such as await cluster.untilLeader()`;
    throw invalidArgument(`${problem}; ${remedy}`);
  }
}

/** Returns whether the condition became true in time. Fake timers replace neither of the two functions used here. */
async function poll(withinMs: number, condition: () => boolean): Promise<boolean> {
  const endSeconds = process.uptime() + withinMs / 1_000;
  while (!condition()) {
    if (process.uptime() >= endSeconds) return false;
    await scheduler.wait(pollMs);
  }
  return true;
}

/** The faults and the operator's actions in an enrollment simulation. Each returns false if it does not apply now. */

import type { MemberChange } from '../../../src/core/raft/confchange/member-change.ts';
import { internalCaller } from '../../../src/core/store/commands/caller.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import { founderName } from './checks.ts';
import type { Machine, SimFile } from './machine.ts';
import { must } from './must.ts';
import type { World } from './world.ts';

export class Operator {
  readonly world: World;
  /** The machine that is meant to run each member. */
  readonly machines = new Map<string, Machine>();
  file: SimFile;
  /** Whether faults may destroy the data of a majority. */
  isReckless = false;
  /** Names whose removal or return has an unknown outcome. */
  readonly undecidedNames = new Set<string>();
  /** Functions that end the current faults. */
  readonly #repairs = new Set<() => void>();
  #addresses = 0;

  constructor(world: World, names: readonly string[]) {
    this.world = world;
    this.file = { listed: new Map(names.map((name) => [name, this.newUrl()])), foundUntilMs: 0 };
    for (const name of names) this.machines.set(name, world.add(name, this.file));
  }

  newUrl(): string {
    return `https://host${++this.#addresses}:2380`;
  }

  pick(): Machine {
    return this.world.prng.pick([...this.machines.values()]);
  }

  /** An edit ends the right to found. */
  edit(addresses: readonly (readonly [string, string])[]): void {
    this.file = { listed: new Map([...this.file.listed, ...addresses]), foundUntilMs: 0 };
  }

  mayLose(machine: Machine): boolean {
    return this.isReckless || this.world.checks.hasMajority(machine);
  }

  repairAfter(ms: number, repair: () => void): void {
    this.#repairs.add(repair);
    this.world.timeline.after(ms, () => this.#repairs.delete(repair) && repair());
  }

  repairAll(): void {
    for (const repair of this.#repairs) repair();
    this.#repairs.clear();
  }

  pause(machine: Machine, ms: number): void {
    if (machine.phase === 'down') return;
    machine.host.pause();
    this.world.onChange();
    this.repairAfter(ms, () => {
      machine.host.resume(this.world.prng.pick(['timers', 'messages']));
      this.world.onChange();
    });
  }

  /** Starts a second machine with the name of `machine`, and removes it after `ms`. */
  duplicate(machine: Machine, file: SimFile, ms: number): Machine {
    const second = this.world.add(machine.name, file);
    this.repairAfter(ms, () => this.world.remove(second));
    return second;
  }

  /** `onDone` is called only if the change is acknowledged. */
  request(change: MemberChange, onDone: () => void): void {
    must(must(this.world.leader).node).enqueue({
      type: 'propose',
      command: { type: 'changeMember', ...change },
      caller: internalCaller,
      timeoutMs: 2_000,
      reply: (response) => response.type === 'outcome' && response.outcome.ok && onDone(),
    });
  }
}

export type Fault = (operator: Operator, world: World) => boolean;

const commonFaults = {
  crash: (operator, { prng }) => {
    operator.pick().restart(prng.below(4_000));
    return true;
  },
  'power loss': (operator, { prng }) => {
    for (const machine of operator.machines.values()) machine.restart(prng.below(2_000));
    return true;
  },
  pause: (operator, { prng }) => {
    operator.pause(operator.pick(), prng.below(5_000));
    return true;
  },
  partition: (operator, world) => {
    const others = world.machines.filter(() => world.prng.chance(0.7));
    operator.repairAfter(world.prng.below(6_000), world.cut(operator.pick(), others));
    return true;
  },
  wipe: (operator, { prng }) => {
    const machine = operator.pick();
    if (machine.data !== undefined && !operator.mayLose(machine)) return false;
    machine.restart(prng.below(2_000));
    machine.wipe();
    return true;
  },
  /** The same command on the wrong machine, which is empty or has a copy of the data that peers have rejected. */
  clone: (operator, world) => {
    const original = operator.pick();
    const clone = operator.duplicate(original, original.file, world.prng.between(2_000, 8_000));
    clone.hasAddress = false;
    if (original.data !== undefined && world.prng.chance(0.5)) {
      [clone.data, clone.isUnusable] = [{ plan: original.data.plan, kill: () => {} } as TestMember, true];
    }
    world.checks.hadTwin ||= original.name === founderName;
    clone.start();
    if (world.prng.chance(0.5)) original.restart(world.prng.between(3_000, 5_000));
    return true;
  },
} satisfies Record<string, Fault>;

export const foundingFaults = {
  ...commonFaults,
  /** Two machines have the founder's name and address, as behind a DNS record that is being changed. */
  twin: (operator, world) => {
    if (world.twin !== undefined) return false;
    const founder = must(operator.machines.get(founderName));
    world.twin = operator.duplicate(founder, founder.file, world.prng.between(2_000, 6_000));
    world.checks.hadTwin = true;
    world.twin.start();
    return true;
  },
} satisfies Record<string, Fault>;

export const runningFaults = {
  ...commonFaults,
  damage: (operator, { prng }) => {
    const machine = operator.pick();
    if (machine.data === undefined || !operator.mayLose(machine)) return false;
    machine.restart(prng.below(2_000));
    machine.isUnusable = true;
    return true;
  },
  /** All disks but one that is down, or all. The founder's clock may be far behind. */
  disaster: (operator, { prng }) => {
    if (!operator.isReckless) return false;
    const survivor = prng.chance(0.5) ? operator.pick() : undefined;
    for (const machine of operator.machines.values()) {
      machine.restart(machine === survivor ? 8_000 : prng.below(1_000));
      if (machine !== survivor) machine.wipe();
    }
    if (prng.chance(0.5)) {
      const { host } = must(operator.machines.get(founderName));
      host.jumpWall(-3_600_000);
      operator.repairAfter(8_000, () => host.jumpWall(3_600_000));
    }
    return true;
  },
  /** Only the members that move get the edited file. Two of them may swap their addresses. */
  move: (operator, { prng }) => {
    const all = [...operator.machines.values()];
    const moved = prng.chance(0.3) ? all : [...new Set([operator.pick(), operator.pick()])];
    const urls = moved.map(({ name }) => operator.file.listed.get(name)).reverse();
    const swaps = moved.length === 2 && prng.chance(0.5);
    operator.edit(moved.map(({ name }, index) => [name, swaps ? must(urls[index]) : operator.newUrl()]));
    for (const machine of moved) {
      machine.file = operator.file;
      machine.restart(prng.below(2_000));
    }
    return true;
  },
  /** A second machine claims the name of a member, at an address of its own, while that member is hard to find. */
  rival: (operator, world) => {
    const { prng, leader } = world;
    const member = operator.pick();
    if (leader === undefined || member === leader || !operator.mayLose(member)) return false;
    const listed = new Map([...operator.file.listed, [member.name, operator.newUrl()]]);
    const rival = operator.duplicate(member, { listed, foundUntilMs: 0 }, 7_000);
    if (prng.chance(0.7)) {
      world.rivalUrls.set(member.name, must(listed.get(member.name)));
      operator.repairAfter(7_000, () => world.rivalUrls.delete(member.name));
    }
    rival.start();
    const members = [...operator.machines.values()];
    const hide = (others: readonly Machine[]) => operator.repairAfter(5_000, world.cut(member, others));
    prng.pick([
      () => hide([leader, rival]),
      () => hide(members),
      () => hide([...members, rival]),
      () => operator.pause(member, 5_000),
      () => member.restart(1_500),
    ])();
    return true;
  },
  /** A machine is emptied, and started under a new name for a while. */
  rename: (operator, world) => {
    const machine = operator.pick();
    if (
      !operator.mayLose(machine) ||
      !world.leader?.membership.members.some(({ peerUrls }) => peerUrls.includes(machine.url))
    ) {
      return false;
    }
    machine.restart(1_500);
    machine.wipe();
    const renamed = world.add('z', { listed: new Map([...operator.file.listed, ['z', machine.url]]), foundUntilMs: 0 });
    operator.repairAfter(1_400, () => world.remove(renamed));
    renamed.start();
    return true;
  },
  /** The edited file reaches the other machines one by one, after the new ones have started. */
  grow: (operator, world) => {
    const names = ['d', 'e'].filter((name) => !operator.machines.has(name));
    if (names.length === 0) return false;
    operator.edit(names.map((name) => [name, operator.newUrl()]));
    for (const machine of operator.machines.values()) {
      operator.repairAfter(world.prng.below(3_000), () => {
        machine.file = operator.file;
      });
    }
    for (const name of names) {
      operator.machines.set(name, world.add(name, operator.file));
      must(operator.machines.get(name)).start();
    }
    return true;
  },
  /** The removed machine keeps restarting, with or without its data. */
  remove: (operator, world) => {
    const machine = operator.pick();
    const { name, data } = machine;
    const isListed = world.leader?.membership.members.some(({ id }) => id === data?.id);
    if (!isListed || must(world.leader).membership.members.length < 3 || operator.undecidedNames.has(name)) {
      return false;
    }
    operator.undecidedNames.add(name);
    operator.request({ action: 'remove', member: must(data).id, peerUrls: [] }, () => {
      operator.undecidedNames.delete(name);
      world.checks.removedNames.add(name);
      operator.repairAfter(1_000, () => {
        machine.restart(100);
        if (world.prng.chance(0.5)) machine.wipe();
      });
    });
    return true;
  },
  'add again': (operator, world) => {
    const [name] = world.checks.removedNames;
    if (name === undefined || world.leader === undefined) return false;
    world.checks.removedNames.delete(name);
    operator.undecidedNames.add(name);
    const machine = must(operator.machines.get(name));
    operator.request(
      { action: 'add', name, member: world.prng.uint64() | 1n, peerUrls: [must(machine.file.listed.get(name))] },
      () => machine.start(),
    );
    return true;
  },
} satisfies Record<string, Fault>;

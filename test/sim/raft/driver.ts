/** Drives the Raft simulation with a constant load of proposals and rounds, and with faults until it is healed. */
import type { Prng } from '../../../src/base/prng.ts';
import type { Raft } from '../../../src/core/raft/raft.ts';
import type { RaftSimMember } from './member.ts';
import type { RaftSimulation } from './simulation.ts';

export class Driver {
  readonly #sim: RaftSimulation;
  readonly #load: Prng;
  /** Disables log truncation, so that the search for a point of divergence covers all entries. */
  readonly #keepsWholeLog: boolean;
  #proposals = 0;

  constructor(sim: RaftSimulation, load: Prng) {
    this.#sim = sim;
    this.#load = load;
    this.#keepsWholeLog = load.chance(0.3);
  }

  begin(): void {
    this.#scheduleLoad();
    this.#scheduleFault();
  }

  #scheduleLoad(): void {
    const sim = this.#sim;
    const load = this.#load;
    sim.after(load.between(1, 20), () => {
      const leading = this.#leaders();
      const member = load.pick(leading.length > 0 && load.chance(0.7) ? leading : sim.members);
      const round = load.chance(0.4);
      member.input((raft) => {
        if (round) {
          const ticket = raft.readIndex();
          if (ticket !== undefined) sim.checks.requested(member.id, ticket);
        } else this.#propose(raft);
      });
      if (load.chance(0.2)) {
        member.saveBackend(this.#keepsWholeLog ? Number.MAX_SAFE_INTEGER : sim.diskPrng.pick([0, 3, 20]));
      }
      this.#scheduleLoad();
    });
  }

  #propose(raft: Raft): void {
    const payload = Buffer.from(`p${++this.#proposals}`);
    const proposed = raft.propose('commands', payload);
    if (proposed.type !== 'accepted') return;
    const { index, term } = proposed;
    this.#sim.checks.proposed({ index, term, kind: 'commands', payload }, raft.termAt(index - 1) ?? 0);
  }

  #scheduleFault(): void {
    const sim = this.#sim;
    sim.after(sim.faultPrng.between(20, 400), () => {
      if (sim.healed) return;
      this.#injectFault();
      this.#scheduleFault();
    });
  }

  #injectFault(): void {
    const { faultPrng, members, links, nowMs } = this.#sim;
    const member = faultPrng.pick(members);
    const other = faultPrng.pick(members);
    const isDown = ({ raft }: RaftSimMember): boolean => raft === undefined;
    switch (faultPrng.below(14)) {
      case 0:
        links.cut(member.id, other.id);
        break;
      case 1:
        this.#cutOff(member);
        break;
      case 2:
      case 3:
      case 4:
        links.heal();
        break;
      case 5:
        member.crash();
        break;
      case 6:
        for (const down of members.filter(isDown)) down.start();
        break;
      case 7:
        member.input((raft) => raft.transferLeader(other.id));
        break;
      case 8:
        member.input((raft) => raft.reportUnreachable(other.id));
        break;
      case 9:
        member.stalledUntilMs = nowMs + faultPrng.between(50, 400);
        break;
      case 10:
        member.pausedUntilMs = nowMs + faultPrng.between(20, 400);
        break;
      case 11:
        this.#partitionLeader();
        break;
      case 12:
        if (isDown(member)) this.#loseBackend(member);
        else member.crashBriefly();
        break;
      default:
        if (faultPrng.chance(0.2)) for (const each of members) each.crash();
        else for (const leader of this.#leaders()) leader.crashBriefly();
    }
  }

  /** Partitions a leader with an unreplicated tail, which an append or a snapshot must eventually overwrite. */
  #partitionLeader(): void {
    const sim = this.#sim;
    const { faultPrng, links, members } = sim;
    const leader = this.#leaders()[0];
    if (leader === undefined) return;
    if (faultPrng.chance(0.5)) for (const peer of members) links.cut(leader.id, peer.id);
    else this.#cutOff(leader);
    const tail = faultPrng.between(1, 30);
    leader.input((raft) => {
      for (let i = 0; i < tail; i++) this.#propose(raft);
    });
    const overtaken = faultPrng.chance(0.5);
    sim.after(faultPrng.between(100, 500), () => {
      for (const peer of members) {
        if (peer === leader) continue;
        if (overtaken) peer.saveBackend(this.#keepsWholeLog ? Number.MAX_SAFE_INTEGER : 0);
        // The new leader knows nothing about the old leader's log, and may have to probe back to its start.
        if (faultPrng.chance(0.5)) peer.input((raft) => raft.reportUnreachable(leader.id));
      }
      links.heal();
    });
  }

  #cutOff(member: RaftSimMember): void {
    const { links, members } = this.#sim;
    for (const peer of members) {
      links.cut(member.id, peer.id);
      links.cut(peer.id, member.id);
    }
  }

  /** Deletes the backend only if all other members can restore it, because a member without one cannot lead. */
  #loseBackend(member: RaftSimMember): void {
    const { members } = this.#sim;
    const isIntact = (peer: RaftSimMember): boolean =>
      peer === member || peer.disk.backend !== undefined || (peer.disk.base.index === 0 && peer.disk.lastIndex > 0);
    const { voters } = member.membership.configuration;
    if (voters.length > 2 && members.every(isIntact)) member.disk.backend = undefined;
  }

  #leaders(): RaftSimMember[] {
    return this.#sim.members.filter(({ raft }) => raft?.role === 'leader');
  }
}

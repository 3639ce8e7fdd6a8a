/**
 * A member of the Raft simulation: the real `Raft` on an in-memory disk. The disk can stall, the process can pause,
 * and a crash loses unsynced writes.
 */

import { decodeMembership, type Membership } from '../../../src/core/raft/confchange/membership.ts';
import type { Entry, Index, MemberId, WriteGroup } from '../../../src/core/raft/entry.ts';
import type { SnapshotHeader } from '../../../src/core/raft/message.ts';
import { Raft } from '../../../src/core/raft/raft.ts';
import { type FakeBackend, FakeDisk } from '../../core/raft/support/fake-disk.ts';
import type { ObservedRaftMember } from '../checks/raft/raft-checks.ts';
import { Violation } from '../violation.ts';
import { extendDigest } from './checks.ts';
import type { RaftSimulation } from './simulation.ts';

interface StagedSnapshot {
  readonly header: SnapshotHeader;
  readonly snapshot: FakeBackend;
}

export class RaftSimMember implements ObservedRaftMember {
  readonly id: MemberId;
  readonly disk = new FakeDisk();
  raft: Raft | undefined;
  boot = 0;
  applied: Index = 0;
  /** No disk write completes before this time. */
  stalledUntilMs = 0;
  /** Until this time, inputs are queued and ticks are skipped. */
  pausedUntilMs = 0;
  /** The last applied membership, or the one received before the first start. */
  membership: Membership;
  readonly #sim: RaftSimulation;
  /** The last membership applied in any boot. It is used if neither the backend nor the log has one. */
  #fallbackMembership: Membership;
  #digest = 0;
  #staged: StagedSnapshot | undefined;
  #turnDue = false;

  /** `log` is the initial content of the disk. A joining member has none. */
  constructor(sim: RaftSimulation, id: MemberId, first: Membership, log?: WriteGroup) {
    this.#sim = sim;
    this.id = id;
    this.#fallbackMembership = first;
    this.membership = first;
    if (log !== undefined) this.disk.write(log);
  }

  get durable(): FakeDisk {
    return this.disk;
  }

  /** Whether it has applied all committed entries in order, up to at least `goal`, and has no pending round. */
  hasCaughtUp(goal: Index): boolean {
    const { checks } = this.#sim;
    const { applied } = this;
    return (
      applied >= goal &&
      applied === checks.committed &&
      this.#digest === checks.digestAt(applied) &&
      checks.pending(this.id) === 0
    );
  }

  start(): void {
    const { disk, id } = this;
    const { faultPrng, checks, messages, electionTicks, appendBytesMax } = this.#sim;
    const random = faultPrng.fork(`boot ${id}`);
    this.boot++;
    this.applied = disk.backend?.meta.index ?? 0;
    this.#digest = disk.backend?.digest ?? 0;
    this.membership = disk.backend?.membership ?? this.#fallbackMembership;
    this.#staged = undefined;
    this.#turnDue = false;
    this.raft = new Raft(
      {
        id,
        boot: this.boot,
        electionTicks,
        heartbeatTicks: 1,
        appendBytesMax,
        random: () => random.unit(),
      },
      disk.recover(this.#fallbackMembership.configuration),
    );
    checks.booted(this);
    messages.booted(this);
    this.turn();
  }

  crash(): void {
    const { raft } = this;
    if (raft === undefined) return;
    const sim = this.#sim;
    sim.invalidMessages += raft.status().invalidMessages;
    sim.crashes++;
    this.raft = undefined;
    this.disk.crash();
    for (const peer of sim.members) {
      if (peer !== this && sim.faultPrng.chance(0.7)) {
        peer.later(sim.netPrng.below(20), (core) => core.reportUnreachable(this.id));
      }
    }
  }

  crashBriefly(): void {
    this.crash();
    this.#sim.after(this.#sim.faultPrng.between(1, 100), () => {
      if (this.raft === undefined) this.start();
    });
  }

  /** Starts the tick timer, which keeps running while the member is down. */
  startTicking(): void {
    const sim = this.#sim;
    const { tickMs } = sim;
    sim.after(sim.healed ? tickMs : sim.netPrng.between(tickMs - 3, tickMs + 3), () => {
      if (sim.nowMs >= this.pausedUntilMs) this.input((raft) => raft.tick());
      this.startTicking();
    });
  }

  /** Delivers an input after `delayMs`, unless the member has restarted. */
  later(delayMs: number, action: (raft: Raft) => void): void {
    const { boot } = this;
    this.#sim.after(delayMs, () => {
      if (this.boot === boot) this.input(action);
    });
  }

  /** Delivers an input. A turn usually follows at once, but is sometimes delayed so that inputs are batched. */
  input(action: (raft: Raft) => void): void {
    const sim = this.#sim;
    if (this.raft === undefined) return;
    if (sim.nowMs < this.pausedUntilMs) {
      this.later(this.pausedUntilMs - sim.nowMs, action);
      return;
    }
    action(this.raft);
    sim.checks.after(this, sim.members);
    sim.messages.after(this, sim.nowMs);
    if (sim.netPrng.chance(0.7)) this.turn();
    else if (!this.#turnDue) {
      this.#turnDue = true;
      this.later(sim.netPrng.below(4), () => this.turn());
    }
  }

  turn(): void {
    const { raft, disk, id } = this;
    const { checks, links, members } = this.#sim;
    if (raft === undefined) return;
    this.#turnDue = false;
    const ready = raft.takeReady();
    checks.after(this, members);
    if (ready !== undefined) {
      if (ready.readState !== undefined) {
        checks.roundCompleted(id, ready.readState.upTo, ready.readState.index, raft.term);
      }
      if (ready.roundsLost) checks.roundsLost(id);
      for (const message of ready.messages) links.send(message, this);
      if (ready.write !== undefined) this.#write(ready.write);
      for (const entry of ready.committed) this.#apply(raft, entry);
      for (const to of ready.snapshotsWanted) links.sendSnapshot(this, to);
    }
    if (this.#staged !== undefined && !raft.writeOutstanding && raft.role !== 'leader') {
      this.#install(raft, this.#staged);
    }
    if (disk.pending !== undefined && !raft.writeOutstanding) {
      throw new Violation('R6', 'a disk write is pending that Raft does not expect');
    }
  }

  #apply(raft: Raft, entry: Entry): void {
    if (entry.index !== this.applied + 1) throw new Violation('R5', `applied ${entry.index} after ${this.applied}`);
    this.applied = entry.index;
    this.#digest = extendDigest(this.#digest, entry);
    const { checks, changes } = this.#sim;
    if (entry.kind === 'configuration') {
      this.membership = decodeMembership(entry.payload) as Membership;
      this.#fallbackMembership = this.membership;
      changes?.applied(this.membership);
    }
    checks.checkAppliedDigest(entry, this.#digest);
    if (raft.role === 'leader' && entry.term === raft.term) checks.acknowledgedToClient(entry);
  }

  #write(group: WriteGroup): void {
    const sim = this.#sim;
    sim.checks.written(group.entries, this);
    this.disk.begin(group);
    const delayMs = Math.max(sim.diskPrng.pick([0, 1, 5, 30]), this.stalledUntilMs - sim.nowMs);
    this.later(delayMs, (raft) => {
      this.disk.sync();
      raft.persisted();
    });
  }

  /**
   * Writes the backend once the applied entries are durable, and then truncates the log to a tail, as the node does.
   */
  saveBackend(tailEntries: number): void {
    const { raft, disk, applied } = this;
    if (raft === undefined || applied <= (disk.backend?.meta.index ?? 0) || applied > raft.persistedIndex) return;
    if (raft.status().installing || raft.status().needsSnapshot) return;
    const { membership } = this;
    const { configuration } = membership;
    const meta = { index: applied, term: raft.termAt(applied) as number, configuration };
    disk.backend = { meta, digest: this.#digest, membership };
    if (disk.pending !== undefined) return;
    const upTo = Math.min(applied, raft.indexBeforeTail(tailEntries, 1_000_000));
    raft.compact(upTo);
    disk.dropUpTo(raft.base.index);
  }

  /** Receives a snapshot. */
  stage(header: SnapshotHeader, snapshot: FakeBackend): void {
    this.#staged = { header, snapshot };
    this.turn();
  }

  #install(raft: Raft, { header, snapshot }: StagedSnapshot): void {
    const sim = this.#sim;
    this.#staged = undefined;
    const wasLost = raft.status().needsSnapshot;
    const log = raft.beginInstall(header);
    if (log === undefined) return;
    if (!wasLost && snapshot.meta.index <= this.applied) {
      throw new Violation('R11', 'an install lowers the applied index');
    }
    if ((log.hardState?.commit ?? 0) < raft.commit) throw new Violation('R11', 'an install lowers commit');
    if (sim.checks.digestAt(snapshot.meta.index) !== snapshot.digest) {
      throw new Violation('R11', 'the snapshot has the wrong digest');
    }
    this.later(sim.diskPrng.between(1, 40), (core) => {
      this.disk.install(snapshot, log);
      core.finishInstall();
      sim.installs++;
      this.applied = snapshot.meta.index;
      this.#digest = snapshot.digest;
      this.membership = snapshot.membership as Membership;
      this.#fallbackMembership = this.membership;
      if (core.commit < this.applied) throw new Violation('R11', 'commit is behind the snapshot');
    });
  }
}

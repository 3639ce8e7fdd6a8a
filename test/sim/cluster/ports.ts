/**
 * Implements the node's ports in the simulation: disks with latency, errors and stalls, peer messages, and snapshot
 * streams. Every completion becomes an `Input`. The first disk error ends the process (S4).
 */
import type { Ports } from '../../../src/core/node/ports.ts';
import type { Index, WriteGroup } from '../../../src/core/raft/entry.ts';
import type { SnapshotHeader } from '../../../src/core/raft/message.ts';
import { BackendCorruption } from '../../../src/core/store/records/verifier.ts';
import { verifyRecords } from '../../core/state/support/at-once.ts';
import { Violation } from '../violation.ts';
import type { SimMember } from './member.ts';

/** How long the service manager takes to restart a member after a disk error. */
const respawnMs = 1_000;

export function createPorts(member: SimMember, boot: number): Ports {
  const { sim, disks } = member;
  const alive = (): boolean => member.boot === boot && member.node !== undefined && !member.isCrashing;
  return {
    wake: () => member.wake(boot),
    wakeIn: (delayMs) => member.wakeIn(boot, delayMs),
    wal: {
      write: (group) => {
        if (alive()) writeLog(member, boot, group);
      },
      dropUpTo: (index) => disks.dropLog(index),
    },
    backend: {
      write: (batch) => {
        if (!alive()) return;
        disks.writeBackend(batch, (error) => {
          if (error !== undefined) diskFailed(member);
          else {
            member.enqueue({ type: 'backendWritten', appliedIndex: batch.appliedIndex });
            if (member.snapshotsInFlight === 0) member.expectedTruncation = batch.appliedIndex;
          }
        });
        const latencyMs = 1 + member.prng.unit() * 20;
        if (member.hitFailpoint('crashInImage')) return;
        syncAt(member, boot, latencyMs, () => {
          if (member.hitFailpoint('imageError')) return;
          disks.backendSynced();
          member.hitFailpoint('imageLostSuffix');
        });
      },
    },
    peers: {
      send: (to, message) => {
        if (!alive()) return;
        sim.observer.sent(message, member);
        sim.send(member, sim.members[Number(to) - 1] as SimMember, message);
      },
    },
    snapshots: {
      send: (to, term) => {
        if (alive()) sendSnapshot(member, boot, sim.members[Number(to) - 1] as SimMember, term);
      },
      install: (header, log) => {
        if (alive()) install(member, boot, header, log);
      },
      discard: () => disks.discard(),
    },
    report: (diagnostic) => {
      if (!alive()) return;
      sim.trace?.(member.index, `finds: ${diagnostic.type}`);
      sim.observer.diagnosticReported(diagnostic, member);
      if (diagnostic.type === 'localMismatch' || (diagnostic.type === 'memoryCorrupt' && diagnostic.stateDiscarded)) {
        member.backendLost = true;
      }
    },
  };
}

function writeLog(member: SimMember, boot: number, group: WriteGroup): void {
  const { disks, sim } = member;
  const { diskMsMin, diskMsMax, diskSlowChance, diskSlowMsMax } = sim.plan.noise;
  sim.observer.written(group, member);
  const { segment } = disks.wal;
  disks.writeLog(group, (error) => {
    if (error !== undefined) {
      diskFailed(member);
    } else if (!member.hitFailpoint('crashAfterSync')) {
      member.later(boot, member.prng.unit() * 0.1, () => member.enqueue({ type: 'persisted' }));
    }
  });
  let latencyMs = diskMsMin + (diskMsMax - diskMsMin) * member.prng.unit();
  if (diskSlowChance > 0 && member.prng.chance(diskSlowChance)) latencyMs += diskSlowMsMax * member.prng.unit();
  if (member.diskSlowMs > 0) latencyMs += member.diskSlowMinMs + member.diskSlowMs * member.prng.unit();
  latencyMs += sim.plan.noise.memberDelays?.[Number(member.id) - 1]?.diskMs ?? 0;
  // These failpoints trigger halfway through the write.
  const rollsOver = disks.wal.segment > segment;
  member.later(boot, latencyMs * 0.5, () => {
    if (!member.hitFailpoint('crashInWrite') && rollsOver) member.hitFailpoint('crashAtRollover');
  });
  syncAt(member, boot, latencyMs, () => {
    if (member.hitFailpoint('diskError')) return;
    disks.logSynced(group);
    sim.observer.synced(group, member);
  });
}

/** Runs `synced` after `latencyMs`, or after a disk stall ends. I/O continues while the process is paused. */
function syncAt(member: SimMember, boot: number, latencyMs: number, synced: () => void): void {
  member.later(boot, latencyMs, () => {
    const stallMs = member.diskStalledUntilMs - member.nowMs;
    // Poll, because healing can end a stall early.
    if (stallMs > 0) syncAt(member, boot, Math.min(stallMs + 0.1, 100), synced);
    else synced();
  });
}

/** The process exits at once and is started again. */
function diskFailed(member: SimMember): void {
  member.restart(respawnMs);
}

function sendSnapshot(member: SimMember, boot: number, to: SimMember, term: number): void {
  const { sim, disks, prng } = member;
  const { network, timeline } = sim;
  const isReachable = to.up && !network.isCut(member.index, to.index) && !network.isCut(to.index, member.index);
  // The backend is read only if the connection can be made.
  const snapshot = isReachable ? disks.readSnapshot() : undefined;
  // A server verifies every snapshot that it sends. Here, only one written from corrupt memory can fail verification.
  const damaged =
    snapshot !== undefined && member.isMemoryCorrupt && verifyRecords(snapshot.records) instanceof BackendCorruption;
  const stream = { cut: snapshot === undefined || damaged, from: member.index, to: to.index };
  sim.streams.add(stream);
  member.snapshotsInFlight++;
  member.expectedTruncation = undefined;
  const receiverBoot = to.boot;
  const outbound = network.link(member.index, to.index);
  const inbound = network.link(to.index, member.index);
  const lossRate = network.quality?.loss ?? network.noiseLoss;
  const durationMs = 5 + prng.unit() * 50 + (snapshot?.records.length ?? 0) * 0.01;
  const isResponseLost = prng.chance(lossRate / 4);
  const broken = prng.chance(lossRate / 4);
  timeline.after(durationMs, () => {
    sim.streams.delete(stream);
    const isComplete =
      !stream.cut && !broken && outbound.cuts === 0 && inbound.cuts === 0 && to.node !== undefined && !to.paused;
    let ok = false;
    if (
      isComplete &&
      snapshot !== undefined &&
      to.boot === receiverBoot &&
      sim.handshake(outbound, boot) &&
      to.disks.mayStage
    ) {
      ok = true;
      to.disks.stage(snapshot.records);
      const header: SnapshotHeader = { from: member.id, to: to.id, term, meta: snapshot.meta };
      to.enqueue({ type: 'snapshotStaged', header, records: snapshot.records });
      sim.trace?.(to.index, `has a snapshot of ${member.name} at ${snapshot.meta.index}`);
    }
    if (snapshot !== undefined && member.boot === boot) checkLogRetained(member, term, snapshot.meta.index);
    member.later(boot, 0, () => {
      member.snapshotsInFlight--;
      member.enqueue({
        type: 'snapshotSent',
        to: to.id,
        index: snapshot?.meta.index ?? 0,
        ok: ok && !isResponseLost,
        damaged,
      });
    });
  });
}

/**
 * V4: a leader retains the log after a snapshot in flight. Otherwise the receiver would need another snapshot
 * immediately.
 */
function checkLogRetained({ node, name }: SimMember, term: number, index: Index): void {
  const raft = node?.raft;
  if (raft?.role === 'leader' && raft.term === term && raft.base.index > index) {
    throw new Violation(
      'V4',
      `${name} dropped its log up to ${raft.base.index} while it sent its snapshot at ${index}`,
    );
  }
}

/**
 * V6, checked after each turn: once no snapshot is in flight and no receiver is catching up, only the configured log
 * tail remains.
 */
export function checkLogTruncated(member: SimMember): void {
  const { node, name, expectedTruncation, sim } = member;
  if (expectedTruncation === undefined || node === undefined || member.backendLost) return;
  const { backendIndex, retainsLog, raft } = node.status();
  if (backendIndex < expectedTruncation) return;
  member.expectedTruncation = undefined;
  if (!retainsLog && raft.base.index < expectedTruncation - sim.plan.noise.logTailEntriesMax) {
    throw new Violation(
      'V6',
      `${name} keeps its log from ${raft.base.index} on, although its backend is at ${expectedTruncation}`,
    );
  }
}

function install(member: SimMember, boot: number, header: SnapshotHeader, log: WriteGroup): void {
  const { disks, sim, prng } = member;
  const crashesLate = prng.chance(0.5);
  member.later(boot, 1 + prng.unit() * 20, () => {
    if (!crashesLate && member.hitFailpoint('crashInInstall')) return;
    disks.install(header, log);
    member.installs++;
    // The log now follows a new backend, and is truncated at its next write.
    member.expectedTruncation = undefined;
    member.backendLost = false;
    if (member.isMemoryCorrupt) member.mayBeCorrupt = false;
    sim.trace?.(member.index, `installed the snapshot at ${header.meta.index}`);
    if (crashesLate && member.hitFailpoint('crashInInstall')) return;
    member.later(boot, prng.unit() * 20, () => {
      member.enqueue({ type: 'snapshotInstalled' });
      disks.onInstallReported();
    });
  });
}

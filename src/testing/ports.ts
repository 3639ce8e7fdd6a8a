/**
 * In-memory implementations of `Ports`, through which a node does all its I/O. Disk writes have a small latency. They complete even while a
 * test has paused the member (`TestCluster.pause`), as a kernel completes the writes of a stopped process. Each result is queued as an
 * `Input` of the node, unless the member was killed or restarted since the request.
 */
import type { Prng } from '../base/prng.ts';
import type { Input } from '../node/input.ts';
import type { PeerMessage } from '../node/peer-message.ts';
import type { Ports } from '../node/ports.ts';
import type { MemberId } from '../storage/format/entry.ts';
import type { Disks } from './disks.ts';
import type { Host } from './host.ts';

/** The part of `TestMember` (testing/member.ts) that its ports use. */
export interface PortsOwner {
  readonly host: Host;
  readonly disks: Disks;
  readonly prng: Prng;
  readonly up: boolean;
  /** How often the member has started. It identifies the current run of its process. */
  readonly boot: number;
  /** Runs one iteration of the Raft loop, unless the member has restarted since `boot`. */
  turn(boot: number): void;
  enqueue(boot: number, input: Input): void;
}

/** Connections to the other members. */
export interface PeerSender {
  send(to: MemberId, message: PeerMessage): void;
  sendSnapshot(to: MemberId, term: number): void;
}

/** Bounds of the random delays, in virtual time: before an iteration of the Raft loop, for a WAL fsync, and for a backend write. */
const turnMsMax = 0.05;
const syncMsMin = 0.2;
const syncMsMax = 0.8;
const backendWriteMsMax = 5;

/** Creates the ports for the member's current boot. */
export function createMemberPorts(member: PortsOwner, sender: PeerSender): Ports {
  const { boot, disks, prng } = member;
  const { timeline } = member.host;
  const later = (msMin: number, msMax: number, callback: () => void): void => {
    timeline.after(msMin + (msMax - msMin) * prng.unit(), () => {
      if (member.up && member.boot === boot) callback();
    });
  };
  let timerSet = false;
  return {
    wake: () => later(0, turnMsMax, () => member.turn(boot)),
    wakeIn: (delayMs) => {
      if (timerSet) return;
      timerSet = true;
      later(delayMs, delayMs + turnMsMax, () => {
        timerSet = false;
        member.turn(boot);
      });
    },
    wal: {
      write: (group) => {
        disks.wal.write(group, () => member.enqueue(boot, { type: 'persisted' }));
        later(syncMsMin, syncMsMax, () => disks.wal.completeSync());
      },
      dropUpTo: (index) => disks.dropLogUpTo(index),
    },
    backend: {
      write: (batch) => {
        const { appliedIndex } = batch;
        disks.backend.write(batch, () => member.enqueue(boot, { type: 'backendWritten', appliedIndex }));
        later(1, backendWriteMsMax, () => disks.backend.completeWrite());
      },
    },
    peers: { send: (to, message) => sender.send(to, message), reportsHealth: () => true },
    snapshots: {
      send: (to, term) => sender.sendSnapshot(to, term),
      install: (header, log) =>
        later(1, backendWriteMsMax, () => {
          disks.install(header, log);
          member.enqueue(boot, { type: 'snapshotInstalled' });
        }),
      discard: () => disks.discard(),
    },
    // Diagnostics, such as corruption or a slow leader, are meant for an operator. A test cluster drops them.
    report: () => {},
  };
}

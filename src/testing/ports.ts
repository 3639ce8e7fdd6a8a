/**
 * In-memory implementations of the node's ports. Disk writes have a small latency and complete even while the process is paused. Each
 * result becomes an `Input` for the boot that requested it.
 */
import type { Prng } from '../base/prng.ts';
import type { Input } from '../node/input.ts';
import type { PeerMessage } from '../node/peer-message.ts';
import type { Ports } from '../node/ports.ts';
import type { MemberId } from '../storage/format/entry.ts';
import type { Disks } from './disks.ts';
import type { Host } from './host.ts';

/** The member, as its ports use it. */
export interface PortsOwner {
  readonly host: Host;
  readonly disks: Disks;
  readonly prng: Prng;
  readonly up: boolean;
  /** Number of starts. */
  readonly boot: number;
  turn(boot: number): void;
  enqueue(boot: number, input: Input): void;
}

/** Connections to the other members. */
export interface PeerSender {
  send(to: MemberId, message: PeerMessage): void;
  sendSnapshot(to: MemberId, term: number): void;
}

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
    // Not used: members do not compare states here.
    report: () => {},
  };
}

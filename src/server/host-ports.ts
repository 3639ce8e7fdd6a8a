/**
 * The node's ports on a real machine: files, LevelDB, sockets. Results come back as an `Input`. The first disk error ends the process
 * before anything more is acknowledged (S4). Owns no rule.
 */
import { snapshotRetryMs } from '../base/limits.ts';
import type { DiskRepair } from '../disk/disk-repair.ts';
import type { MemberDisks } from '../disk/member-disks.ts';
import { readAhead } from '../disk/read-ahead.ts';
import { ImageUnreadable } from '../disk/snapshot-read.ts';
import { SnapshotRefused } from '../disk/snapshot-stage.ts';
import type { Input } from '../node/input.ts';
import type { Ports } from '../node/ports.ts';
import type { Log } from '../ops/log.ts';
import { holdsMore } from '../ops/memory.ts';
import type { Metrics } from '../ops/metrics.ts';
import type { Peers } from '../peer/peers.ts';
import type { SnapshotReceiver } from '../peer/snapshot-stream.ts';
import { versionQuotaBytes } from '../state/growth.ts';
import type { MemberId } from '../store/entry.ts';
import { dataFormatOfEntries } from '../store/membership.ts';
import type { DiskDone } from '../store/wal.ts';
import { tellFinding } from './findings.ts';

export interface HostPortsParts {
  readonly self: MemberId;
  readonly disks: MemberDisks;
  readonly repair: Pick<DiskRepair, 'openSnapshot'>;
  readonly peers: Peers;
  readonly metrics: Metrics;
  readonly log: Log;
  readonly loop: Required<Pick<Ports, 'wake' | 'wakeIn' | 'turnIsLong'>>;
  enqueue(input: Input): void;
  /** Called when the image has grown, to measure free disk space. */
  measureSpace(): void;
  /** Called when a disk fails: no further ack, exit. */
  fatal(error: Error): void;
}

export function hostPorts(parts: HostPortsParts): Ports {
  const { disks, peers, metrics, enqueue, fatal } = parts;
  return {
    wake: () => parts.loop.wake(),
    wakeIn: (delayMs) => parts.loop.wakeIn(delayMs),
    turnIsLong: () => parts.loop.turnIsLong(),
    wal: {
      write: (group) => {
        const startMs = performance.now();
        let bytes = 0;
        for (const { payload } of group.entries) bytes += payload.length;
        const written: DiskDone = (error) => {
          if (error !== undefined) return fatal(error);
          metrics.disk.logWritten((performance.now() - startMs) / 1_000, bytes);
          enqueue({ type: 'persisted' });
        };
        disks.writeLog(group, written, dataFormatOfEntries(group.entries));
      },
      dropUpTo: (index) => disks.dropLogUpTo(index),
    },
    image: {
      write: (batch) => {
        const startMs = performance.now();
        disks.writeImage(batch, (error) => {
          if (error !== undefined) return fatal(error);
          metrics.disk.imageWritten((performance.now() - startMs) / 1_000);
          enqueue({ type: 'imageWritten', appliedIndex: batch.appliedIndex });
          parts.measureSpace();
        });
      },
    },
    peers,
    snapshots: {
      send: (to, term) => void sendSnapshot(parts, to, term),
      install: (head, log) => {
        disks.install(head, log).then(() => enqueue({ type: 'snapshotInstalled' }), fatal);
      },
      discard: (why) => {
        if (why !== undefined) parts.log.warn('a snapshot that arrived whole does not load; check the disk', { why });
        disks.stage.discard().catch(fatal);
      },
    },
    found: (finding) => tellFinding(parts.log, finding),
  };
}

/** Never rejects: reports a failed stream after a delay, and the node retries if the snapshot is still needed. */
async function sendSnapshot(parts: HostPortsParts, to: MemberId, term: number): Promise<void> {
  const { log, enqueue } = parts;
  try {
    const { index, ok, damage } = await streamSnapshot(parts, to, term);
    if (!ok) await retryDelay();
    enqueue({ type: 'snapshotSent', to, index, ok, damaged: damage !== undefined });
  } catch (error) {
    log.warn('no snapshot can be sent', { to, error });
    await retryDelay();
    enqueue({ type: 'snapshotSent', to, index: 0, ok: false, damaged: error instanceof ImageUnreadable });
  }
}

function retryDelay(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, snapshotRetryMs).unref());
}

async function streamSnapshot({ self, repair, peers, log }: HostPortsParts, to: MemberId, term: number) {
  const source = await repair.openSnapshot();
  try {
    const { index } = source.meta;
    log.info('sending a snapshot', { to, index });
    const { ok, why, bytes } = await peers.sendSnapshot({ from: self, to, term, meta: source.meta }, source.chunks);
    log.info(ok ? 'sent a snapshot' : 'a snapshot did not arrive', { to, index, bytes, ...(ok ? {} : { why }) });
    return { index, ok, damage: source.damage };
  } finally {
    await source.close();
  }
}

/** Receives snapshots from a leader: stages and verifies them, then offers them to the node. */
export function snapshotReceiver(
  disks: () => MemberDisks | undefined,
  log: Log,
  enqueue: (input: Input) => void,
): SnapshotReceiver {
  const stage = (): MemberDisks['stage'] => {
    const open = disks();
    if (open === undefined) throw new SnapshotRefused('this member is not started yet');
    return open.stage;
  };
  return {
    begin: async (head, dataFormat) => {
      await stage().begin(head, dataFormat);
      log.info('receiving a snapshot', { from: head.from, index: head.meta.index });
    },
    chunk: (records) => stage().chunk(records),
    end: async () => {
      const { head, recordCount, sizeBytes, chunks } = await stage().end();
      const crowded = !holdsMore(sizeBytes + recordCount * versionQuotaBytes);
      const records = readAhead(chunks, {
        more: () => enqueue({ type: 'snapshotRead' }),
        failed: (error) => log.warn('a snapshot cannot be read back from the disk', { why: String(error) }),
      });
      enqueue({ type: 'snapshotStaged', head, records, crowded });
    },
    settled: () => stage().settled(),
    abort: () => stage().abort(),
  };
}

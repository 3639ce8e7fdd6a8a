/**
 * The production implementation of `Ports`, with real files, LevelDB and sockets. Results return to the node as
 * an `Input`. The first disk error exits the process before anything more is acknowledged.
 * Invariants: S4 (failed syncs are never acknowledged).
 */
import { snapshotRetryMs, snapshotRetryMsMax } from '../base/limits.ts';
import type { Input } from '../core/node/input.ts';
import type { Ports } from '../core/node/ports.ts';
import { dataFormatOfEntries } from '../core/raft/confchange/membership.ts';
import type { MemberId } from '../core/raft/entry.ts';
import type { WriteCallback } from '../core/raft/wal.ts';
import { versionQuotaBytes } from '../core/store/quota.ts';
import type { DiskRepair } from '../storage/repair.ts';
import { readAhead } from '../storage/snapshot/read-ahead.ts';
import { BackendUnreadableError } from '../storage/snapshot/source.ts';
import { SnapshotRejectedError } from '../storage/snapshot/stage.ts';
import type { MemberStorage } from '../storage/storage.ts';
import type { Peers } from '../transport/peer/peers.ts';
import type { SnapshotReceiver } from '../transport/peer/snapshot-stream.ts';
import type { Logger } from './log/logger.ts';
import type { Metrics } from './metrics/metrics.ts';
import { logDiagnostic } from './monitoring/diagnostics.ts';
import { fitsInMemory } from './process/memory.ts';

export interface HostPortsOptions {
  readonly self: MemberId;
  readonly storage: MemberStorage;
  readonly repair: Pick<DiskRepair, 'openSnapshot'>;
  readonly peers: Peers;
  readonly metrics: Metrics;
  readonly log: Logger;
  readonly loop: Required<Pick<Ports, 'wake' | 'wakeIn' | 'turnIsLong'>>;
  enqueue(input: Input): void;
  /** Called after each backend write, to measure free disk space. */
  measureSpace(): void;
  /** Durably records that this member's history has diverged. */
  recordDivergence(reason: string): void;
  /** Called when a disk fails. Must exit without acknowledging anything more. */
  fatal(error: Error): void;
}

export function createHostPorts(options: HostPortsOptions): Ports {
  const { storage, peers, metrics, loop, enqueue, fatal } = options;
  const failures: SnapshotFailures = new Map();
  return {
    wake: () => loop.wake(),
    wakeIn: (delayMs) => loop.wakeIn(delayMs),
    turnIsLong: () => loop.turnIsLong(),
    wal: {
      write: (group) => {
        const startMs = performance.now();
        let bytes = 0;
        for (const { payload } of group.entries) bytes += payload.length;
        const onWritten: WriteCallback = (error) => {
          if (error !== undefined) return fatal(error);
          metrics.disk.walWritten((performance.now() - startMs) / 1_000, bytes);
          enqueue({ type: 'persisted' });
        };
        storage.writeLog(group, onWritten, dataFormatOfEntries(group.entries));
      },
      dropUpTo: (index) => storage.dropLogUpTo(index),
    },
    backend: {
      write: (batch) => {
        const startMs = performance.now();
        storage.writeBackend(batch, (error) => {
          if (error !== undefined) return fatal(error);
          metrics.disk.backendWritten((performance.now() - startMs) / 1_000);
          enqueue({ type: 'backendWritten', appliedIndex: batch.appliedIndex });
          options.measureSpace();
        });
      },
    },
    peers,
    snapshots: {
      send: (to, term) => void sendSnapshot(options, failures, to, term),
      install: (header, log) => {
        storage.install(header, log).then(() => {
          options.log.info('installed a snapshot', { from: header.from, index: header.meta.index });
          enqueue({ type: 'snapshotInstalled' });
        }, fatal);
      },
      discard: (why) => {
        if (why !== undefined) options.log.warn('failed to load a received snapshot; check the disk', { why });
        storage.stage.discard().catch(fatal);
      },
    },
    report: (diagnostic) => {
      if (diagnostic.type === 'historyDiverged') options.recordDivergence(diagnostic.reason);
      logDiagnostic(options.log, diagnostic);
    },
  };
}

/**
 * For each member whose last transfer failed: no transfer is attempted for `delayMs`, that is, until `endMs`.
 * `reconnects` is the count of the link's reconnects at the failure.
 */
type SnapshotFailures = Map<
  MemberId,
  { readonly delayMs: number; readonly endMs: number; readonly reconnects: number | undefined }
>;

/**
 * Sends a snapshot, and reports the result to the node. Never rejects.
 *
 * The node asks again as soon as it learns of a failure, so the report is delayed. The node cannot trim its log while
 * it waits, so that delay must stay short. Repeated failures back off in another way: until `endMs`, a request fails
 * without an attempt. If the member has reconnected since, the cause may be gone, and the backoff starts over.
 */
async function sendSnapshot(
  options: HostPortsOptions,
  failures: SnapshotFailures,
  to: MemberId,
  term: number,
): Promise<void> {
  const reconnects = options.peers.counters().find(({ member }) => member === to)?.outgoing.reconnects;
  const last = failures.get(to)?.reconnects === reconnects ? failures.get(to) : undefined;
  let result = { index: 0, ok: false, damaged: false };
  if (last === undefined || performance.now() >= last.endMs) {
    result = await streamSnapshot(options, to, term).catch((error: unknown) => {
      options.log.warn('failed to send a snapshot', { to, error });
      return { index: 0, ok: false, damaged: error instanceof BackendUnreadableError };
    });
    const delayMs = last === undefined ? snapshotRetryMs : Math.min(snapshotRetryMsMax, 2 * last.delayMs);
    if (result.ok) failures.delete(to);
    else failures.set(to, { delayMs, endMs: performance.now() + delayMs, reconnects });
  }
  if (!result.ok) await new Promise((resolve) => setTimeout(resolve, snapshotRetryMs).unref());
  options.enqueue({ type: 'snapshotSent', to, ...result });
}

async function streamSnapshot({ self, repair, peers, log }: HostPortsOptions, to: MemberId, term: number) {
  const source = await repair.openSnapshot();
  try {
    const { index } = source.meta;
    log.info('sending a snapshot', { to, index });
    const { ok, reason, bytes } = await peers.sendSnapshot({ from: self, to, term, meta: source.meta }, source.chunks);
    log.info(ok ? 'sent a snapshot' : 'snapshot transfer failed', { to, index, bytes, ...(ok ? {} : { why: reason }) });
    return { index, ok, damaged: source.damage !== undefined };
  } finally {
    await source.close();
  }
}

/** Receives snapshots from a leader: stages and verifies them, then offers them to the node. */
export function createSnapshotReceiver(
  getStorage: () => MemberStorage | undefined,
  log: Logger,
  enqueue: (input: Input) => void,
  hasDiverged: () => boolean = () => false,
  onData: () => void = () => undefined,
): SnapshotReceiver {
  const stage = (): MemberStorage['stage'] => {
    const storage = getStorage();
    if (storage === undefined) throw new SnapshotRejectedError('this member is not started yet');
    return storage.stage;
  };
  return {
    begin: async (header) => {
      if (hasDiverged()) throw new SnapshotRejectedError('the history of the receiver has diverged; see its log');
      await stage().begin(header);
      log.info('receiving a snapshot', { from: header.from, index: header.meta.index });
      onData();
    },
    chunk: (records) => {
      onData();
      return stage().chunk(records);
    },
    end: async () => {
      const { header, recordCount, sizeBytes, chunks } = await stage().end();
      // `versionQuotaBytes` approximates the memory that a record needs beyond its own bytes.
      const lacksMemory = !fitsInMemory(sizeBytes + recordCount * versionQuotaBytes);
      const records = readAhead(chunks, {
        onReadable: () => enqueue({ type: 'snapshotRead' }),
        onError: (error) => log.warn('failed to read a received snapshot from disk', { why: String(error) }),
      });
      enqueue({ type: 'snapshotStaged', header, records, lacksMemory });
    },
    settled: () => stage().settled(),
    abort: () => stage().abort(),
  };
}

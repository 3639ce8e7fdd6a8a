/**
 * Defragments the backend and creates snapshot files. Both first flush the applied state to the backend, without
 * blocking the node. If the backend is damaged, the snapshot comes from memory and the backend is repaired instead of
 * defragmented. A snapshot includes every write acknowledged before the request, even while the WAL is still being
 * replayed after a restart. A member that cannot confirm that within an election timeout saves the state that it has.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Node } from '../../core/node/node.ts';
import type { BarrierResponse } from '../../core/node/requests/response.ts';
import { type Index, NO_MEMBER } from '../../core/raft/entry.ts';
import type { BootResources } from '../../storage/boot.ts';
import type { RpcError } from '../../transport/rpc/status.ts';
import type { MemberSnapshot } from '../api/member.ts';
import { rpcError, UnavailableError } from '../api/wire/errors.ts';
import type { Logger } from '../log/logger.ts';
import type { DiskMetrics } from '../metrics/disk.ts';
import type { DiskIntegrity } from './disk-integrity.ts';

const pollIntervalMs = 20;

interface MaintenanceDeps extends Pick<BootResources, 'storage' | 'repair'> {
  readonly integrity: DiskIntegrity;
  readonly metrics: DiskMetrics;
  readonly log: Logger;
}

export class BackendMaintenance {
  readonly #node: Node;
  readonly #deps: MaintenanceDeps;
  /** The last and commit index at startup. Only a leader knows whether the entries between them are committed. */
  readonly #lastAtStart: Index;
  readonly #committedAtStart: Index;
  #caughtUp = false;
  #defragmentation: Promise<void> | undefined;

  /** Call before `node` starts running, while its Raft indexes are still those loaded from disk. */
  constructor(node: Node, deps: MaintenanceDeps) {
    this.#node = node;
    this.#deps = deps;
    this.#lastAtStart = node.raft.lastIndex;
    this.#committedAtStart = node.raft.commit;
  }

  /** Concurrent callers share one run. `timeoutMs` limits only the flush that precedes it. */
  async defragment(timeoutMs: number): Promise<void> {
    await this.#flush(timeoutMs);
    this.#defragmentation ??= this.#runDefragmentation();
    await this.#defragmentation;
  }

  async snapshot(timeoutMs: number): Promise<MemberSnapshot> {
    const deadlineMs = performance.now() + timeoutMs;
    await this.#waitForReplay(deadlineMs);
    if (this.#node.raft.leader !== NO_MEMBER) {
      await this.#barrier(Math.min(this.#node.electionTimeoutMs, (deadlineMs - performance.now()) / 2));
    }
    await this.#flush(deadlineMs - performance.now());
    try {
      const { totalBytes, chunks, close } = await this.#deps.repair.openSnapshotFile();
      return { totalBytes, pieces: this.#translateErrors(chunks()), close };
    } catch (error) {
      throw this.#unreadableError(error);
    }
  }

  /**
   * Waits until the entries found at startup are applied. If there is no leader for half of the remaining time, the
   * entries known to be committed suffice, because backups matter most when the quorum is lost.
   */
  async #waitForReplay(deadlineMs: number): Promise<void> {
    while (this.#node.machine.appliedIndex < this.#committedAtStart) {
      if (performance.now() >= deadlineMs) throw rpcError('catchingUp');
      await sleep(pollIntervalMs);
    }
    this.#caughtUp ||= this.#node.machine.appliedIndex >= this.#lastAtStart || this.#node.raft.isHalted;
    const leaderDeadlineMs = performance.now() + (deadlineMs - performance.now()) / 2;
    while (!this.#caughtUp && performance.now() < leaderDeadlineMs) {
      const response = await this.#barrier(leaderDeadlineMs - performance.now());
      this.#caughtUp = response.type === 'reached';
      if (response.type === 'reached' || response.reason === 'noLeader' || response.reason === 'timedOut') continue;
      throw new UnavailableError(response.reason);
    }
  }

  #barrier(timeoutMs: number): Promise<BarrierResponse> {
    return new Promise((reply) => this.#node.enqueue({ type: 'barrier', timeoutMs, reply }));
  }

  async #runDefragmentation(): Promise<void> {
    const startMs = performance.now();
    try {
      const freedAll = await this.#deps.metrics.defragmenting(this.#compactOrRepair());
      const fields = { tookMs: Math.round(performance.now() - startMs) };
      const reason = 'the disk lacks space; free some space, let backups end, and try again';
      if (freedAll) this.#deps.log.info('defragmented the backend', fields);
      else this.#deps.log.warn(`defragmented only part of the backend: ${reason}`, fields);
    } catch (error) {
      throw this.#unreadableError(error);
    } finally {
      this.#defragmentation = undefined;
    }
  }

  /** Returns whether all unused space was freed. */
  async #compactOrRepair(): Promise<boolean> {
    const { storage, integrity } = this.#deps;
    // A scrub keeps obsolete files from being deleted until it ends, so speed it up.
    void integrity.scrubber.finishPass();
    const { current } = storage;
    try {
      const freedAll = current.damage === undefined && (await storage.compactBackend());
      if (current.damage === undefined) return freedAll;
    } catch (error) {
      if (current.damage === undefined) throw error;
    }
    await integrity.selfRepair.attempt();
    // A successful repair replaces `storage.current`.
    if (storage.current === current) throw new Error(integrity.selfRepair.status);
    return true;
  }

  async *#translateErrors(chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
    try {
      yield* chunks;
    } catch (error) {
      this.#deps.integrity.scrubber.request();
      throw this.#unreadableError(error);
    }
  }

  #unreadableError(error: unknown): RpcError {
    this.#deps.log.warn('failed to read or defragment the backend for a client', { error });
    return rpcError('backendUnreadable');
  }

  /** Waits until the backend has all applied state, or is known to be damaged, since a repair suspends its writes. */
  async #flush(timeoutMs: number): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs;
    const flushed = new Promise<true>((resolve) =>
      this.#node.enqueue({ type: 'flushBackend', reply: () => resolve(true) }),
    );
    while (this.#deps.storage.current.damage === undefined) {
      if (await Promise.race([flushed, sleep(pollIntervalMs, false)])) return;
      if (performance.now() >= deadlineMs) throw new UnavailableError('timedOut');
    }
  }
}

/**
 * Maintenance of this member's image: defragmenting it, and a snapshot file of it. Both first write all applied state to the image, without
 * blocking turns. If the image is damaged, the snapshot comes from memory, and the repair takes the place of defragmenting. A
 * snapshot includes all that was acknowledged before the request, even right after a start, while the log is still being applied.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { BootedRest } from '../disk/boot.ts';
import type { BarrierAnswer } from '../node/answer.ts';
import type { Node } from '../node/node.ts';
import type { Log } from '../ops/log.ts';
import type { MemberSnapshot } from '../services/member.ts';
import type { Index } from '../store/entry.ts';
import { type RpcError, rpcError, UnavailableError } from '../wire/errors.ts';
import type { Scrubber } from './scrubber.ts';
import type { SelfRepair } from './self-repair.ts';

/** Interval between checks of the applied index. */
const lookEveryMs = 20;

interface Storage extends Pick<BootedRest, 'disks' | 'repair'> {
  readonly integrity: { readonly repair: SelfRepair; readonly scrubber: Scrubber };
}

export class Upkeep {
  readonly #node: Node;
  readonly #storage: Storage;
  readonly #log: Log;
  readonly #timed: (work: Promise<boolean>) => Promise<boolean>;
  /** Last and commit index of the log at the start. Only a leader knows which entries beyond the commit index count. */
  readonly #lastAtStart: Index;
  readonly #committedAtStart: Index;
  #caughtUp = false;
  #tidying: Promise<void> | undefined;

  /** Call before the first turn of `node`. `timed` measures the defragmenting. */
  constructor(node: Node, storage: Storage, log: Log, timed: (work: Promise<boolean>) => Promise<boolean>) {
    this.#node = node;
    this.#storage = storage;
    this.#log = log;
    this.#timed = timed;
    this.#lastAtStart = node.raft.lastIndex;
    this.#committedAtStart = node.raft.commit;
  }

  /** Concurrent callers share one run. `timeoutMs` limits the write of the applied state. */
  async defragment(timeoutMs: number): Promise<void> {
    await this.#flushed(timeoutMs);
    this.#tidying ??= this.#tidied();
    await this.#tidying;
  }

  async snapshot(timeoutMs: number): Promise<MemberSnapshot> {
    const endMs = performance.now() + timeoutMs;
    await this.#applied(endMs);
    await this.#flushed(endMs - performance.now());
    try {
      const { totalBytes, pieces, close } = await this.#storage.repair.openSnapshotFile();
      return { totalBytes, pieces: this.#guarded(pieces()), close };
    } catch (error) {
      throw this.#unreadable(error);
    }
  }

  /**
   * Returns once the log of the last start is applied. Without a leader for half of the remaining time, the entries known as committed
   * suffice: backups matter most when the quorum is lost.
   */
  async #applied(endMs: number): Promise<void> {
    while (this.#node.machine.appliedIndex < this.#committedAtStart) {
      if (performance.now() >= endMs) throw rpcError('catchingUp');
      await new Promise((resolve) => setTimeout(resolve, lookEveryMs));
    }
    this.#caughtUp ||= this.#node.machine.appliedIndex >= this.#lastAtStart;
    const settleMs = performance.now() + (endMs - performance.now()) / 2;
    while (!this.#caughtUp && performance.now() < settleMs) {
      const answer = await new Promise<BarrierAnswer>((reply) => {
        this.#node.enqueue({ type: 'barrier', timeoutMs: settleMs - performance.now(), reply });
      });
      this.#caughtUp = answer.type === 'reached';
      if (answer.type === 'reached' || answer.why === 'noLeader' || answer.why === 'timedOut') continue;
      throw new UnavailableError(answer.why);
    }
  }

  async #tidied(): Promise<void> {
    const startMs = performance.now();
    try {
      const isClean = await this.#timed(this.#compactOrRepair());
      const fields = { tookMs: Math.round(performance.now() - startMs) };
      const why = 'the disk lacks space; free some space, let backups end, and try again';
      if (isClean) this.#log.info('defragmented the image', fields);
      else this.#log.warn(`defragmented only a part of the image: ${why}`, fields);
    } catch (error) {
      throw this.#unreadable(error);
    } finally {
      this.#tidying = undefined;
    }
  }

  /** Returns whether all unused space was freed. */
  async #compactOrRepair(): Promise<boolean> {
    const { disks, integrity } = this.#storage;
    // Files that a pass still reads are deleted only when it ends.
    void integrity.scrubber.finishPass();
    const { current } = disks;
    try {
      const isClean = current.damage === undefined && (await disks.compactImage());
      if (current.damage === undefined) return isClean;
    } catch (error) {
      if (current.damage === undefined) throw error;
    }
    await integrity.repair.attempt();
    if (disks.current === current) throw new Error(integrity.repair.status);
    return true;
  }

  async *#guarded(pieces: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
    try {
      yield* pieces;
    } catch (error) {
      this.#storage.integrity.scrubber.request();
      throw this.#unreadable(error);
    }
  }

  #unreadable(error: unknown): RpcError {
    this.#log.warn('the image cannot be read or tidied for a client', { error });
    return rpcError('imageUnreadable');
  }

  /** Waits until the image has all applied state, or is known to be damaged: a repair holds back its writes. */
  async #flushed(timeoutMs: number): Promise<void> {
    const endMs = performance.now() + timeoutMs;
    const flushed = new Promise<true>((resolve) =>
      this.#node.enqueue({ type: 'flushImage', reply: () => resolve(true) }),
    );
    while (this.#storage.disks.current.damage === undefined) {
      if (await Promise.race([flushed, sleep(lookEveryMs, false)])) return;
      if (performance.now() >= endMs) throw new UnavailableError('timedOut');
    }
  }
}

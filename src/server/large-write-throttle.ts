/**
 * Applies backpressure to large writes. The WAL is written faster than the backend, and entries that the backend lacks
 * stay in memory and are replayed at startup. Large writes therefore wait before they are proposed while the backend is
 * far behind, or while the node's queue holds `batchBytes` of large writes. Small writes never wait. Admission control
 * limits the number of waiting writes.
 * Invariants: V6 (pending work is bounded).
 */

import { largeBytesMin } from '../core/node/input-queue.ts';
import type { Node } from '../core/node/node.ts';
import type { Command } from '../core/store/commands/command.ts';
import { growthBytes, rewrittenBytes } from '../core/store/quota.ts';
import type { HostClock } from './api/host-clock.ts';

/** The backend is far behind when this many bytes are waiting to be written to it. */
export const backlogBytesMax = 16 * 1024 * 1024;
/**
 * Bytes of waiting writes that are released at a time. A write counts toward the backlog only once it is applied, so
 * releasing all at once would overshoot the limit. It would also block the Raft loop, which copies each batch several
 * times.
 */
export const batchBytes = 256 * 1024;
const pollIntervalMs = 1;

/** Milliseconds that a write waited, or `timedOut` if it must not be proposed. */
export type WaitResult = number | 'timedOut';

type ThrottledNode = Pick<Node, 'machine' | 'queue' | 'rejectsClients'>;

interface PendingWrite {
  readonly bytes: number;
  readonly sinceMs: number;
  readonly waitMsMax: number;
  readonly signal: AbortSignal;
  readonly resolve: (result: WaitResult) => void;
}

export class LargeWriteThrottle {
  readonly #node: ThrottledNode;
  readonly #clock: HostClock;
  /** In arrival order. */
  readonly #waiting = new Set<PendingWrite>();

  constructor(node: ThrottledNode, clock: HostClock) {
    this.#node = node;
    this.#clock = clock;
  }

  /**
   * Returns undefined if the command may be proposed immediately. After half its timeout, a write stops waiting for the
   * backend, which may hang. A write whose RPC ends while it waits is dropped, because it could overwrite the client's
   * later writes.
   */
  wait(command: Command, timeoutMs: number, call: { readonly signal: AbortSignal }): Promise<WaitResult> | undefined {
    if (this.#waiting.size === 0 && !this.#isBehind()) return undefined;
    const bytes = growthBytes(command) + rewrittenBytes(command, this.#node.machine.valueBytes);
    if (bytes < largeBytesMin) return undefined;
    if (this.#waiting.size === 0) this.#schedulePoll();
    const sinceMs = this.#clock.nowMs();
    return new Promise((resolve) =>
      this.#waiting.add({ bytes, sinceMs, waitMsMax: timeoutMs / 2, signal: call.signal, resolve }),
    );
  }

  /** Returns false while the node rejects all requests anyway, so that clients get that error without delay. */
  #isBehind(): boolean {
    const { machine, queue, rejectsClients } = this.#node;
    return (machine.pendingBackendBytes >= backlogBytesMax || queue.largeBytes >= batchBytes) && !rejectsClients;
  }

  #schedulePoll(): void {
    this.#clock.after(pollIntervalMs, () => this.#poll());
  }

  #poll(): void {
    const [isBehind, nowMs] = [this.#isBehind(), this.#clock.nowMs()];
    let releasedBytes = 0;
    for (const write of this.#waiting) {
      const waitedMs = nowMs - write.sinceMs;
      if (write.signal.aborted) this.#release(write, 'timedOut');
      else if (releasedBytes < batchBytes && (!isBehind || waitedMs >= write.waitMsMax)) {
        releasedBytes += write.bytes;
        this.#release(write, waitedMs);
      }
    }
    if (this.#waiting.size > 0) this.#schedulePoll();
  }

  #release(write: PendingWrite, result: WaitResult): void {
    this.#waiting.delete(write);
    write.resolve(result);
  }
}

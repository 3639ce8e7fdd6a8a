/**
 * Slows large writes down to what the image and one turn take. The log is written faster than the image, and all of it that the image lacks
 * stays in memory and is applied again at a start (V6). So while this member's image is far behind, or the node has yet to take a whole
 * lot, its clients wait with large writes before they propose them. Small ones pass. Admission limits how many wait here.
 */
import { largeBytesMin } from '../node/input-queue.ts';
import type { Node } from '../node/node.ts';
import { keptBy } from '../node/space.ts';
import type { HostClock } from '../services/host-clock.ts';
import type { Command } from '../state/command.ts';
import { growthBytes } from '../state/growth.ts';

/** Bytes that wait for the next write of the image, from which on it is far behind. */
export const backlogBytesMax = 16 * 1024 * 1024;
/** What goes at a time. The backlog shows a write only once it is applied, and one turn copies all of a lot several times. */
export const lotBytes = 256 * 1024;
const lookEveryMs = 1;

/** How long a write has waited, or why it is not to be proposed. */
export type Waited = number | 'timedOut';

type Writer = Pick<Node, 'machine' | 'queue' | 'refusesClients'>;

interface Write {
  readonly bytes: number;
  readonly sinceMs: number;
  readonly msMax: number;
  readonly signal: AbortSignal;
  readonly end: (waited: Waited) => void;
}

export class LargeWrites {
  readonly #node: Writer;
  readonly #clock: HostClock;
  /** In the order in which they came. */
  readonly #waiting = new Set<Write>();

  constructor(node: Writer, clock: HostClock) {
    this.#node = node;
    this.#clock = clock;
  }

  /**
   * Undefined if the command may be proposed at once. After half of its time it no longer waits for the image, which may hang. If its
   * call ends first, it is dropped: it could overwrite what its caller has written since.
   */
  wait(command: Command, timeoutMs: number, call: { readonly signal: AbortSignal }): Promise<Waited> | undefined {
    if (this.#waiting.size === 0 && !this.#isBehind()) return undefined;
    const bytes = growthBytes(command) + keptBy(command, this.#node.machine);
    if (bytes < largeBytesMin) return undefined;
    if (this.#waiting.size === 0) this.#lookLater();
    const sinceMs = this.#clock.nowMs();
    return new Promise((end) => this.#waiting.add({ bytes, sinceMs, msMax: timeoutMs / 2, signal: call.signal, end }));
  }

  /** A refusal need not wait. */
  #isBehind(): boolean {
    const { machine, queue, refusesClients } = this.#node;
    return (machine.pendingImageBytes >= backlogBytesMax || queue.largeBytes >= lotBytes) && !refusesClients;
  }

  #lookLater(): void {
    this.#clock.after(lookEveryMs, () => this.#look());
  }

  #look(): void {
    const [isBehind, nowMs] = [this.#isBehind(), this.#clock.nowMs()];
    let goneBytes = 0;
    for (const write of this.#waiting) {
      const waitedMs = nowMs - write.sinceMs;
      if (write.signal.aborted) this.#end(write, 'timedOut');
      else if (goneBytes < lotBytes && (!isBehind || waitedMs >= write.msMax)) {
        goneBytes += write.bytes;
        this.#end(write, waitedMs);
      }
    }
    if (this.#waiting.size > 0) this.#lookLater();
  }

  #end(write: Write, waited: Waited): void {
    this.#waiting.delete(write);
    write.end(waited);
  }
}

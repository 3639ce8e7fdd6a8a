/**
 * Slows large writes down to what the image takes. The log is written faster than the image, and all of it that the image lacks stays in
 * memory and is applied again at a start (V6). So while the image is far behind, this member's clients wait with large writes before they
 * propose them. Small ones never wait: locks and leases do not feel it.
 */
import { entryPayloadBytesMax, waitingBytesMax } from '../base/limits.ts';
import type { HostClock } from '../services/host-clock.ts';
import type { Command } from '../state/command.ts';
import { growthBytes } from '../state/growth.ts';

/** Bytes that wait for the next write of the image, from which on it is far behind. */
export const backlogBytesMax = 16 * 1024 * 1024;
/** A write is large if it may add so much. */
export const largeBytesMin = 16 * 1024;
const lookEveryMs = 2;

interface Write {
  readonly bytes: number;
  readonly untilMs: number;
  readonly go: () => void;
}

export class LargeWrites {
  readonly #clock: HostClock;
  readonly #backlogBytes: () => number;
  /** In the order in which they came. */
  #waiting: Write[] = [];
  #waitingBytes = 0;

  constructor(clock: HostClock, backlogBytes: () => number) {
    this.#clock = clock;
    this.#backlogBytes = backlogBytes;
  }

  /**
   * Undefined if the command may be proposed at once. Else resolves when it may, with the time that it has waited: about `msMax` at most,
   * so that an image that hangs fails no write.
   */
  wait(command: Command, msMax: number): Promise<number> | 'overloaded' | undefined {
    if (this.#waiting.length === 0 && !this.#isBehind()) return undefined;
    const bytes = growthBytes(command);
    if (bytes < largeBytesMin) return undefined;
    if (this.#waitingBytes >= waitingBytesMax) return 'overloaded';
    const sinceMs = this.#clock.nowMs();
    return new Promise((resolve) => {
      const go = (): void => resolve(this.#clock.nowMs() - sinceMs);
      const counted = Math.min(bytes, waitingBytesMax / 4);
      this.#waitingBytes += counted;
      if (this.#waiting.push({ bytes: counted, untilMs: sinceMs + msMax, go }) === 1) this.#lookLater();
    });
  }

  #isBehind(): boolean {
    return this.#backlogBytes() >= backlogBytesMax;
  }

  #lookLater(): void {
    this.#clock.after(lookEveryMs, () => this.#look());
  }

  /** Lets about one entry's worth go. */
  #look(): void {
    const [isBehind, nowMs] = [this.#isBehind(), this.#clock.nowMs()];
    let bytes = 0;
    this.#waiting = this.#waiting.filter((write) => {
      if (bytes >= entryPayloadBytesMax || (isBehind && nowMs < write.untilMs)) return true;
      bytes += write.bytes;
      write.go();
      return false;
    });
    this.#waitingBytes -= bytes;
    if (this.#waiting.length > 0) this.#lookLater();
  }
}

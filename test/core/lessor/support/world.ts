/**
 * The clock, the event queue and the trace of a lease scenario. Messages and disk writes take no time, and happen in
 * the order in which they began. Only `wait` moves the clock, so a reader can work out every time in a trace.
 */
import { formatTime } from './format.ts';

/** The kinds of line that a trace has only on request. */
export type Detail = 'turns' | 'messages' | 'disks';

interface Line {
  readonly atMs: number;
  readonly members: string[];
  readonly text: string;
}

export class World {
  nowMs = 0;
  readonly details = new Set<Detail>();
  /** Set during `wait`, in which every heartbeat would otherwise add turns and messages to the trace. */
  #isWaiting = false;
  readonly #events: (() => void)[] = [];
  #timers: { readonly dueMs: number; readonly callback: () => void }[] = [];
  readonly #lines: Line[] = [];

  soon(callback: () => void): void {
    this.#events.push(callback);
  }

  after(delayMs: number, callback: () => void): void {
    const dueMs = this.nowMs + Math.ceil(delayMs);
    this.#timers = [...this.#timers, { dueMs, callback }].sort((a, b) => a.dueMs - b.dueMs);
  }

  /** Runs everything that happens now. */
  settle(): void {
    for (let event = this.#events.shift(); event !== undefined; event = this.#events.shift()) event();
  }

  /** Moves the clock, and runs everything that happens up to and including the new time. */
  wait(ms: number): void {
    const endMs = this.nowMs + ms;
    this.#isWaiting = true;
    for (let timer = this.#timers[0]; timer !== undefined && timer.dueMs <= endMs; timer = this.#timers[0]) {
      this.#timers.shift();
      this.nowMs = timer.dueMs;
      timer.callback();
      this.settle();
    }
    this.#isWaiting = false;
    this.nowMs = endMs;
  }

  /** Adds a line to the trace. Members that apply the same entry one after the other share a line. */
  print(member: string, text: string, detail?: Detail): void {
    if (detail !== undefined && (!this.details.has(detail) || (this.#isWaiting && detail !== 'disks'))) return;
    const last = this.#lines.at(-1);
    if (text.startsWith('applies') && last?.text === text && last.atMs === this.nowMs) last.members.push(member);
    else this.#lines.push({ atMs: this.nowMs, members: [member], text });
  }

  takeLines(): string[] {
    return this.#lines.splice(0).map(({ atMs, members, text }) => {
      const action = members.length === 1 ? text : text.replace('applies', 'apply');
      return `${formatTime(atMs).padStart(6)}  ${members.sort().join(' ')} ${action}`;
    });
  }
}

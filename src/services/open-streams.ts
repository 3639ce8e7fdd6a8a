/** The open streams that a guard may have to end, and a timer that runs while there are any. */
import { AscendingMap } from '../base/ascending-map.ts';
import { onceOver } from '../wire/call-end.ts';
import type { CallContext, Outgoing } from '../wire/transport.ts';
import type { HostTimer } from './host-clock.ts';

interface OpenStream {
  readonly outgoing: Outgoing;
  readonly ctx: CallContext;
}

export class OpenStreams {
  readonly #streams = new AscendingMap<OpenStream>();
  readonly #startTimer: () => HostTimer;
  #timer: HostTimer | undefined;
  #added = 0;

  constructor(startTimer: () => HostTimer) {
    this.#startTimer = startTimer;
  }

  add(outgoing: Outgoing, ctx: CallContext): void {
    const number = ++this.#added;
    this.#streams.add(number, { outgoing, ctx });
    this.#timer ??= this.#startTimer();
    onceOver(ctx, () => {
      this.#streams.delete(number);
      if (this.#streams.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    });
  }

  all(): readonly OpenStream[] {
    return this.#streams.values();
  }
}

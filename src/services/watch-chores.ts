/**
 * What watch streams do for each of their watchers besides events: create it, cancel it, tell it the progress. A stream may have thousands,
 * and all streams of a member together do some in each turn of the event loop (W12).
 */
import type { Incoming } from '../wire/transport.ts';

export const watchChoresPerTurnMax = 32;

/** Yields after each chore. */
export type Chores = Iterator<void, void>;

export class WatchChores {
  readonly #waiting = new Set<Chores>();
  /** How many more may be done in this turn. */
  #left = watchChoresPerTurnMax;

  /** Does as many at once as this turn allows, the rest in turns with others. */
  add(chores: Chores): void {
    this.#waiting.add(chores);
    this.#run();
  }

  /** The same requests, each of which counts as a chore. */
  paced(incoming: Incoming): Incoming {
    let [isPaused, waitsForTurn] = [false, false];
    const resume = (): void => {
      if (!isPaused && !waitsForTurn) incoming.resume();
    };
    const goOn = (): IteratorResult<void, void> => {
      waitsForTurn = false;
      resume();
      return { done: true, value: undefined };
    };
    const counted = (): void => {
      this.#count();
      if (this.#left > 0 || waitsForTurn) return;
      waitsForTurn = true;
      incoming.pause();
      this.add({ next: goOn });
    };
    return {
      listen: (sink) =>
        incoming.listen({
          message: (bytes) => {
            sink.message(bytes);
            counted();
          },
          end: () => sink.end(),
        }),
      pause: () => {
        isPaused = true;
        incoming.pause();
      },
      resume: () => {
        isPaused = false;
        resume();
      },
    };
  }

  #count(): void {
    if (this.#left-- !== watchChoresPerTurnMax) return;
    setImmediate(() => {
      this.#left = watchChoresPerTurnMax;
      this.#run();
    });
  }

  #run(): void {
    // Chores that are added again come last in this loop.
    for (const chores of this.#waiting) {
      if (this.#left <= 0) return;
      this.#waiting.delete(chores);
      this.#count();
      if (chores.next().done !== true) this.#waiting.add(chores);
    }
  }
}

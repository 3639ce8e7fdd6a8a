/**
 * Tells sockets and timers that the node has taken long in this turn of the event loop. Each has a budget of its own, and these would add
 * up: so bulk work does the least until the node has had its next chance.
 */
import { stepsMsMax } from '../base/steps.ts';

/** Steps alone end sooner: bulk work goes on beside a long command. */
export const longTurnMsMin = 2 * stepsMsMax;

/** The next turn's work may be noted before this one's is forgotten. */
let notedCount = 0;

/** Call it in the check phase, after work that began at `beganMs` of `performance.now()`. Holds until the next check phase. */
export function noteWork(beganMs: number): void {
  if (performance.now() - beganMs < longTurnMsMin) return;
  notedCount++;
  setImmediate(() => notedCount--);
}

export function isLongTurn(): boolean {
  return notedCount > 0;
}

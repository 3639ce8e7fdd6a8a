/**
 * Records that a turn (one iteration of the Raft loop, which runs Raft and applies entries) was slow. Sockets and timers each have their
 * own time budget, and these would add up, so bulk work, such as large socket reads and writes, is kept to a minimum until the next turn
 * has run.
 */
import { stepsMsMax } from '../../base/steps.ts';

/**
 * A large command is applied in steps, for `stepsMsMax` per turn. The threshold is higher, so that such a command alone does not throttle
 * bulk work.
 */
export const longTurnMsMin = 2 * stepsMsMax;

/** A count, because the next long turn may be recorded before this one is cleared. */
let longTurnCount = 0;

/**
 * Call this in the event loop's check phase, after work that began at `startMs` (`performance.now()`). If the work was slow,
 * `wasLastTurnSlow` is true until the next check phase.
 */
export function recordTurn(startMs: number): void {
  if (performance.now() - startMs < longTurnMsMin) return;
  longTurnCount++;
  setImmediate(() => longTurnCount--);
}

/** Whether the previous, completed turn was slow. In contrast, `Ports.turnIsLong` tells a running turn that its time is used up. */
export function wasLastTurnSlow(): boolean {
  return longTurnCount > 0;
}

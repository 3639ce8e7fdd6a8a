/**
 * Applies the commands of a freeze, a period requested by an operator during which no lease expires. The state has no
 * clock, so the leader periodically records the remaining duration (`MaintenanceCommands`). Members restart their
 * countdown only when the stored duration changes, so a freeze that would store the same value is lengthened by 1 ms.
 * Invariants: L17 (no expiry during a freeze).
 */
import type { Freeze, FreezeCheckpoint } from '../store/commands/command.ts';
import type { DoneResult } from '../store/commands/outcome.ts';
import type { Scalars } from '../store/scalars.ts';

/** The longest freeze. It is bounded because the locks of dead clients are not released meanwhile. */
export const freezeMsMax = 3_600_000;

export function isFrozen(scalars: Scalars): boolean {
  return scalars.get('frozenMs') > 0;
}

/**
 * Starts or restarts a freeze, or ends it if `forMs` is 0. The scalar `frozenMs` stores the remaining duration, not the
 * elapsed one. In the result, `touched` is 1 if the command had an effect.
 */
export function applyFreeze(scalars: Scalars, { forMs }: Freeze): DoneResult {
  const beforeMs = scalars.get('frozenMs');
  const ms = Math.max(0, Math.min(forMs, freezeMsMax));
  scalars.set('frozenMs', ms > 0 && ms === beforeMs ? ms + 1 : ms);
  return { type: 'done', touched: Number(ms > 0 || beforeMs > 0) };
}

/**
 * Stores the remaining duration of a freeze, unless it has ended or restarted since the command was proposed.
 * `beforeMs` is the stored duration that the leader saw then, and `leftMs` the new one.
 */
export function applyFreezeCheckpoint(scalars: Scalars, { beforeMs, leftMs }: FreezeCheckpoint): DoneResult {
  const isCurrent = isFrozen(scalars) && scalars.get('frozenMs') === beforeMs && leftMs < beforeMs;
  if (isCurrent) scalars.set('frozenMs', leftMs);
  return { type: 'done', touched: Number(isCurrent) };
}

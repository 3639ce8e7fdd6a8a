/**
 * Warns once when this member has waited long for a snapshot to replace its lost backend. If no member has a backend, none can lead, and
 * the missing leader is the only symptom. Invariants (docs/internals/invariants.md): V4 (lagging members catch up from snapshots).
 */

/** The time spent waiting for a snapshot before the warning. A snapshot of a million leases takes only seconds to send. */
const warnAfterMs = 60_000;

export class SnapshotWaitWarning {
  #sinceMs: number | undefined;
  #hasWarned = false;

  /** Call periodically. Returns a log message if one is due. */
  check(nowMs: number, needsSnapshot: boolean, hasLeader: boolean): string | undefined {
    if (!needsSnapshot) {
      this.#sinceMs = undefined;
      this.#hasWarned = false;
      return undefined;
    }
    this.#sinceMs ??= nowMs;
    if (this.#hasWarned || nowMs - this.#sinceMs < warnAfterMs) return undefined;
    this.#hasWarned = true;
    if (hasLeader) return 'this member has lost its backend, and the leader has not sent a snapshot yet: see its log';
    const remedy = 'start the members that are down; if all members log this, no intact backend is left in the cluster';
    return `this member has lost its backend, and there is no leader to send a snapshot: ${remedy} (docs/OPERATING.md#no-image-left)`;
  }
}

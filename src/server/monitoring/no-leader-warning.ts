/** Warns periodically while there is no leader, and names the unreachable members. */

/** The time without a leader before the first warning. It is longer than elections and restarts take. */
const warnAfterMs = 20_000;
const repeatMs = 600_000;

export interface UnreachableMember {
  readonly name: string;
  readonly url: string;
}

export class NoLeaderWarning {
  #sinceMs: number | undefined;
  #warnedAtMs = Number.NEGATIVE_INFINITY;

  /** Call periodically. Returns a log message if one is due. */
  check(nowMs: number, hasLeader: boolean, unreachableMembers: () => readonly UnreachableMember[]): string | undefined {
    if (hasLeader) {
      this.#sinceMs = undefined;
      this.#warnedAtMs = Number.NEGATIVE_INFINITY;
      return undefined;
    }
    this.#sinceMs ??= nowMs;
    if (nowMs - this.#sinceMs < warnAfterMs || nowMs - this.#warnedAtMs < repeatMs) return undefined;
    this.#warnedAtMs = nowMs;
    const problem = `no leader for ${Math.round((nowMs - this.#sinceMs) / 1_000)} s`;
    const absent = unreachableMembers().map(({ name, url }) => `${name} at ${url}`);
    if (absent.length === 0) return `${problem}, though all members are reachable; check their logs`;
    const recovery = 'if they are permanently lost, see docs/BACKUPS.md#when-a-majority-is-lost';
    const remedy = `start them; if they have moved, set --peer-dial; ${recovery}`;
    return `${problem}, and these members are unreachable: ${absent.join(', ')}; ${remedy}`;
  }
}

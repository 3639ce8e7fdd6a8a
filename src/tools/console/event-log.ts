/** Collects the events of one user: those in the members' logs, and those that the page observes while it is open. */
import type { ClusterStatus, ExpiringLeases } from './api.ts';
import { findLeader } from './availability.ts';
import { type ClusterEvent, type EventGroup, groupEvents, mergeEvents } from './events.ts';
import { memberName } from './format.ts';
import { lookUpLogged, lookUpSuspect } from './loss-lookup.ts';
import type { Loss } from './loss-sentences.ts';
import { findSuspects, Losses } from './losses.ts';
import { Pace } from './pace.ts';

const leaderChangesMax = 10;
/** Busy locks are released all the time, so further lookups are dropped. */
const lookupsMax = 25;
/** A lookup reads a few keys. One that takes longer was waiting for the ping of a client. */
const lookupMsMax = 200;

export class EventLog {
  readonly #losses = new Losses();
  readonly #leaderChanges: ClusterEvent[] = [];
  #leaderName: string | undefined;
  /** They run one at a time, those of expiries first. */
  readonly #lookups: (() => Promise<readonly Loss[]>)[] = [];
  readonly #pace = new Pace(0);
  #isLookingUp = false;

  /** Call with each new status. Returns the events, newest first. */
  update(status: ClusterStatus): readonly EventGroup[] {
    const leader = findLeader(status);
    const leaderName = leader === undefined ? '' : memberName(leader);
    // Leader changes are shown even to a user who may not read the members' logs.
    if (!hasLogLines(status) && this.#leaderName !== undefined && this.#leaderName !== leaderName) {
      const text = leader === undefined ? `${this.#leaderName} stopped leading.` : `${leaderName} became the leader.`;
      this.#leaderChanges.unshift({ atMs: Date.now(), level: 'info', text, details: '', origin: 'members' });
      this.#leaderChanges.splice(leaderChangesMax);
    }
    this.#leaderName = leaderName;
    const logged = this.#losses.addLogged(status);
    if (leader !== undefined) this.#lookups.unshift(...logged.map((loss) => async () => [await lookUpLogged(loss)]));
    void this.#lookUp();
    return groupEvents(mergeEvents(status, [...this.#leaderChanges, ...this.#losses.events]));
  }

  /** Call with each two consecutive lists of the leases that expire next. */
  compare(before: ExpiringLeases, now: ExpiringLeases): void {
    for (const suspect of findSuspects(before, now)) {
      this.#lookups[suspect.isDue ? 'unshift' : 'push'](() => lookUpSuspect(suspect));
    }
    void this.#lookUp();
  }

  /** Call when the user changes. */
  close(): void {
    this.#lookups.length = 0;
  }

  async #lookUp(): Promise<void> {
    this.#lookups.splice(lookupsMax);
    if (this.#isLookingUp) return;
    this.#isLookingUp = true;
    for (let next = this.#lookups.shift(); next !== undefined; next = this.#lookups.shift()) {
      const startMs = performance.now();
      for (const loss of await next().catch(() => [])) this.#losses.add(loss);
      const nowMs = performance.now();
      const dueAtMs = this.#pace.next(nowMs, Math.min(nowMs - startMs, lookupMsMax));
      await new Promise((resolve) => setTimeout(resolve, dueAtMs - nowMs));
    }
    this.#isLookingUp = false;
  }
}

/** Only root may read them. */
export function hasLogLines({ members }: ClusterStatus): boolean {
  return members.some(({ report }) => (report?.lines ?? []).length > 0);
}

/**
 * Tells the copies of a client's schedules (mirror.ts) when their keys change.
 *
 * A watch costs a request, and each of its events a message. So beyond its first few schedules, a client shares one
 * watch on the keys of all jobs in its namespace. A client with few schedules does not, because it would receive the
 * events of any number of other jobs. Nor does one whose user may read only some jobs.
 */
import { jobKeyPrefix } from '../../proto/coordination-key.ts';
import { onAbort } from '../abort.ts';
import { sleep } from '../clock.ts';
import { jobRecordKey, jobScheduleKey } from '../listing/jobs.ts';
import type { WatchEvent } from '../watch/events.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Subscription } from '../watch/subscription.ts';
import type { Stored, ValueKey } from './record.ts';

export interface Follower {
  /** The revision of its last read, after which a new watch starts. */
  readonly readRevision: bigint;
  onStored(key: ValueKey, stored: Stored): void;
  /** A key was deleted, or events may have been missed. */
  invalidate(): void;
}

/** One key of one follower. */
interface Route {
  readonly key: string;
  readonly which: ValueKey;
  readonly follower: Follower;
  readonly stop: AbortSignal;
  /** The follower has made its first read. */
  hasRead: boolean;
}

/** This many schedules of a client have watches of their own. */
const ownWatchersMax = 16;
const refusedWatchRetryMs = 60_000;

export class JobWatches {
  readonly #pool: WatchStreamPool;
  #followerCount = 0;
  /** The routes of the shared watch, by key. A client may have several schedules of one job. */
  readonly #routes = new Map<string, readonly Route[]>();
  #shared: { readonly watch: Subscription; readonly from: bigint } | undefined;
  #wasSharedRefused = false;

  constructor(pool: WatchStreamPool) {
    this.#pool = pool;
  }

  /**
   * Follows a job's keys until `stop` aborts. Call it before the follower's first read, so that no event of the shared
   * watch passes in between. Call the result after that read.
   */
  follow(name: string, follower: Follower, stop: AbortSignal): () => void {
    const routes: readonly Route[] = [
      { key: jobScheduleKey(name), which: 'schedule', follower, stop, hasRead: false },
      { key: jobRecordKey(name), which: 'record', follower, stop, hasRead: false },
    ];
    const shares = ++this.#followerCount > ownWatchersMax && !this.#wasSharedRefused;
    if (shares) for (const route of routes) this.#routes.set(route.key, [...this.#routesOf(route.key), route]);
    onAbort(stop, () => this.#remove(routes));
    return () => {
      if (stop.aborted) return;
      for (const route of routes) route.hasRead = true;
      if (shares && !this.#wasSharedRefused) this.#watchAll(follower);
      else for (const route of routes) this.#watchKey(route);
    };
  }

  #routesOf(key: string): readonly Route[] {
    return this.#routes.get(key) ?? [];
  }

  #remove(routes: readonly Route[]): void {
    this.#followerCount--;
    for (const route of routes) {
      const others = this.#routesOf(route.key).filter((each) => each !== route);
      if (others.length > 0) this.#routes.set(route.key, others);
      else this.#routes.delete(route.key);
    }
    if (this.#routes.size > 0) return;
    this.#shared?.watch.close();
    this.#shared = undefined;
  }

  #watchKey(route: Route): void {
    const { key, follower, stop: signal } = route;
    if (signal.aborted) return;
    const options = { from: follower.readRevision + 1n, signal };
    new Subscription(this.#pool, key, options, {
      onEvent: (event) => deliver(route, event),
      onEnd: (how) => {
        if (how === 'closed') return;
        // The cause, such as a missing permission, may stop the job too. A read now reports it before the next run.
        follower.invalidate();
        void sleep(this.#pool.context.clock, refusedWatchRetryMs, signal).then(() => this.#watchKey(route));
      },
    });
  }

  #watchAll(follower: Follower): void {
    const from = follower.readRevision + 1n;
    const listener = {
      onEvent: (event: WatchEvent): void => {
        const routes = 'keyText' in event ? this.#routesOf(event.keyText) : [...this.#routes.values()].flat();
        for (const route of routes) deliver(route, event);
      },
      onEnd: (how: 'failed' | 'closed'): void => void (how === 'failed' && this.#stopSharing()),
    };
    this.#shared ??= { watch: new Subscription(this.#pool, { prefix: jobKeyPrefix }, { from }, listener), from };
    // The responses to concurrent reads come in any order, so the watch may begin after this follower's read.
    if (from < this.#shared.from) follower.invalidate();
  }

  #stopSharing(): void {
    const routes = [...this.#routes.values()].flat();
    this.#wasSharedRefused = true;
    this.#routes.clear();
    for (const route of routes) if (route.hasRead) this.#watchKey(route);
  }
}

/** Any event but a put is a deletion, or a resync: the history was compacted, so events may have been missed. */
function deliver({ which, follower }: Route, event: WatchEvent): void {
  if (event.type === 'put') follower.onStored(which, { value: event.kv.bytes, modRevision: event.kv.modRevision });
  else follower.invalidate();
}

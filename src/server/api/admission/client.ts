/** Tracks the resources of one connection. If it carries several users' requests, it counts as one client for each. */
import type { Account, SharedLimit } from '../../../base/shared-limit.ts';
import { Flow } from './fair-queue.ts';

export type Resource = 'request_bytes' | 'watchers' | 'lock_waiters';

/** Counters for the metric of the heaviest clients. `Admission` reads and resets them every few seconds. */
interface Activity {
  requests: number;
  bytes: number;
  costUs: number;
  /** Requests that were rejected at a shared limit. */
  refused: number;
}

export class Client {
  /** Empty without authentication. */
  readonly user: string;
  /** `host:port`. */
  readonly address: string;
  /** Each `Flow` holds this client's tasks in a fair queue. */
  readonly writes: Flow;
  /**
   * Deletions of the keys of abandoned Lock calls. They do not wait behind this client's writes: the client may retry
   * on another member with the same key, which a late deletion would remove.
   */
  readonly lockCleanups: Flow;
  readonly renewals: Flow;
  readonly largeReads: Flow;
  readonly accounts: Readonly<Record<Resource, Account>>;
  streams = 0;
  activity: Activity = { requests: 0, bytes: 0, costUs: 0, refused: 0 };

  /** `owner` is the user, whose connections get one share of each queue. Undefined without authentication. */
  constructor(user: string, address: string, limits: Readonly<Record<Resource, SharedLimit>>, owner?: object) {
    this.user = user;
    this.address = address;
    this.writes = new Flow(owner);
    this.lockCleanups = new Flow(owner);
    this.renewals = new Flow(owner);
    this.largeReads = new Flow(owner);
    // Each shared limit also totals the accounts of one user or, without authentication, of one host.
    const group = user === '' ? address.replace(/:[^:]*$/, '') : `user ${user}`;
    this.accounts = {
      request_bytes: limits.request_bytes.account(group),
      watchers: limits.watchers.account(group),
      lock_waiters: limits.lock_waiters.account(group),
    };
  }

  get flows(): readonly Flow[] {
    return [this.writes, this.lockCleanups, this.renewals, this.largeReads];
  }

  get queued(): number {
    return this.flows.reduce((total, { waitingCount }) => total + waitingCount, 0);
  }

  get isIdle(): boolean {
    if (this.streams > 0 || this.flows.some(({ isIdle }) => !isIdle)) return false;
    return Object.values(this.accounts).every(({ used }) => used === 0);
  }

  /** Takes `amount` from a shared limit until `release`. Returns false if that would exceed the limit. */
  tryReserve(resource: Resource, amount: number): boolean {
    const isAdmitted = this.accounts[resource].acquire(amount);
    if (!isAdmitted) this.activity.refused++;
    return isAdmitted;
  }

  release(resource: Resource, amount: number): void {
    this.accounts[resource].release(amount);
  }

  recordRequest(bytes: number, costUs: number): void {
    this.activity.requests++;
    this.recordWork(bytes, costUs);
  }

  recordWork(bytes: number, costUs: number): void {
    this.activity.bytes += bytes;
    this.activity.costUs += costUs;
  }

  resetActivity(): void {
    this.activity = { requests: 0, bytes: 0, costUs: 0, refused: 0 };
    for (const flow of this.flows) flow.longestWaitMs = 0;
  }
}

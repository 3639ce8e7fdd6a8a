/** Follows the locks and elections of the application from the events of their keys. Times are the journal's. */
import type { DeleteEvent, KeyValue } from '../../../src/client/client.ts';
import { decodeIdentity, type Identity } from '../../../src/client/listing/identity.ts';
import { jobKeyPrefix } from '../../../src/proto/coordination-key.ts';
import { joinsHolders, type LockMode, parseLockKey } from '../../../src/proto/lock-key.ts';
import { Activity } from './activity.ts';
import { type Subject, subjectOf } from './kinds.ts';

/** A holder or a waiter. */
export interface Request {
  readonly key: string;
  readonly lock: Lock;
  readonly mode: LockMode;
  readonly subject: Subject;
  readonly lease: bigint;
  readonly token: bigint;
  readonly createdMs: number;
  identity: Identity;
  /** Undefined while it waits. */
  heldSinceMs: number | undefined;
  isEnded: boolean;
  /** It ended because its lease expired. */
  isExpired: boolean;
  /** It existed during an outage that outlasted a TTL, so its client has probably given it up. */
  hadOutage: boolean;
}

export interface Lock {
  readonly name: string;
  readonly isElection: boolean;
  /** In queue order. */
  readonly requests: Set<Request>;
  readonly firstSeenMs: number;
  holderCount: number;
  /** When `holderCount` last changed from or to 0. */
  changedMs: number;
  /** For how long it had a holder until `changedMs`. */
  heldMs: number;
  /** Different processes have asked for it. */
  hadContenders: boolean;
  /** The first of them. */
  readonly firstClient: string;
  /** How its last holder ended. */
  lastEnd: 'released' | 'lost' | 'lostWithWaiters' | undefined;
}

export interface LockListener {
  onAcquired(request: Request): void;
  /** Whether the holder itself has reported that it gave up its lease. An election's key cannot show that. */
  hasGivenUp?(request: Request): boolean;
  /** `cause` is set if the holder lost the lock. */
  onEnded(request: Request, cause: string | undefined, atMs: number): void;
}

const exclusive: LockMode = { kind: 'exclusive', capacity: 1 };
/** Beyond this many names, those without requests are forgotten, oldest first. */
const namesMax = 10_000;
/** A lock is in constant use if it has had a holder for this part of a time of at least `constantMsMin`. */
const constantFraction = 0.5;
const constantMsMin = 3_000;

export class LockTracker {
  readonly #activity = new Activity();
  readonly #listener: LockListener;
  readonly #locks = new Map<string, Lock>();
  readonly #requests = new Map<string, Request>();

  constructor(listener: LockListener) {
    this.#listener = listener;
  }

  /** The number of acquisitions so far. */
  get acquisitions(): number {
    return this.#activity.count;
  }

  get holders(): readonly Request[] {
    return [...this.#requests.values()].filter(({ heldSinceMs }) => heldSinceMs !== undefined);
  }

  /**
   * The names of the locks and elections that had contenders, have had no holder since `sinceMs`, and should have one.
   * A lock whose last holder released it may simply be no longer needed, unless all locking has stopped. A job's lock
   * is needed only once a period.
   */
  vacantSince(sinceMs: number): readonly string[] {
    const hasStopped = this.#activity.hasStoppedBefore(sinceMs);
    const isExpected = ({ isElection, lastEnd, heldMs, changedMs, firstSeenMs }: Lock): boolean =>
      hasStopped ||
      isElection ||
      lastEnd === 'lostWithWaiters' ||
      (lastEnd === 'lost' && heldMs >= Math.max(constantMsMin, constantFraction * (changedMs - firstSeenMs)));
    return [...this.#locks.values()]
      .filter((lock) => lock.hadContenders && lock.holderCount === 0 && isExpected(lock))
      .filter(({ changedMs, lastEnd }) => changedMs < sinceMs || lastEnd !== 'released')
      .map(({ name }) => name)
      .filter((name) => !name.includes(jobKeyPrefix));
  }

  /** Call it at the end of an outage that has outlasted the TTL. */
  markOutage(): void {
    for (const request of this.#requests.values()) request.hadOutage = true;
  }

  put({ keyText: key, value, lease, createRevision: token }: KeyValue, atMs: number): void {
    const identity = decodeIdentity(value);
    const known = this.#requests.get(key);
    if (known !== undefined) {
      known.identity = identity;
      return;
    }
    const mode = parseLockKey(key, lease);
    // Some libraries, such as Python's etcd3, hold a lock by creating a single key.
    if (mode === undefined && (lease === 0n || !/(^|[^a-z])(locks?|leader)([^a-z]|$)/i.test(key))) return;
    const name = mode === undefined ? key : key.slice(0, key.lastIndexOf('/'));
    const isElection = mode !== undefined && identity.host === undefined && identity.label !== undefined;
    const client = identity.pid === undefined ? String(lease) : `${identity.host} ${identity.pid}`;
    const lock = this.#locks.get(name) ?? this.#addLock(name, isElection, client, atMs);
    lock.hadContenders ||= client !== lock.firstClient;
    const request = {
      key,
      lock,
      mode: mode ?? exclusive,
      subject: subjectOf(name, (mode ?? exclusive).kind, isElection),
      lease,
      token,
      createdMs: atMs,
      identity,
      heldSinceMs: undefined,
      isEnded: false,
      isExpired: false,
      hadOutage: false,
    };
    this.#requests.set(key, request);
    lock.requests.add(request);
    this.#admit(lock, atMs);
  }

  /** `cause` is that of the delete event. A revocation is how some clients release their lock. */
  delete(key: string, cause: DeleteEvent['cause'], atMs: number): void {
    const request = this.#requests.get(key);
    if (request === undefined) return;
    const { lock, identity } = request;
    [request.isEnded, request.isExpired] = [true, cause === 'expired'];
    this.#requests.delete(key);
    lock.requests.delete(request);
    // The waiters with the same lease end in the same revision.
    for (const other of cause === 'expired' || cause === 'revoked' ? lock.requests : []) {
      if (other.lease === request.lease && other.heldSinceMs === undefined) lock.requests.delete(other);
    }
    if (request.heldSinceMs !== undefined) {
      const loss = describeLoss(this.#listener.hasGivenUp?.(request) ? { lost: true } : identity, cause);
      this.#activity.end(atMs);
      if (--lock.holderCount === 0) [lock.heldMs, lock.changedMs] = [lock.heldMs + atMs - lock.changedMs, atMs];
      const isReleased = loss === undefined && !request.hadOutage;
      lock.lastEnd = isReleased ? 'released' : lock.requests.size > 0 ? 'lostWithWaiters' : 'lost';
      this.#listener.onEnded(request, loss, atMs);
    }
    this.#admit(lock, atMs);
  }

  /** Takes all keys, after events were compacted. */
  replace(items: readonly KeyValue[], atMs: number): void {
    const tokens = new Map(items.map(({ keyText, createRevision }) => [keyText, createRevision]));
    for (const { key, token } of this.#requests.values()) {
      if (tokens.get(key) !== token) this.delete(key, undefined, atMs);
    }
    for (const kv of items.toSorted((a, b) => Number(a.createRevision - b.createRevision))) this.put(kv, atMs);
  }

  #addLock(name: string, isElection: boolean, firstClient: string, atMs: number): Lock {
    for (const old of this.#locks.values()) {
      if (this.#locks.size < namesMax) break;
      if (old.requests.size === 0) this.#locks.delete(old.name);
    }
    const counts = { holderCount: 0, changedMs: atMs, heldMs: 0, hadContenders: false };
    const lock: Lock = {
      name,
      isElection,
      requests: new Set(),
      firstSeenMs: atMs,
      ...counts,
      firstClient,
      lastEnd: undefined,
    };
    this.#locks.set(name, lock);
    return lock;
  }

  #admit(lock: Lock, atMs: number): void {
    const [first] = lock.requests;
    for (const request of lock.requests) {
      if (request.heldSinceMs !== undefined) continue;
      if (!joinsHolders(request.mode, first?.mode ?? request.mode, lock.holderCount)) return;
      if (lock.holderCount++ === 0) lock.changedMs = atMs;
      this.#activity.begin(atMs);
      request.heldSinceMs = atMs;
      this.#listener.onAcquired(request);
    }
  }
}

function describeLoss({ lost, maxHoldMs, unlockedBy }: Identity, cause: DeleteEvent['cause']): string | undefined {
  if (cause === 'expired') return 'its lease expired';
  if (lost === true) return 'it could not renew its lease in time';
  if (maxHoldMs !== undefined) return `it exceeded its maxHold of ${maxHoldMs} ms`;
  return unlockedBy === undefined ? undefined : `${unlockedBy} unlocked it`;
}

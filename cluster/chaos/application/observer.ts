/** Watches the cluster for the application's locks, and finds the copy that holds each. Times are the journal's. */
import { Client } from '../../../src/client/client.ts';
import { sendRequest } from '../../launcher/http.ts';
import type { MemberProcess } from '../../launcher/member-process.ts';
import type { Copy } from './copy.ts';
import type { Journal } from './journal.ts';
import { LockTracker, type Request } from './locks.ts';

/** A time in which a copy held a lock. Holds that follow each other closely are merged. */
export interface Hold {
  readonly copy: number;
  readonly lock: string;
  readonly fromMs: number;
  readonly toMs: number;
}

export interface LostLock {
  readonly atMs: number;
  /** Undefined if the holder is not known to be a copy. */
  readonly copy: number | undefined;
  readonly lock: string;
  readonly token: string;
  readonly cause: string;
  /** The fault in or after which it happened. */
  readonly fault: string | undefined;
}

const cachedOwnersMax = 1_000;
const lostLocksMax = 1_000;
/** The number of losses that are reported one by one for each fault. */
const reportedLossesMax = 10;
/** Holds are merged across gaps of up to this part of the time so far, which bounds their number. */
const gapFraction = 1 / 2_000;
/** An unknown owner is looked up at most this often, unless it has lost its lock or held it for `longHoldMs`. */
const lookupIntervalMs = 50;
const longHoldMs = 1_000;

export class Observer {
  readonly locks = new LockTracker({
    onAcquired: (request) => void this.#onAcquired(request),
    onEnded: (request, cause) => void this.#onEnded(request, cause),
  });
  readonly lostLocks: LostLock[] = [];
  lostLockCount = 0;
  /** Rejects if the watch fails. */
  readonly watching: Promise<void>;
  readonly #client: Client;
  readonly #members: readonly MemberProcess[];
  readonly #copies: readonly Copy[];
  readonly #journal: Journal;
  readonly #stop = new AbortController();
  /** Undefined for an ID that belongs to no copy, such as one from a container. */
  readonly #ownersByPid = new Map<number, Copy | undefined>();
  readonly #ownersByLease = new Map<bigint, Promise<Copy | undefined>>();
  readonly #holds = new Map<Copy, Hold[]>();
  #nextLookupMs = 0;
  #fault: string | undefined;
  #lossesInFault = 0;
  #revision = 1n;

  constructor(members: readonly MemberProcess[], copies: readonly Copy[], journal: Journal) {
    this.#client = new Client({ endpoints: members.map(({ endpoint }) => endpoint), ping: '1s' });
    this.#members = members;
    this.#copies = copies;
    this.#journal = journal;
    this.watching = this.#watch();
  }

  /** Names the fault that explains the losses from now on. */
  beginFault(description: string): void {
    [this.#fault, this.#lossesInFault] = [description, 0];
  }

  /** Whether all changes so far have been seen. False if the cluster does not respond. */
  async isCurrent(): Promise<boolean> {
    const listing = await this.#client.list('-').catch(() => undefined);
    return listing !== undefined && listing.revision <= this.#revision;
  }

  /** Asks the cluster, because the watch may be behind. */
  async stillHolds({ key, token }: Request): Promise<boolean> {
    return (await this.#client.get(key).catch(() => undefined))?.createRevision === token;
  }

  /** Undefined if the lease has ended. */
  async ttlMs({ lease }: Request): Promise<number | undefined> {
    const state = await this.#client.timeToLive(lease).catch(() => undefined);
    return state === undefined || state.ttl < 0n ? undefined : 1_000 * Math.max(1, Number(state.grantedTtl));
  }

  /** Our clients write their process ID. Any other is recognized by the connection on which it renews its lease. */
  async ownerOf({ identity: { pid }, lease }: Request): Promise<Copy | undefined> {
    const byPid = pid === undefined ? undefined : memoize(this.#ownersByPid, pid, () => this.#findByPid(pid));
    return byPid ?? (await memoize(this.#ownersByLease, lease, () => this.#findByLease(lease)));
  }

  /** Ends the watch, and returns the holds of all copies. */
  async stop(): Promise<readonly Hold[]> {
    this.#stop.abort();
    await Promise.all(this.locks.holders.map((request) => this.#onEnded(request, undefined)));
    await this.#client.close();
    return [...this.#holds.values()].flat();
  }

  async #watch(): Promise<void> {
    try {
      for await (const event of this.#client.watch({ all: true }, { from: 1n, signal: this.#stop.signal })) {
        const atMs = this.#journal.elapsedMs;
        if (event.type === 'put') this.locks.put(event.kv, atMs);
        else if (event.type === 'delete') this.locks.delete(event.keyText, event.cause, atMs);
        else if (event.type === 'resync') this.locks.replace(event.items, atMs);
        this.#revision = event.revision;
      }
    } catch (error) {
      if (!this.#stop.signal.aborted) throw error;
    }
  }

  /** Finds the owner while its process and connection exist. */
  async #onAcquired(request: Request): Promise<void> {
    if (this.#mayLookUp(request)) await this.ownerOf(request);
  }

  #mayLookUp({ identity: { pid }, lease }: Request): boolean {
    if (this.#ownersByPid.get(pid ?? 0) !== undefined || this.#ownersByLease.has(lease)) return true;
    const atMs = this.#journal.elapsedMs;
    if (atMs < this.#nextLookupMs) return false;
    this.#nextLookupMs = atMs + lookupIntervalMs;
    return true;
  }

  async #onEnded(request: Request, cause: string | undefined): Promise<void> {
    const [atMs, fault] = [this.#journal.elapsedMs, this.#fault];
    const { lock, token, heldSinceMs = atMs } = request;
    if (cause === undefined && atMs - heldSinceMs < longHoldMs && !this.#mayLookUp(request)) return;
    const copy = await this.ownerOf(request);
    if (copy !== undefined) {
      this.#addHold(copy, { copy: copy.number, lock: lock.name, fromMs: heldSinceMs, toMs: atMs });
    }
    if (cause === undefined) return;
    this.lostLockCount++;
    const lost = { atMs, copy: copy?.number, lock: lock.name, token: String(token), cause, fault };
    if (this.lostLocks.push(lost) > lostLocksMax) this.lostLocks.shift();
    if (++this.#lossesInFault > reportedLossesMax) return;
    this.#journal.add('loss', `${copy?.name ?? 'a client'} lost ${describeLock(request)}: ${cause}`);
  }

  #addHold(copy: Copy, hold: Hold): void {
    const holds = this.#holds.get(copy) ?? [];
    this.#holds.set(copy, holds);
    const last = holds.at(-1);
    if (last === undefined || hold.fromMs - last.toMs > Math.max(20, gapFraction * hold.toMs)) holds.push(hold);
    else {
      const lock = last.lock === hold.lock ? hold.lock : 'several locks';
      holds[holds.length - 1] = {
        ...hold,
        lock,
        fromMs: Math.min(last.fromMs, hold.fromMs),
        toMs: Math.max(last.toMs, hold.toMs),
      };
    }
  }

  /** Reading the process table blocks the proxies, so it may take only about a tenth of the time. */
  #findByPid(pid: number): Copy | undefined {
    const startedMs = this.#journal.elapsedMs;
    const copy = this.#copies.find(({ pids }) => pids.includes(pid));
    this.#nextLookupMs = Math.max(this.#nextLookupMs, startedMs + 10 * (this.#journal.elapsedMs - startedMs));
    return copy;
  }

  async #findByLease(lease: bigint): Promise<Copy | undefined> {
    const findAt = async (member: MemberProcess, index: number): Promise<Copy> => {
      const response = await sendRequest(member, 'v1/lease/explain', { timeoutMs: 5_000, body: { id: String(lease) } });
      const { renewals } = (await response.json()) as { readonly renewals?: { readonly address?: string } };
      const port = Number(renewals?.address?.split(':').at(-1));
      const copy = this.#copies.find(({ proxies }) => proxies[index]?.hasConnectedFrom(port));
      if (copy === undefined) throw new Error('no copy has renewed the lease through this member');
      return copy;
    };
    return await Promise.any(this.#members.map(findAt)).catch(() => void this.#ownersByLease.delete(lease));
  }
}

function memoize<Key, Value>(cache: Map<Key, Value>, key: Key, compute: () => Value): Value {
  if (!cache.has(key)) {
    const [oldest = key] = cache.keys();
    if (cache.size >= cachedOwnersMax) cache.delete(oldest);
    cache.set(key, compute());
  }
  return cache.get(key) as Value;
}

export function describeLock({ lock, token }: Request): string {
  return `${lock.isElection ? 'the election' : 'the lock'} ${JSON.stringify(lock.name)} (token ${token})`;
}

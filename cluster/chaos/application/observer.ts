/** Watches the cluster for the application's locks, and finds the copy that holds each. Times are the journal's. */
import { Client, type KeyValue } from '../../../src/client/client.ts';
import { parseJobKey } from '../../../src/client/listing/jobs.ts';
import { sendRequest } from '../../launcher/http.ts';
import type { MemberProcess } from '../../launcher/member-process.ts';
import type { Copy } from './copy.ts';
import { type Hold, HoldLog } from './holds.ts';
import type { Journal } from './journal.ts';
import { addPoint, type Kinds, type Subject, subjectOf } from './kinds.ts';
import { LockTracker, type Request } from './locks.ts';
import { describeGroup, findFault, groupLosses, groupMsMax, type InjectedFault, type LostLock } from './losses.ts';
import type { ProbedHold, ProbedPoint, ProbeFiles } from './probe-files.ts';

export interface ObserverContext {
  readonly members: readonly MemberProcess[];
  readonly copies: readonly Copy[];
  readonly journal: Journal;
  readonly kinds: Kinds;
  readonly probe: ProbeFiles;
  /** Those so far. */
  readonly faults: readonly InjectedFault[];
}

const cachedMax = 1_000;
const pointsIntervalMs = 50;
const lostLocksMax = 1_000;
/** The number of leases whose losses are reported at a time. */
const reportedGroupsMax = 10;
/** An unknown owner is looked up at most this often, unless it has lost its lock or held it for `longHoldMs`. */
const lookupIntervalMs = 50;
const longHoldMs = 1_000;

export class Observer {
  readonly locks = new LockTracker({
    onAcquired: (request) => void this.#onAcquired(request),
    hasGivenUp: ({ lock, token }) => lock.isElection && this.#probe.read('lost', token) === 'lease_lost',
    onEnded: (request, cause, atMs) => {
      const recorded = this.#onEnded(request, cause, atMs).finally(() => this.#recording.delete(recorded));
      this.#recording.add(recorded);
    },
  });
  readonly lostLocks: LostLock[] = [];
  readonly kinds: Kinds;
  lostLockCount = 0;
  lostLeadershipCount = 0;
  /** Rejects if the watch fails. */
  readonly watching: Promise<void>;
  readonly #client: Client;
  readonly #members: readonly MemberProcess[];
  readonly #copies: readonly Copy[];
  readonly #journal: Journal;
  readonly #probe: ProbeFiles;
  readonly #faults: readonly InjectedFault[];
  readonly #stop = new AbortController();
  /** Undefined for an ID that belongs to no copy, such as one from a container. */
  readonly #ownersByPid = new Map<number, Copy | undefined>();
  readonly #ownersByLease = new Map<bigint, Promise<Copy | undefined>>();
  /** Of the latest holds, by token. */
  readonly #subjects = new Map<string, Subject>();
  readonly #pointsTimer = setInterval(() => this.#collectPoints(), pointsIntervalMs).unref();
  readonly #holds = new HoldLog();
  /** The ends of holds whose owners are being looked up. */
  readonly #recording = new Set<Promise<void>>();
  #unreported: LostLock[] = [];
  #reportTimer: NodeJS.Timeout | undefined;
  #nextLookupMs = 0;
  #revision = 1n;

  constructor({ members, copies, journal, kinds, probe, faults }: ObserverContext) {
    this.#client = new Client({ endpoints: members.map(({ endpoint }) => endpoint), ping: '1s' });
    this.#members = members;
    this.#copies = copies;
    this.#journal = journal;
    this.kinds = kinds;
    this.#probe = probe;
    this.#faults = faults;
    this.watching = this.#watch();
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
  async ownerOf({ identity: { pid }, lease, token }: Request): Promise<Copy | undefined> {
    const probed =
      pid === undefined ? this.#copies[(this.#probe.read<ProbedHold>('held', token)?.copy ?? 0) - 1] : undefined;
    if (probed !== undefined) return await memoize(this.#ownersByLease, lease, async () => probed);
    const byPid = pid === undefined ? undefined : memoize(this.#ownersByPid, pid, () => this.#findByPid(pid));
    return byPid ?? (await memoize(this.#ownersByLease, lease, () => this.#findByLease(lease)));
  }

  /** Adds the latest losses to the journal. They wait for the others of their lease, unless this is called. */
  reportLosses(): void {
    const groups = groupLosses(this.#unreported);
    clearTimeout(this.#reportTimer);
    [this.#unreported, this.#reportTimer] = [[], undefined];
    for (const group of groups.slice(0, reportedGroupsMax)) {
      this.#journal.add('loss', describeGroup(group), group[0].atMs);
    }
    const unlisted = groups.slice(reportedGroupsMax).flat().length;
    if (unlisted > 0) this.#journal.add('loss', `and ${unlisted} more lost with other leases`);
  }

  /** Ends the watch, and returns the holds of all copies. */
  async stop(): Promise<readonly Hold[]> {
    this.#stop.abort();
    clearInterval(this.#pointsTimer);
    const ends = this.locks.holders.map((request) => this.#onEnded(request, undefined, this.#journal.elapsedMs));
    await Promise.all([...this.#recording, ...ends]);
    this.reportLosses();
    await this.#client.close();
    return this.#holds.all;
  }

  async #watch(): Promise<void> {
    try {
      for await (const event of this.#client.watch({ all: true }, { from: 1n, signal: this.#stop.signal })) {
        const atMs = this.#journal.elapsedMs;
        if (this.#stop.signal.aborted) return;
        if (event.type === 'put') this.#onPut(event.kv, atMs);
        else if (event.type === 'delete') this.locks.delete(event.keyText, event.cause, atMs);
        else if (event.type === 'resync') this.locks.replace(event.items, atMs);
        this.#revision = event.revision;
      }
    } catch (error) {
      if (!this.#stop.signal.aborted) throw error;
    }
  }

  /** A scheduled job is a kind of lock even if it never runs. */
  #onPut(kv: KeyValue, atMs: number): void {
    const job = parseJobKey(kv.keyText);
    if (job?.isSchedule) this.kinds.of(subjectOf(job.lock, 'exclusive', false));
    this.locks.put(kv, atMs);
  }

  /** Finds the owner while its process and connection exist. */
  async #onAcquired(request: Request): Promise<void> {
    const kind = this.kinds.of(request.subject);
    if (kind !== undefined) kind.acquisitions++;
    memoize(this.#subjects, String(request.token), () => request.subject);
    if (this.#mayLookUp(request)) await this.ownerOf(request);
  }

  /** A point stays in its folder until the watch has shown its hold. */
  #collectPoints(): void {
    for (const name of this.#probe.list('points')) {
      const point = this.#probe.read<ProbedPoint>('points', name);
      if (point === undefined) continue;
      const { token, ...found } = point;
      const subject =
        this.#subjects.get(token) ?? this.locks.holders.find((each) => String(each.token) === token)?.subject;
      if (subject === undefined) continue;
      const kind = this.kinds.of(subject);
      if (kind !== undefined) addPoint(kind, { ...found, isHit: false });
      this.#probe.remove('points', name);
    }
  }

  #mayLookUp({ identity: { pid }, lease }: Request): boolean {
    if (this.#ownersByPid.get(pid ?? 0) !== undefined || this.#ownersByLease.has(lease)) return true;
    const atMs = this.#journal.elapsedMs;
    if (atMs < this.#nextLookupMs) return false;
    this.#nextLookupMs = atMs + lookupIntervalMs;
    return true;
  }

  async #onEnded(request: Request, cause: string | undefined, atMs: number): Promise<void> {
    const { subject, token, lease, createdMs, heldSinceMs = atMs } = request;
    const { type, lock } = subject;
    if (cause === undefined && atMs - heldSinceMs < longHoldMs && !this.#mayLookUp(request)) return;
    const copy = (await this.ownerOf(request))?.number;
    if (copy !== undefined) this.#holds.add({ copy, lock, fromMs: heldSinceMs, toMs: atMs });
    if (cause === undefined) return;
    this.lostLockCount++;
    if (type === 'election') this.lostLeadershipCount++;
    const fault = findFault(this.#faults, { copy, fromMs: createdMs, toMs: atMs })?.text;
    const lost = { atMs, copy, type, lock, token: String(token), lease: lease.toString(16), cause, fault };
    if (this.lostLocks.push(lost) > lostLocksMax) this.lostLocks.shift();
    this.#unreported.push(lost);
    this.#reportTimer ??= setTimeout(() => this.reportLosses(), groupMsMax);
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
    if (cache.size >= cachedMax) cache.delete(oldest);
    cache.set(key, compute());
  }
  return cache.get(key) as Value;
}

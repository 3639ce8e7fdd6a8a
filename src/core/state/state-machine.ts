/**
 * The replicated state machine. It applies committed Raft entries in order and returns one outcome per command.
 *
 * The state consists of the keys (`KvStore`), leases (`Lessor`), users and roles (`AuthStore`), alarms, member
 * attributes and a few scalars. `apply.ts` dispatches each command to one of them. Applying is deterministic (D1, D2):
 * it uses no clock, configuration, randomness or I/O. The proposer puts any value that depends on those, such as a
 * password hash, into the command.
 *
 * All state is in memory. Each part queues a backend record for every change, and the node periodically flushes them
 * with `takeBackendBatch`. At startup, `StateLoader` rebuilds the state from the backend, and the log after it is
 * replayed.
 *
 * Long operations run in steps, so that a large txn or range does not block heartbeats.
 *
 * Invariants: L2 (ended leases stay ended), L5 (revokes delete keys atomically), L6 (checkpoints never add lease time),
 * L8 (outdated lease commands are ignored), L10 (unique lease IDs), L13 (expiry applies only in its term), K2 (one
 * revision per modifying command), K6 (exact reads at retained revisions), D1 (replicas have identical state),
 * D3 (replay is idempotent), S2 (corrupt data is never used), S5 (growth stops before space runs out).
 */

import { assert } from '../../base/assert.ts';
import { type ByteString, emptyBytes } from '../../base/bytes.ts';
import { runToCompletion, type Steps } from '../../base/steps.ts';
import type { LeaseObserver } from '../lessor/apply.ts';
import { Lessor } from '../lessor/lessor.ts';
import { allLeases, listLeaseKeys, listLeases } from '../lessor/list.ts';
import { type LeaseSearch, searchLeases } from '../lessor/search.ts';
import { decodeMembership } from '../raft/confchange/membership.ts';
import type { Entry, Index, Term } from '../raft/entry.ts';
import type { BackendBatch, BackendRecord } from '../store/backend.ts';
import { unpackCommandsInSteps } from '../store/commands/codec.ts';
import type { LeaseId, OriginatedCommand, Range, Txn } from '../store/commands/command.ts';
import type { AppliedCommand, RangeResult, TxnResult } from '../store/commands/outcome.ts';
import type { LoadedVersions } from '../store/load/loaded-versions.ts';
import type { Compaction } from '../store/mvcc/compaction.ts';
import { hashKv, type KvHash } from '../store/mvcc/hash-kv.ts';
import type { History } from '../store/mvcc/history.ts';
import { type RequestRange, requestInterval } from '../store/mvcc/key-index.ts';
import { KvStore, type Rejection } from '../store/mvcc/kv-store.ts';
import { KeyTable } from '../store/mvcc/memory/key-table.ts';
import type { KeyVersion } from '../store/mvcc/memory/key-version.ts';
import { MemoryCheck } from '../store/mvcc/memory-check.ts';
import { OpenRead } from '../store/mvcc/open-read.ts';
import { findKey, readRange, readRangeInSteps } from '../store/mvcc/reads.ts';
import { Revisions } from '../store/mvcc/revision.ts';
import { executeReadOnlyTxn, isReadOnly } from '../store/mvcc/txn.ts';
import { type BackendMeta, metaRecord } from '../store/records/meta-record.ts';
import { PackedOps, toOpsPart } from '../store/records/packed-ops.ts';
import { RecordSum } from '../store/records/record-sum.ts';
import { sealRecord } from '../store/records/records.ts';
import { type StateCounters, stateDigest } from '../store/records/state-digest.ts';
import type { WriteQueue } from '../store/records/write-queue.ts';
import { Scalars } from '../store/scalars.ts';
import type { TeamUsage } from '../store/team-usage.ts';
import { Alarms } from './alarms.ts';
import { applyCommands, type StateParts } from './apply.ts';
import { Authorizer } from './auth/authorizer.ts';
import { AuthStore } from './auth/store.ts';
import { MemberAttributes } from './member-attributes.ts';
import { StateSnapshot } from './snapshot.ts';

export type { LeaseObserver } from '../lessor/apply.ts';

/** Charged to each backend batch for its meta record. */
const metaRecordBytes = 64;

export class StateMachine {
  /** The memory of all keys and their versions, which the key store and the lessor share. */
  readonly keyTable = new KeyTable();
  readonly lessor: Lessor;
  readonly alarms = new Alarms();
  readonly users = new AuthStore();
  readonly authorizer: Authorizer;
  readonly teamUsage: TeamUsage;
  readonly scalars = new Scalars();
  readonly #revisions = new Revisions();
  readonly #kv: KvStore;
  readonly memberAttributes = new MemberAttributes();
  readonly #smallStores = [this.memberAttributes, this.alarms, this.users, this.scalars];
  readonly #openReads = new Set<OpenRead<unknown>>();
  /** The write queues of all parts except the lessor, and each part's sum of record hashes. */
  readonly #queues: readonly WriteQueue[];
  readonly #sums: readonly RecordSum[];
  readonly #parts: StateParts;
  /** The commands of the entry that is being applied in steps, or undefined between entries. */
  #inProgress: readonly OriginatedCommand[] | undefined;
  #appliedIndex: Index = 0;
  #appliedTerm: Term = 0;
  #configuration: Uint8Array = emptyBytes;
  /** The applied index at the end of the last backend batch. */
  #lastBatchIndex = 0;

  /** Creates an empty state. `seed` is a secret uint32 for the hash tables, and is not replicated. */
  constructor(seed?: number) {
    this.lessor = new Lessor(this.keyTable, seed);
    this.#kv = new KvStore(this.keyTable, this.#revisions, this.lessor, this.scalars, seed);
    this.teamUsage = this.#kv.teamUsage;
    this.authorizer = new Authorizer(this.users, this.lessor);
    const { lessor, memberAttributes: members, alarms, users, authorizer, scalars } = this;
    this.#parts = { lessor, kv: this.#kv, members, alarms, users, authorizer, scalars, openReads: this.#openReads };
    this.#queues = [this.#kv, ...this.#smallStores].map(({ records }) => records);
    this.#sums = [lessor.sum, ...this.#queues.map(({ sum }) => sum)];
  }

  // ── position, size, digest ──

  get appliedIndex(): Index {
    return this.#appliedIndex;
  }

  /** False while an entry is partly applied. */
  get isBetweenEntries(): boolean {
    return this.#inProgress === undefined;
  }

  /** The commands of the partly applied entry. Empty until they are decoded. */
  get commandsInProgress(): readonly OriginatedCommand[] {
    return this.#inProgress ?? [];
  }

  get appliedTerm(): Term {
    return this.#appliedTerm;
  }

  /** The store's revision; 1 before the first write, as in etcd. */
  get revision(): number {
    return this.#revisions.current;
  }

  /** Lower revisions cannot be read. -1 if the store was never compacted. */
  get compactRevision(): number {
    return this.#revisions.compacted;
  }

  /** The last compaction and its sweep. */
  get compaction(): Compaction {
    return this.#kv.compaction;
  }

  /** Payload of the last applied configuration entry, unchanged; empty before the first. */
  get configuration(): Uint8Array {
    return this.#configuration;
  }

  get keyCount(): number {
    return this.#kv.index.liveCount;
  }

  /** Quota bytes: keys, values and their history, leases and users. */
  get sizeBytes(): number {
    return this.#kv.sizeBytes + this.lessor.sizeBytes + this.users.sizeBytes;
  }

  /** `sizeBytes` without the history: replaced values, and deleted keys with their tombstones. */
  get liveBytes(): number {
    return this.#kv.liveBytes + this.lessor.sizeBytes + this.users.sizeBytes;
  }

  /**
   * A hash of the whole state, which members compare to detect corruption. It is cheap: the parts keep running sums.
   */
  digest(): string {
    return stateDigest(this.#sums, this.#counters());
  }

  #counters(): StateCounters {
    return {
      revision: this.revision,
      compactRevision: this.compactRevision,
      sweep: this.compaction.position,
      swept: this.#kv.swept.hex(),
      stamps: this.lessor.lastStamp,
      configuration: this.#configuration,
    };
  }

  /** Digests of different members are comparable only at the same index. */
  digestAtIndex(): { readonly index: Index; readonly digest: string } {
    return { index: this.#appliedIndex, digest: this.digest() };
  }

  // ── reads ──

  hasLockKeys(range: RequestRange): boolean {
    const { from, to } = requestInterval(range);
    // `slots` returns undefined if it finds more keys than the given maximum.
    return this.#kv.index.locks.slots(from, to, 0) === undefined;
  }

  /** Events by revision, for watchers. */
  get history(): History {
    return this.#kv.history;
  }

  /** Reads a range at the current revision, or at an older one that is not compacted. */
  range(range: Range): RangeResult | Rejection {
    return readRange(this.#kv, range);
  }

  /** Reads a single key without copying it. */
  readonly findKey = (range: Range) => findKey(this.#kv, range);

  /** Starts a read that runs in steps while entries continue to be applied. The caller must close it. */
  openRange(range: Range): OpenRead<RangeResult | Rejection> {
    return new OpenRead(this.#openReads, range, this.revision, readRangeInSteps(this.#kv, range));
  }

  openTxn(txn: Txn): OpenRead<TxnResult | Rejection> {
    assert(isReadOnly(txn), 'K4: a txn that bypasses the log must be read-only');
    return new OpenRead(this.#openReads, txn, this.revision, executeReadOnlyTxn(this.#kv, txn));
  }

  readonly valueBytes = (key: Uint8Array): number => this.#kv.valueBytes(key);

  set changesPerStep(count: number) {
    this.#kv.changesPerStep = count;
  }

  /** Sets all step sizes, for tests. */
  set stepSize(size: number) {
    this.#kv.keysPerStep = size;
    this.#kv.changesPerStep = size;
    this.keyTable.blocks.slackBytes = size;
  }

  /** The newest version of each live key, in key order. Used by snapshot restore. */
  readonly liveVersions = (): Iterable<KeyVersion> => this.#kv.index.liveVersions();

  /** The newest versions of the first `count` keys from `from` on, including deleted keys. */
  readonly newestVersionsFrom = (from: ByteString, count: number) => this.#kv.index.newestFrom(from, count);

  /** All live leases, ascending. */
  readonly leases = () => allLeases(this.lessor);

  /** Lease queries that run in steps. Entries may be applied between steps. */
  readonly listLeasesInSteps = () => listLeases(this.lessor);
  readonly listLeaseKeysInSteps = (id: LeaseId) => listLeaseKeys(this.lessor, id);
  readonly findLeases = (search: LeaseSearch) => searchLeases(this.lessor, this.#kv.index, search);

  /** Computes etcd's HashKV at `revision`, or at the current revision if it is 0. */
  readonly hashKv = (revision: number): Steps<KvHash | Rejection> => hashKv(this.#kv, revision);

  /**
   * Starts a scan that compares the keys in memory with their sum of hashes, replacing any previous scan. The small
   * parts of the state are compared at once, and the result is undefined if one of them is corrupt.
   */
  startMemoryCheck(): MemoryCheck | undefined {
    if (!this.#smallStores.every(({ matchesDigest }) => matchesDigest)) return undefined;
    const kv = this.#kv;
    kv.memoryCheck = new MemoryCheck(kv.index, this.revision, kv.records.sum);
    return kv.memoryCheck;
  }

  // ── backend ──

  /** Approximate size of the next backend batch, or 0 if nothing was applied since the last one. */
  get pendingBackendBytes(): number {
    if (this.#appliedIndex === this.#lastBatchIndex) return 0;
    const queuedBytes = this.#queues.reduce((sum, queue) => sum + queue.pendingBytes, 0);
    return metaRecordBytes + this.lessor.pendingBackendBytes + queuedBytes;
  }

  /**
   * Returns the changes since the last batch plus the meta record, or undefined if nothing was applied. Valid until the
   * next call.
   */
  takeBackendBatch(): BackendBatch | undefined {
    if (this.#appliedIndex === this.#lastBatchIndex) return undefined;
    assert(this.isBetweenEntries, 'D3: a backend batch must hold whole entries');
    const { appliedIndex } = this;
    const meta = this.#metaRecord();
    const queued = this.#queues.map((queue) => queue.drain());
    const ops = new PackedOps([toOpsPart(this.lessor.drainBackendOps()), ...queued, toOpsPart([meta])]);
    this.#lastBatchIndex = appliedIndex;
    return { ops, appliedIndex };
  }

  /** Returns a point-in-time snapshot without copying keys or leases. The caller must close it. */
  snapshot(): StateSnapshot {
    assert(this.isBetweenEntries, 'D3: a snapshot must hold whole entries');
    const others = this.#smallStores.flatMap((store) => store.allRecords()).map(sealRecord);
    return new StateSnapshot(this.#metaRecord(), this.lessor.snapshot(), this.keyTable.blocks, others);
  }

  /** The record that ends every batch and describes the state as a whole: its position in the log, and its digest. */
  #metaRecord(): BackendRecord {
    const { appliedIndex, appliedTerm } = this;
    return sealRecord(metaRecord({ appliedIndex, appliedTerm, digest: this.digest(), ...this.#counters() }));
  }

  /** Restores the meta record for `StateLoader`. Returns false if the sweep position is invalid. */
  restoreMeta(meta: BackendMeta): boolean {
    this.#appliedIndex = meta.appliedIndex;
    this.#appliedTerm = meta.appliedTerm;
    this.#lastBatchIndex = meta.appliedIndex;
    this.#configuration = meta.configuration;
    this.#revisions.restore(meta.revision, meta.compactRevision);
    this.#kv.swept.addSum(RecordSum.fromHex(meta.swept));
    if (!this.compaction.restore(meta.sweep)) return false;
    this.history.restart(this.compaction.start);
    return true;
  }

  readonly restoreKeys = (loaded: LoadedVersions, sum: RecordSum) => this.#kv.restore(loaded, sum);

  // ── apply ──

  apply(entry: Entry, observer?: LeaseObserver, commands?: readonly OriginatedCommand[]): readonly AppliedCommand[] {
    return runToCompletion(this.applyInSteps(entry, observer, commands));
  }

  /**
   * Applies the next log entry, and returns the outcome of each command in order. Between steps, the state may be used
   * only to read keys. Pass `commands` if the entry is already decoded.
   */
  *applyInSteps(
    entry: Entry,
    observer?: LeaseObserver,
    commands?: readonly OriginatedCommand[],
  ): Steps<readonly AppliedCommand[]> {
    assert(this.isBetweenEntries, 'D1: an entry must be fully applied before the next one');
    assert(entry.index === this.#appliedIndex + 1, 'D1: entries must be applied in order, each once');
    assert(entry.term >= this.#appliedTerm, 'R2: entry terms must not decrease');
    let applied: readonly AppliedCommand[] = [];
    if (entry.kind === 'configuration') this.#configuration = applyConfiguration(this.#parts, entry.payload);
    else if (entry.kind === 'commands') {
      this.#inProgress = commands ?? [];
      if (commands === undefined) this.#inProgress = yield* unpackCommandsInSteps(entry.payload);
      applied = yield* applyCommands(this.#parts, this.#inProgress, entry.term, observer);
      this.#inProgress = undefined;
    }
    this.#appliedIndex = entry.index;
    this.#appliedTerm = entry.term;
    return applied;
  }
}

/**
 * Applies a configuration entry by dropping the attributes and alarms of removed members. The initial configuration has
 * no effect, so that old logs replay to the same state (D1). Returns a copy of the payload, which must outlive the
 * log's buffer.
 */
function applyConfiguration({ members, alarms }: StateParts, payload: Uint8Array): Uint8Array {
  const membership = decodeMembership(payload);
  if (membership?.change !== undefined) {
    const memberIds = new Set(membership.members.map(({ id }) => id));
    members.retain(memberIds);
    alarms.retain(memberIds);
  }
  return Uint8Array.from(payload);
}

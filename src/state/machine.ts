/**
 * The state machine: committed entries in, outcomes out; the same on every member, byte for byte (D1, D2). Owns the order in which an
 * entry's commands take effect, and the indexes and digest of the whole state. lease.ts applies them to leases, kv.ts and txn.ts to keys.
 * It uses no clock, option or chance: the proposer does, and writes the results into the command.
 * Invariants: L2, L5, L6, L8, L10, L13, K2, K6, D1, D3, S2, S5.
 */

import { assert } from '../base/assert.ts';
import { emptyBytes } from '../base/bytes.ts';
import { finish, type Steps } from '../base/steps.ts';
import type { Entry, Index, Term } from '../store/entry.ts';
import { type ImageBatch, imageWriteBytesMax } from '../store/image.ts';
import { Alarms } from './alarms.ts';
import { Permits } from './auth/permits.ts';
import { Users } from './auth/users.ts';
import { unpacking } from './codec.ts';
import type { LeaseId, OriginatedCommand, Range, Txn } from './command.ts';
import type { Compaction } from './compaction.ts';
import { RecordSum } from './digest.ts';
import { executingAll, type StateParts } from './execute.ts';
import { hashingKv, type KvHash } from './hash-kv.ts';
import type { History } from './history.ts';
import { type ImageMeta, metaRecord } from './image-meta.ts';
import type { ImageQueue } from './image-queue.ts';
import { firstKeyOf, sealed } from './image-records.ts';
import type { KeyVersion } from './key-version.ts';
import { Kv, type Refused } from './kv.ts';
import type { LeaseObserver } from './lease.ts';
import { allLeases, readingLeaseKeys, readingLeases } from './lease-lists.ts';
import { findingLeases, type LeaseSearch } from './lease-search.ts';
import { Lessor } from './lessor.ts';
import type { LoadedVersions } from './loaded-versions.ts';
import { applyMemberList } from './member-list.ts';
import { Members } from './members.ts';
import { Numbers } from './numbers.ts';
import { OpenRead } from './open-read.ts';
import type { AppliedCommand, RangeResult, TxnResult } from './outcome.ts';
import { PackedOps, partOf } from './packed-ops.ts';
import { findKey, read, reading } from './reads.ts';
import { Recount } from './recount.ts';
import { Revisions } from './revision.ts';
import { type StateCounters, stateDigest } from './state-digest.ts';
import { StateSnapshot } from './state-snapshot.ts';
import { isReadOnly, readingTxn } from './txn.ts';

export type { LeaseObserver } from './lease.ts';

export class Machine {
  readonly lessor: Lessor;
  readonly alarms = new Alarms();
  readonly users = new Users();
  readonly permits: Permits;
  readonly numbers = new Numbers();
  readonly #revisions = new Revisions();
  readonly #kv: Kv;
  /** What members have published. */
  readonly published = new Members();
  readonly #openReads = new Set<OpenRead<unknown>>();
  /** Records of all parts but the leases, and the sums of all. */
  readonly #queues: readonly ImageQueue[];
  readonly #sums: readonly RecordSum[];
  readonly #parts: StateParts;
  #underWay: readonly OriginatedCommand[] | undefined;
  #appliedIndex: Index = 0;
  #appliedTerm: Term = 0;
  #configuration: Uint8Array = emptyBytes;
  /** Where the last batch taken ends. */
  #taken = { index: 0, revision: 1 };

  /** An empty state, before the first entry. `seed`: a uint32 unknown to clients, not part of the state (`Lessor`). */
  constructor(seed?: number) {
    this.lessor = new Lessor(seed);
    this.#kv = new Kv(this.#revisions, this.lessor, this.numbers, seed);
    this.permits = new Permits(this.users, this.lessor);
    const { lessor, published: members, alarms, users, permits, numbers } = this;
    this.#parts = { lessor, kv: this.#kv, members, alarms, users, permits, numbers, openReads: this.#openReads };
    this.#queues = [this.#kv, members, alarms, users, numbers].map(({ records }) => records);
    this.#sums = [lessor.sum, ...this.#queues.map(({ sum }) => sum)];
  }

  // ── position, size, digest ───────────────────────────────────────────────────────────────────────────────────────────

  get appliedIndex(): Index {
    return this.#appliedIndex;
  }

  /** Whether no entry is applied in part. */
  get isWhole(): boolean {
    return this.#underWay === undefined;
  }

  /** The commands of an entry that is applied in part; none until they are read. */
  get underWay(): readonly OriginatedCommand[] {
    return this.#underWay ?? [];
  }

  get appliedTerm(): Term {
    return this.#appliedTerm;
  }

  /** The store's revision; 1 before the first write, as in etcd. */
  get revision(): number {
    return this.#revisions.current;
  }

  /** Lower revisions are refused; -1: never compacted. */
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

  /** Number of keys with a value. */
  get keyCount(): number {
    return this.#kv.index.liveCount;
  }

  /** Quota bytes: keys, values and their history, leases and users. */
  get sizeBytes(): number {
    return this.#kv.sizeBytes + this.lessor.sizeBytes + this.users.sizeBytes;
  }

  /** Hash of the whole state, 32 hexadecimal digits. Without the applied index: equal states give equal digests (D1). */
  digest(): string {
    return stateDigest(this.#sums, this.#counters());
  }

  #counters(): StateCounters {
    return {
      revision: this.revision,
      compactRevision: this.compactRevision,
      sweep: this.compaction.position,
      swept: this.#kv.swept.hex(),
      stamps: this.lessor.stampsGiven,
      configuration: this.#configuration,
    };
  }

  /** The digest with its index: two members compare digests at equal indexes. */
  digestAtIndex(): { readonly index: Index; readonly digest: string } {
    return { index: this.#appliedIndex, digest: this.digest() };
  }

  // ── reads ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Events by revision, for watchers. */
  get history(): History {
    return this.#kv.history;
  }

  /** Reads the present, or the end of an older revision that is not compacted. */
  range(range: Range): RangeResult | Refused {
    return read(this.#kv, range);
  }

  /** The same for a range of one key, without a copy. */
  readonly findKey = (range: Range) => findKey(this.#kv, range);

  /** Executes a read-only txn on the current state. */
  readTxn(txn: Txn): TxnResult | Refused {
    return finish(this.#readingTxn(txn));
  }

  /** The same in steps, with entries applied in between. Close it. */
  openRange(range: Range): OpenRead<RangeResult | Refused> {
    return new OpenRead(this.#openReads, range, this.revision, reading(this.#kv, range));
  }

  openTxn(txn: Txn): OpenRead<TxnResult | Refused> {
    return new OpenRead(this.#openReads, txn, this.revision, this.#readingTxn(txn));
  }

  #readingTxn(txn: Txn): Steps<TxnResult | Refused> {
    assert(isReadOnly(txn), 'K4: only what is in the log changes the state');
    return readingTxn(this.#kv, txn);
  }

  /** Length of a key's value; 0 without one. */
  readonly valueBytes = (key: Uint8Array): number => this.#kv.valueBytes(key);

  /** Sets how many changes a step makes. */
  set changesPerStep(count: number) {
    this.#kv.changesPerStep = count;
  }

  /** Sets how much any step does, for tests. */
  set stepSize(size: number) {
    this.#kv.keysPerStep = size;
    this.#kv.changesPerStep = size;
    this.lessor.keys.blocks.slackBytes = size;
  }

  /** The newest version of each key with a value, ascending. For a restore. */
  readonly liveVersions = (): Iterable<KeyVersion> => this.#kv.index.liveVersions();

  /** All live leases, ascending. */
  readonly leases = () => allLeases(this.lessor);

  /** Keys attached to a lease, in byte order. */
  readonly leaseKeys = (id: LeaseId): Uint8Array[] => this.lessor.keysOf(id);

  /** The same lists in steps, between which entries may be applied. */
  readonly readingLeases = () => readingLeases(this.lessor);
  readonly readingLeaseKeys = (id: LeaseId) => readingLeaseKeys(this.lessor, id);
  readonly findingLeases = (search: LeaseSearch) => findingLeases(this.lessor, this.#kv.index, search);

  /** Hash over the keys as of `revision` (0: now), equal on all members that hold it. In steps, as above. */
  readonly hashingKv = (revision: number): Steps<KvHash | Refused> => hashingKv(this.#kv, revision);

  /** Begins a new check of the state in memory and drops the previous one. Undefined if another part is corrupt already. */
  recount(): Recount | undefined {
    if (![this.alarms, this.published, this.users, this.numbers].every(({ isSound }) => isSound)) return undefined;
    const kv = this.#kv;
    kv.recount = new Recount(kv.index, this.revision, kv.records.sum);
    return kv.recount;
  }

  // ── image ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Approximate size of the next `takeImageBatch`; 0 if nothing was applied since the last one. */
  get pendingImageBytes(): number {
    if (this.#appliedIndex === this.#taken.index) return 0;
    return this.#queues.reduce((sum, queue) => sum + queue.pendingBytes, 64 + this.lessor.pendingImageBytes);
  }

  /** All changes since the last batch, with the meta record; undefined if nothing was applied since. Valid until the next one. */
  takeImageBatch(): ImageBatch | undefined {
    if (this.#appliedIndex === this.#taken.index) return undefined;
    assert(this.isWhole, 'D3: an image holds whole entries');
    const { appliedIndex, appliedTerm } = this;
    const newFrom = this.pendingImageBytes > imageWriteBytesMax ? firstKeyOf(this.#taken.revision + 1) : undefined;
    const meta = sealed(metaRecord({ appliedIndex, appliedTerm, digest: this.digest(), ...this.#counters() }));
    const queued = this.#queues.map((queue) => queue.drain());
    const ops = new PackedOps([partOf(this.lessor.drainImageOps()), ...queued, partOf([meta])]);
    this.#taken = { index: appliedIndex, revision: this.revision };
    return { ops, appliedIndex, newFrom };
  }

  /** The complete image of the current state, without a copy of keys or leases. Close it. */
  snapshot(): StateSnapshot {
    assert(this.isWhole, 'D3: a snapshot holds whole entries');
    const { appliedIndex, appliedTerm, lessor } = this;
    const meta = metaRecord({ ...this.#counters(), appliedIndex, appliedTerm, digest: this.digest() });
    const others = [this.published, this.alarms, this.users, this.numbers].flatMap((part) => part.allRecords());
    return new StateSnapshot(sealed(meta), lessor.snapshot(), lessor.keys.blocks, others.map(sealed));
  }

  /** Restores the meta record's values; false if the sweep's position is impossible. For `MachineLoader`, like the next method. */
  restoreMeta(meta: ImageMeta): boolean {
    this.#appliedIndex = meta.appliedIndex;
    this.#appliedTerm = meta.appliedTerm;
    this.#taken = { index: meta.appliedIndex, revision: meta.revision };
    this.#configuration = meta.configuration;
    this.#revisions.restore(meta.revision, meta.compactRevision);
    this.#kv.swept.addSum(RecordSum.fromHex(meta.swept));
    if (!this.compaction.restore(meta.sweep)) return false;
    this.history.restart(this.compaction.start);
    return true;
  }

  /** One step of the work that a load leaves for later (`key-lookup.ts`). Returns whether more are needed. */
  readonly hashMoreKeys = (): boolean => this.#kv.index.hashMore(this.#kv.keysPerStep);

  /** As `Kv.restoring`. */
  readonly restoringKeys = (loaded: LoadedVersions, sum: RecordSum) => this.#kv.restoring(loaded, sum);

  // ── apply ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Applies the next entry of the log at once. Arguments as for `applying`. */
  apply(entry: Entry, observer?: LeaseObserver, commands?: readonly OriginatedCommand[]): readonly AppliedCommand[] {
    return finish(this.applying(entry, observer, commands));
  }

  /**
   * Applies the next entry of the log, in steps. Returns an outcome for each command, in order. In a pause only reads of keys may use this
   * state. `commands`: the entry's, if already decoded.
   */
  *applying(
    entry: Entry,
    observer?: LeaseObserver,
    commands?: readonly OriginatedCommand[],
  ): Steps<readonly AppliedCommand[]> {
    assert(this.isWhole, 'D1: an entry is whole before the next one');
    assert(entry.index === this.#appliedIndex + 1, 'D1: entries are applied in order, each once');
    assert(entry.term >= this.#appliedTerm, 'R2: terms do not go back along the log');
    let applied: readonly AppliedCommand[] = [];
    if (entry.kind === 'configuration') this.#configuration = applyMemberList(this.#parts, entry.payload);
    else if (entry.kind === 'commands') {
      this.#underWay = commands ?? [];
      if (commands === undefined) this.#underWay = yield* unpacking(entry.payload);
      applied = yield* executingAll(this.#parts, this.#underWay, entry.term, observer);
      this.#underWay = undefined;
    }
    this.#appliedIndex = entry.index;
    this.#appliedTerm = entry.term;
    return applied;
  }
}

/**
 * A naive reference model of the state machine. It copies a Map at every revision and finds a lease's keys by scanning.
 * It shares only types with the implementation.
 */

import type { Membership } from '../../../../src/core/raft/confchange/membership.ts';
import type { Caller } from '../../../../src/core/store/commands/caller.ts';
import type {
  Command,
  Compare,
  DeleteRange,
  Put,
  Range,
  StampedLease,
  Txn,
} from '../../../../src/core/store/commands/command.ts';
import { type DeleteCause, type DeleteInfo, deleteCauses } from '../../../../src/core/store/mvcc/delete-cause.ts';
import { AuthModel } from '../auth/auth-model.ts';
import { text } from './commands.ts';

export interface ModelValue {
  readonly key: string;
  readonly value: string;
  readonly create: number;
  readonly mod: number;
  readonly version: number;
  readonly lease: bigint;
}
export interface ModelEvent {
  readonly type: 'put' | 'delete';
  readonly key: string;
  readonly now: ModelValue | undefined;
  /** The value before the whole revision. Undefined for a put that creates the key. */
  readonly before: ModelValue | undefined;
  /** Set for a deletion if the data format records causes. */
  readonly deleteInfo?: DeleteInfo | undefined;
}
interface ModelLease {
  stamp: number;
  readonly granted: number;
  /** Whether the lease is removed with its last key. */
  readonly isKeyBound?: boolean;
  remaining: number;
}
export interface TxnLeaseChanges {
  readonly created: { readonly id: bigint; readonly ttlMs: number }[];
  readonly emptied: bigint[];
}
/** A change and its quota size. */
interface ModelVersion {
  readonly key: string;
  readonly position: Position;
  readonly isTombstone: boolean;
  readonly bytes: number;
}
interface Position {
  readonly revision: number;
  readonly sub: number;
}
type Keys = Map<string, ModelValue>;
const byKey = (a: { key: string }, b: { key: string }) => (a.key < b.key ? -1 : 1);

function inRange(key: string, from: string, end: string): boolean {
  if (end === '') return key === from;
  return key >= from && (end === '\0' || key < end);
}

function precedes(a: Position, b: Position): boolean {
  return a.revision < b.revision || (a.revision === b.revision && a.sub < b.sub);
}

/** Of the generated keys, only `key/N` with the lease N has the form of a lock's. */
const isLock = (key: string, lease: bigint): boolean => key === `key/${lease}`;

export class Model {
  revision = 1;
  stamps = 0;
  keys: Keys = new Map();
  readonly past = new Map<number, Keys>([[1, new Map()]]);
  readonly events = new Map<number, ModelEvent[]>();
  readonly leases = new Map<bigint, ModelLease>();
  readonly members = new Map<bigint, { name: string; clientUrls: readonly string[] }>();
  /** `member/kind` of each raised alarm. */
  readonly alarms = new Set<string>();
  readonly users = new AuthModel();
  compacted = -1;
  isRecovering = false;
  /** The state's data format. */
  format = 0;
  frozenMs = 0;
  sweepAt: Position | undefined;
  /** In revision order. */
  versions: ModelVersion[] = [];
  /** The leases that the last command granted in a txn, and those it removed by detaching their last key. */
  txnLeases: TxnLeaseChanges = { created: [], emptied: [] };
  #wait = { leftMs: 0, onlyLocksMs: 0 };
  /** The revisions that were skipped are those strictly between `after` and `before`. */
  readonly #gaps: { readonly after: number; readonly before: number }[] = [];
  #pending: ModelEvent[] = [];
  /** Leases that lost a key in this command. */
  readonly #detached = new Set<bigint>();

  select(from: string, end: string, keys = this.keys): ModelValue[] {
    return [...keys.values()].filter((kv) => inRange(kv.key, from, end)).sort(byKey);
  }

  /** Returns the events of a revision that are visible to watchers. */
  eventsOf(revision: number, compacted = this.compacted): ModelEvent[] {
    if (revision < compacted) return [];
    const events = this.events.get(revision) ?? [];
    return revision > compacted ? events : events.map((event) => ({ ...event, before: undefined }));
  }

  /** Returns `revision + 1`, unless that was skipped. */
  nextRevision(revision: number): number {
    return this.#gaps.find(({ after, before }) => revision >= after && revision < before)?.before ?? revision + 1;
  }

  /** Yields the revisions above `after`, up to and including `last`, without those that were skipped. */
  *revisions(after: number, last = this.revision): Generator<number> {
    for (let next = this.nextRevision(after); next <= last; next = this.nextRevision(next)) yield next;
  }

  get sizeBytes(): number {
    return this.versions.reduce((sum, { bytes }) => sum + bytes, 64 * this.leases.size);
  }

  get liveBytes(): number {
    return this.select('', '\0').reduce((sum, kv) => sum + 64 + kv.key.length + kv.value.length, 64 * this.leases.size);
  }

  keysOf(id: bigint): string[] {
    return this.select('', '\0')
      .filter((kv) => kv.lease === id)
      .map((kv) => kv.key);
  }

  /** `caller` matters only if authentication is enabled. */
  apply(command: Command, term: number, caller?: Caller): unknown {
    this.txnLeases = { created: [], emptied: [] };
    const result = this.users.denial(caller, command, (id) => this.keysOf(id)) ?? this.#execute(command, term);
    this.#commit();
    this.#removeEmptied();
    return { ...(typeof result === 'string' ? { reason: result } : { result }), revision: this.revision };
  }

  /** Applies a membership change, which drops the attributes and alarms of removed members. */
  applyMembership(list: Membership | undefined): void {
    if (list?.change === undefined) return;
    const isGone = (id: bigint) => list.members.every((member) => member.id !== id);
    for (const id of this.members.keys()) if (isGone(id)) this.members.delete(id);
    for (const alarm of this.alarms) if (isGone(BigInt(alarm.split('/')[0] ?? ''))) this.alarms.delete(alarm);
  }

  #commit(): void {
    if (this.#pending.length === 0) return;
    this.revision += 1;
    this.past.set(this.revision, new Map(this.keys));
    this.events.set(this.revision, this.#pending);
    for (const [sub, { key, now }] of this.#pending.entries()) {
      const bytes = 64 + key.length + (now?.value.length ?? 0);
      this.versions.push({ key, position: { revision: this.revision, sub }, isTombstone: now === undefined, bytes });
    }
    this.#pending = [];
  }

  /** CORRUPT blocks all writes, and NOSPACE blocks puts and grants. Neither blocks checkpoints or clears. */
  #checkAlarms(command: Command): string | undefined {
    const raised = (kind: string) => [...this.alarms].some((alarm) => alarm.endsWith(kind));
    const typesOf = (one: Command | Range): string[] =>
      one.type === 'txn' ? [...one.success, ...one.failure].flatMap(typesOf) : [one.type];
    const does = (...types: string[]) => typesOf(command).some((type) => types.includes(type));
    // As in etcd, a nested txn counts as a write.
    const isNested = command.type === 'txn' && [...command.success, ...command.failure].some((op) => op.type === 'txn');
    const writes = isNested || does('grant', 'revoke', 'put', 'deleteRange', 'expire', 'compact');
    if (raised('corrupt') && writes) return 'corrupt';
    const adds = command.type === 'authChange' && /^(add|grantPermission)/.test(command.action);
    return raised('noSpace') && (adds || does('grant', 'put')) ? 'noSpace' : undefined;
  }

  #execute(command: Command, term: number): unknown {
    const alarmError = this.#checkAlarms(command);
    if (alarmError !== undefined) return alarmError;
    const leasedPuts = (one: Command | Range): Put[] => {
      if (one.type === 'txn') return [...one.success, ...one.failure].flatMap(leasedPuts);
      return one.type === 'put' && one.lease !== 0n ? [one] : [];
    };
    const { leftMs, onlyLocksMs } = this.#wait;
    if (leftMs > 0 && leasedPuts(command).some(({ key, lease }) => isLock(text(key), lease))) return 'locksWait';
    if (leftMs > onlyLocksMs && leasedPuts(command).length > 0) return 'leasedKeysWait';
    switch (command.type) {
      case 'grant':
        if (command.id === 0n) return 'leaseNotFound';
        if (command.ttlMs < 1 || command.ttlMs > 9e12) return 'leaseTtlTooLarge';
        if (this.leases.has(command.id)) return 'leaseExists';
        this.leases.set(command.id, { stamp: ++this.stamps, granted: command.ttlMs, remaining: 0 });
        return { type: 'grant', id: command.id, ttlMs: command.ttlMs };
      case 'revoke':
        if (!this.leases.has(command.id)) return 'leaseNotFound';
        this.#removeLease(command.id, deleteCauses.revoked);
        return { type: 'done', touched: 1 };
      case 'put':
        if (command.lease !== 0n && !this.leases.has(command.lease)) return 'leaseNotFound';
        if ((command.ignoreLease || command.ignoreValue) && !this.keys.has(text(command.key))) return 'keyNotFound';
        return this.#op(command);
      case 'deleteRange':
        return this.#op(command);
      case 'txn': {
        const before = new Map(this.keys);
        const plan = this.#plan(command, before);
        if (command.leases !== undefined) this.format = Math.max(this.format, 4);
        const offered = new Map(command.leases?.map(({ id, ttlMs }) => [id, ttlMs]));
        const reason = this.#validate(plan, offered);
        if (reason !== undefined) return reason;
        for (const op of plan) {
          if (op.type === 'put' && offered.has(op.lease) && !this.leases.has(op.lease)) {
            this.#grantInTxn(op.lease, offered.get(op.lease) as number);
          }
        }
        return this.#txn(command, before);
      }
      case 'expire':
        if (this.frozenMs > 0) return { type: 'done', touched: 0 };
        if (command.term !== term) return 'wrongTerm';
        return this.#each(command.leases, (_, { id }) => {
          this.#removeLease(id, deleteCauses.expired);
          return true;
        });
      case 'checkpoint':
        if (command.term !== term) return 'wrongTerm';
        return this.#each(command.leases, (lease, { remainingMs }) => {
          if (remainingMs < 1 || remainingMs > lease.granted) return false;
          lease.remaining = remainingMs;
          return true;
        });
      case 'clear':
        if (command.term !== term) return 'wrongTerm';
        return this.#each(command.leases, (lease) => {
          if (lease.remaining === 0) return false;
          lease.remaining = 0;
          lease.stamp = ++this.stamps;
          return true;
        });
      case 'publish':
        this.members.set(command.member, { name: command.name, clientUrls: command.clientUrls });
        return { type: 'done', touched: 1 };
      case 'alarm': {
        const alarm = `${command.member}/${command.kind}`;
        const before = this.alarms.size;
        if (command.action === 'activate') this.alarms.add(alarm);
        else this.alarms.delete(alarm);
        return { type: 'done', touched: Math.abs(this.alarms.size - before) };
      }
      case 'compact':
        return this.#compact(command.revision);
      case 'sweep':
        return { type: 'done', touched: this.#sweep(command) };
      case 'bump':
        return {
          type: 'done',
          touched: command.onlyIfPending && !this.isRecovering ? 0 : this.#bump(command.revision),
        };
      case 'skip': {
        const isRestored = this.isRecovering && this.compacted === this.revision;
        [this.format, this.isRecovering] = [Math.max(this.format, 8), false];
        const touched = this.#skip(command.revision);
        if (touched > 0 && isRestored) this.#compact(command.revision, command.revision);
        return { type: 'done', touched };
      }
      case 'beginWait':
        this.format = 9;
        for (const [id, lease] of [...this.leases].sort(([, a], [, b]) => a.stamp - b.stamp)) {
          const hasLock = [...this.keys].some(([key, kv]) => kv.lease === id && isLock(key, id));
          if (hasLock && lease.remaining > 0) Object.assign(lease, { remaining: 0, stamp: ++this.stamps });
        }
        this.#wait = { leftMs: command.locksMs, onlyLocksMs: command.locksMs - command.leasedKeysMs };
        return { type: 'done', touched: 1 };
      case 'shortenWait': {
        const before = this.#wait.leftMs;
        this.#wait.leftMs = Math.min(before, command.leftMs);
        return { type: 'done', touched: Number(this.#wait.leftMs < before) };
      }
      case 'recordLockTtl':
        this.format = 9;
        return { type: 'done', touched: 1 };
      case 'recover':
        this.isRecovering = true;
        return { type: 'done', touched: 1 };
      case 'authChange':
        return this.users.apply(command);
      case 'raise': {
        const before = this.format;
        this.format = Math.max(before, command.format);
        return { type: 'done', touched: Number(this.format > before) };
      }
      case 'freeze': {
        this.format = Math.max(this.format, 4);
        const [before, ms] = [this.frozenMs, Math.min(Math.max(command.forMs, 0), 3_600_000)];
        this.frozenMs = ms > 0 && ms === before ? ms + 1 : ms;
        return { type: 'done', touched: before > 0 || ms > 0 ? 1 : 0 };
      }
      case 'frozen': {
        const { beforeMs, leftMs } = command;
        if (this.frozenMs === 0 || this.frozenMs !== beforeMs || leftMs >= beforeMs) {
          return { type: 'done', touched: 0 };
        }
        this.frozenMs = leftMs;
        return { type: 'done', touched: 1 };
      }
      default:
        throw new Error('a command without a model');
    }
  }

  /** Only the current values remain, and one deletion at the new revision. */
  #bump(revision: number): number {
    if (revision <= this.revision || revision > 8e15) return 0;
    this.#gaps.push({ after: this.revision, before: revision });
    const newest = new Map(this.versions.map((version) => [version.key, version]));
    this.versions = this.versions.filter((version) => !version.isTombstone && newest.get(version.key) === version);
    this.revision = revision - 1;
    this.compacted = revision;
    this.isRecovering = false;
    this.sweepAt = undefined;
    this.#pending.push({ type: 'delete', key: 'leasehold/restored', now: undefined, before: undefined });
    return 1;
  }

  /** Everything remains, and the new revision has one deletion of the empty key. */
  #skip(revision: number): number {
    if (revision <= this.revision || revision > 8e15) return 0;
    this.#gaps.push({ after: this.revision, before: revision });
    this.revision = revision - 1;
    this.#pending.push({ type: 'delete', key: '', now: undefined, before: undefined });
    return 1;
  }

  isSkipped(revision: number): boolean {
    return this.#gaps.some(({ after, before }) => revision > after && revision < before);
  }

  #compact(requested: number, current = this.revision): unknown {
    if (requested <= this.compacted) return 'compacted';
    if (requested > current) return 'futureRevision';
    const revision = this.nextRevision(requested - 1);
    const last = { revision: Math.max(this.nextRevision(1), this.compacted), sub: 0 };
    const start = this.sweepAt !== undefined && precedes(this.sweepAt, last) ? this.sweepAt : last;
    this.compacted = revision;
    this.sweepAt = start.revision > revision ? undefined : start;
    return { type: 'done', touched: 1 };
  }

  /** Advances to the first change at or after `to`, and removes the tombstones and superseded versions before it. */
  #sweep(to: Position): number {
    const { sweepAt, compacted } = this;
    if (sweepAt === undefined || !precedes(sweepAt, to)) return 0;
    this.sweepAt = undefined;
    for (const [revision, events] of [...this.events].reverse()) {
      for (let sub = events.length - 1; sub >= 0 && revision <= compacted; sub--) {
        if (!precedes({ revision, sub }, to)) this.sweepAt = { revision, sub };
      }
    }
    const end = this.sweepAt ?? { revision: compacted + 1, sub: 0 };
    const kept = this.versions.filter(({ key, position, isTombstone }) => {
      if (position.revision >= compacted || !precedes(position, end)) return true;
      const isSuperseded = this.versions.some(
        (b) => b.key === key && precedes(position, b.position) && precedes(b.position, end),
      );
      return !isSuperseded && !isTombstone;
    });
    const gone = this.versions.length - kept.length;
    this.versions = kept;
    return gone;
  }

  #each<L extends StampedLease>(leases: readonly L[], touch: (lease: ModelLease, given: L) => boolean): unknown {
    let touched = 0;
    for (const given of leases) {
      const lease = this.leases.get(given.id);
      if (lease !== undefined && lease.stamp === given.stamp && touch(lease, given)) touched += 1;
    }
    return { type: 'done', touched };
  }

  #removeLease(id: bigint, cause: DeleteCause): void {
    for (const key of this.keysOf(id)) this.#delete(key, { cause, lease: id });
    this.leases.delete(id);
    this.#commit();
  }

  #grantInTxn(id: bigint, ttlMs: number): void {
    this.leases.set(id, { stamp: ++this.stamps, granted: ttlMs, remaining: 0, isKeyBound: true });
    this.txnLeases.created.push({ id, ttlMs });
  }

  /** Removes the txn-granted leases that lost their last key in this command. */
  #removeEmptied(): void {
    for (const id of this.#detached) {
      if (this.leases.get(id)?.isKeyBound === true && this.keysOf(id).length === 0) this.txnLeases.emptied.push(id);
    }
    for (const id of this.txnLeases.emptied) this.leases.delete(id);
    this.#detached.clear();
  }

  #delete(key: string, known: DeleteInfo = { cause: deleteCauses.deleted, lease: 0n }): void {
    const deleteInfo = this.format >= 4 ? known : undefined;
    this.#pending.push({ type: 'delete', key, now: undefined, before: this.#beforeRevision(key), deleteInfo });
    this.#detached.add(this.keys.get(key)?.lease ?? 0n);
    this.keys.delete(key);
  }

  #beforeRevision(key: string): ModelValue | undefined {
    const first = this.#pending.find((event) => event.key === key);
    return first === undefined ? this.keys.get(key) : first.before;
  }

  #branch(txn: Txn, before: Keys): Txn['success'] {
    return txn.compares.every((compare) => this.#holds(compare, before)) ? txn.success : txn.failure;
  }

  /** Flattens the chosen operations of a txn. Compares are evaluated on `before`. */
  #plan(txn: Txn, before: Keys): (Put | DeleteRange | Range)[] {
    return this.#branch(txn, before).flatMap((op) => (op.type === 'txn' ? this.#plan(op, before) : [op]));
  }

  #txn(txn: Txn, before: Keys): unknown {
    const branch = this.#branch(txn, before);
    const responses = branch.map((op) => (op.type === 'txn' ? this.#txn(op, before) : this.#op(op)));
    return { type: 'txn', succeeded: branch === txn.success, responses };
  }

  /**
   * Returns the error of the first invalid operation. A put that needs its key fails if the key is missing or deleted
   * earlier in the txn.
   */
  #validate(branch: readonly (Put | DeleteRange | Range)[], offered: ReadonlyMap<bigint, number>): string | undefined {
    for (const [at, op] of branch.entries()) {
      if (op.type === 'range') {
        if (op.revision > this.revision) return 'futureRevision';
        if (op.revision !== 0 && (op.revision < this.compacted || this.isSkipped(op.revision))) return 'compacted';
      }
      if (op.type !== 'put') continue;
      if (offered.has(op.lease) && this.leases.has(op.lease)) return 'leaseExists';
      if (op.lease !== 0n && !this.leases.has(op.lease) && !offered.has(op.lease)) return 'leaseNotFound';
      const key = text(op.key);
      const gone = branch
        .slice(0, at)
        .some((earlier) => earlier.type === 'deleteRange' && inRange(key, text(earlier.key), text(earlier.rangeEnd)));
      if ((op.ignoreLease || op.ignoreValue) && (!this.keys.has(key) || gone)) return 'keyNotFound';
    }
    return undefined;
  }

  checkRevision({ revision }: Range): string | undefined {
    if (revision > this.revision) return 'futureRevision';
    return revision > 0 && (revision < this.compacted || this.isSkipped(revision)) ? 'compacted' : undefined;
  }

  #op(op: Put | DeleteRange | Range): unknown {
    if (op.type === 'range') return this.range(op);
    if (op.type === 'put') return this.#put(op);
    const gone = this.select(text(op.key), text(op.rangeEnd));
    for (const kv of gone) this.#delete(kv.key);
    return { type: 'deleteRange', deleted: gone.length, prevKvs: op.prevKv ? gone : [] };
  }

  #put(put: Put): unknown {
    const key = text(put.key);
    const before = this.keys.get(key);
    const now: ModelValue = {
      key,
      value: put.ignoreValue ? (before as ModelValue).value : text(put.value),
      create: before?.create ?? this.revision + 1,
      mod: this.revision + 1,
      version: (before?.version ?? 0) + 1,
      lease: put.ignoreLease ? (before as ModelValue).lease : put.lease,
    };
    if (before !== undefined && before.lease !== now.lease) this.#detached.add(before.lease);
    const isNew = now.create === now.mod;
    this.#pending.push({ type: 'put', key, now, before: isNew ? undefined : this.#beforeRevision(key) });
    this.keys.set(key, now);
    return { type: 'put', prevKv: put.prevKv ? before : undefined };
  }

  range(range: Range): unknown {
    const reason = this.checkRevision(range);
    return reason === undefined ? this.rangeUnchecked(range) : { type: 'rejected', reason };
  }

  /** Evaluates a range without checking its revision, so it can also read compacted ones. */
  rangeUnchecked(range: Range): unknown {
    const keys = range.revision > 0 ? (this.past.get(range.revision) as Keys) : this.keys;
    const all = this.select(text(range.key), text(range.rangeEnd), keys);
    if (range.countOnly) return { type: 'range', kvs: [], more: false, count: all.length };
    const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = range;
    const bounds = [minModRevision, maxModRevision, minCreateRevision, maxCreateRevision];
    let kvs = all.filter(
      ({ mod, create }) =>
        mod >= minModRevision &&
        (maxModRevision === 0 || mod <= maxModRevision) &&
        create >= minCreateRevision &&
        (maxCreateRevision === 0 || create <= maxCreateRevision),
    );
    // Without a sort order or filters, etcd fetches only limit + 1 keys.
    if (range.limit > 0 && range.sortOrder === 'none' && bounds.every((bound) => bound === 0)) {
      kvs = kvs.slice(0, range.limit + 1);
    }
    const target = range.sortTarget;
    const isDescending = range.sortOrder === 'descend';
    const order = (a: ModelValue, b: ModelValue) => (a[target] < b[target] ? -1 : a[target] > b[target] ? 1 : 0);
    kvs.sort((a, b) => (isDescending ? order(b, a) : order(a, b)) || byKey(a, b));
    const more = range.limit > 0 && kvs.length > range.limit;
    if (more) kvs = kvs.slice(0, range.limit);
    if (range.keysOnly) kvs = kvs.map((kv) => ({ ...kv, value: '' }));
    return { type: 'range', kvs, more, count: all.length };
  }

  #holds(compare: Compare, before: Keys): boolean {
    const { target, result, operand } = compare;
    const test = (kv: ModelValue | undefined): boolean => {
      if (target === 'value' && kv === undefined) return false;
      const actual = kv === undefined ? 0 : kv[target];
      const expected = operand instanceof Uint8Array ? text(operand) : operand;
      const sign = actual < expected ? 'less' : actual > expected ? 'greater' : 'equal';
      return result === 'notEqual' ? sign !== 'equal' : sign === result;
    };
    const kvs = this.select(text(compare.key), text(compare.rangeEnd), before);
    return kvs.length === 0 ? test(undefined) : kvs.every(test);
  }
}

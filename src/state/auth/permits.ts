/**
 * Decides whether a caller may do what a command says: one walk over it, txns in txns included, each branch whether it runs or not. Used at
 * apply, where all members decide alike, and in the step that reads. Invariants: A1, A2.
 */
import { unreachable } from '../../base/assert.ts';
import { byteString } from '../../base/bytes.ts';
import { finish, keysPerStep, Pauses, type Steps } from '../../base/steps.ts';
import type { Command, Compare, LeaseId, Range, TxnOp } from '../command.ts';
import { NO_LEASE } from '../command.ts';
import { intervalOf } from '../key-index.ts';
import { type Keyed, readingLeaseKeys } from '../lease-lists.ts';
import type { Lessor } from '../lessor.ts';
import { type Caller, type Denial, memberItself } from './caller.ts';
import type { User } from './codec.ts';
import { hold, type Ranges } from './ranges.ts';
import { root, type Users } from './users.ts';

/** Verdicts kept, and the number of a lease's keys from which on one is worth keeping. */
const verdictsMax = 10_000;
const keysOfLargeLease = 64;

/** A range of keys in a request. */
type Asked = Pick<Range, 'key' | 'rangeEnd'>;

export class Permits {
  readonly #users: Users;
  readonly #lessor: Lessor;
  /** For leases with many keys: ranges that hold them all. Forgotten when somebody else may have attached one. */
  readonly #holders = new Map<LeaseId, Ranges>();

  constructor(users: Users, lessor: Lessor) {
    this.#users = users;
    this.#lessor = lessor;
  }

  /** Whether anybody is judged. */
  get enabled(): boolean {
    return this.#users.enabled;
  }

  /** In whose name a command is proposed: nobody's, and in the former form, unless somebody is judged. */
  callerOf(caller: Caller | undefined): Caller | undefined {
    return this.#users.enabled ? caller : undefined;
  }

  /** Judges a command that is about to be applied, in steps. Without a caller, only the leader's own kinds pass. */
  *judging(caller: Caller | undefined, command: Command): Steps<Denial | undefined> {
    if (caller === undefined && isDuty(command)) return undefined;
    const user = this.userOf(caller);
    if (typeof user === 'string') return user;
    if (user === undefined || user.roles.includes(root)) return undefined;
    return (yield* this.#allows(user, command)) ? undefined : 'permissionDenied';
  }

  /** Call after a command was applied: it may have attached keys to leases that their holders may not write. */
  applied(caller: Caller | undefined, command: Command): void {
    if (this.#holders.size === 0) return;
    const user = this.userOf(caller);
    this.#forget(command, typeof user === 'object' ? this.#users.allowed(user).write : undefined);
  }

  /** Why the caller may not read the range. */
  readDenial(caller: Caller | undefined, asked: Asked): Denial | undefined {
    return this.#denial(caller, (user) => this.#mayRead(user, asked));
  }

  /** Why the caller may not run a txn that only reads. */
  txnDenial(caller: Caller | undefined, txn: TxnOp): Denial | undefined {
    return this.#denial(caller, (user) => finish(this.#allowsOp(user, txn, new Pauses(keysPerStep))));
  }

  /** Why the caller may not do what only root may. */
  rootDenial(caller: Caller | undefined): Denial | undefined {
    return this.#denial(caller, () => false);
  }

  /** Why the caller is nobody who may call at all. */
  callerDenial(caller: Caller | undefined): Denial | undefined {
    return this.#denial(caller, () => true);
  }

  /** Why the caller may not read or write all keys of a lease. In steps, between which the state may change. */
  *leaseDenial(caller: Caller | undefined, id: LeaseId, access: 'read' | 'write'): Steps<Denial | undefined> {
    const user = this.userOf(caller);
    if (typeof user === 'string') return user;
    if (user === undefined || user.roles.includes(root)) return undefined;
    return (yield* this.#holdsLease(this.#users.allowed(user)[access], id)) ? undefined : 'permissionDenied';
  }

  /** Why the caller may not read all these keys, in steps. */
  *keysDenial(caller: Caller | undefined, keys: Iterable<Keyed>): Steps<Denial | undefined> {
    const user = this.userOf(caller);
    if (typeof user === 'string') return user;
    if (user === undefined || user.roles.includes(root)) return undefined;
    return (yield* holdAll(this.#users.allowed(user).read, keys)) ? undefined : 'permissionDenied';
  }

  /** Why the caller may not read the keys of all these leases, as above. */
  *leasesDenial(caller: Caller | undefined, ids: Iterable<LeaseId>): Steps<Denial | undefined> {
    const denial = this.callerDenial(caller);
    if (denial !== undefined || this.rootDenial(caller) === undefined) return denial;
    const pauses = new Pauses(keysPerStep);
    for (const id of ids) {
      const denied = yield* this.leaseDenial(caller, id, 'read');
      if (denied !== undefined) return denied;
      if (pauses.due()) yield false;
    }
    return undefined;
  }

  /** The caller's user; undefined for the member itself, or if nobody is judged. */
  userOf(caller: Caller | undefined): User | Denial | undefined {
    if (!this.#users.enabled) return undefined;
    if (caller === undefined) return 'userEmpty';
    if (caller.user === memberItself.user) return undefined;
    const user = this.#users.user(caller.user);
    return user?.since === caller.since ? user : 'authOldRevision';
  }

  #denial(caller: Caller | undefined, may: (user: User) => boolean): Denial | undefined {
    const user = this.userOf(caller);
    if (typeof user === 'string') return user;
    return user === undefined || user.roles.includes(root) || may(user) ? undefined : 'permissionDenied';
  }

  *#allows(user: User, command: Command): Steps<boolean> {
    switch (command.type) {
      case 'grant':
        return true;
      case 'revoke':
        return yield* this.#holdsLease(this.#users.allowed(user).write, command.id);
      case 'put':
      case 'deleteRange':
      case 'txn':
        return yield* this.#allowsOp(user, command, new Pauses(keysPerStep));
      case 'compact':
      case 'alarm':
      case 'publish':
      case 'changeMember':
      case 'authChange':
      case 'expire':
      case 'checkpoint':
      case 'clear':
      case 'sweep':
      case 'raise':
      case 'bump':
      case 'freeze':
      case 'frozen':
        return false;
      default:
        return unreachable(command);
    }
  }

  *#allowsOp(user: User, op: TxnOp, pauses: Pauses): Steps<boolean> {
    if (pauses.due()) yield true;
    switch (op.type) {
      case 'range':
        return this.#mayRead(user, op);
      case 'deleteRange':
        return this.#mayWrite(user, op) && (!op.prevKv || this.#mayRead(user, op));
      case 'put': {
        const { key, lease, prevKv } = op;
        const asked = { key, rangeEnd: noEnd };
        if (!this.#mayWrite(user, asked) || (prevKv && !this.#mayRead(user, asked))) return false;
        return lease === NO_LEASE || (yield* this.#holdsLease(this.#users.allowed(user).write, lease));
      }
      case 'txn':
        if (!op.compares.every((compare: Compare) => this.#mayRead(user, compare))) return false;
        for (const branch of [op.success, op.failure])
          for (const inner of branch) if (!(yield* this.#allowsOp(user, inner, pauses))) return false;
        return true;
      default:
        return unreachable(op);
    }
  }

  #mayRead(user: User, { key, rangeEnd }: Asked): boolean {
    return hold(this.#users.allowed(user).read, intervalOf(byteString(key), byteString(rangeEnd)));
  }

  #mayWrite(user: User, { key, rangeEnd }: Asked): boolean {
    return hold(this.#users.allowed(user).write, intervalOf(byteString(key), byteString(rangeEnd)));
  }

  /** Whether the ranges hold all keys of the lease; an unknown one has none. */
  *#holdsLease(ranges: Ranges, id: LeaseId): Steps<boolean> {
    if (this.#holders.get(id) === ranges) return true;
    const { changes } = this.#lessor;
    const nodes = yield* readingLeaseKeys(this.#lessor, id);
    if (!(yield* holdAll(ranges, nodes))) return false;
    if (nodes.length >= keysOfLargeLease && changes === this.#lessor.changes) {
      if (this.#holders.size >= verdictsMax) this.#holders.clear();
      this.#holders.set(id, ranges);
    }
    return true;
  }

  #forget(command: Command | TxnOp, writer: Ranges | undefined): void {
    if (command.type === 'put') {
      if (command.lease !== NO_LEASE && this.#holders.get(command.lease) !== writer)
        this.#holders.delete(command.lease);
    } else if (command.type === 'txn') {
      for (const branch of [command.success, command.failure]) for (const op of branch) this.#forget(op, writer);
    }
  }
}

function* holdAll(ranges: Ranges, keys: Iterable<Keyed>): Steps<boolean> {
  const pauses = new Pauses(keysPerStep);
  for (const { key } of keys) {
    if (!hold(ranges, { from: key, to: `${key}\0` })) return false;
    if (pauses.due()) yield true;
  }
  return true;
}

const noEnd = new Uint8Array(0);

/** Kinds that only members propose, each by itself. */
const duties: ReadonlySet<Command['type']> = new Set([
  'expire',
  'checkpoint',
  'clear',
  'sweep',
  'publish',
  'raise',
  'bump',
  'frozen',
]);

function isDuty({ type }: Command): boolean {
  return duties.has(type);
}

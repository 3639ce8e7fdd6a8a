/**
 * Turns the operations of a fault plan into calls with concrete IDs, keys and values. It also renews leases, including
 * as a faulty holder that stops, pauses or sends duplicates. It tracks the lease slots and the last seen value of each
 * key.
 */
import { Prng } from '../../../src/base/prng.ts';
import type { Compare, LeaseId, Put, Range, Txn, TxnOp } from '../../../src/core/store/commands/command.ts';
import type { KeyValue, Result } from '../../../src/core/store/commands/outcome.ts';
import { defaultRange } from '../../../src/core/store/mvcc/range.ts';
import type { SimMember } from '../cluster/member.ts';
import type {
  ClientOp,
  KeyCompare,
  KeyPut,
  KeyRange,
  Op,
  Renewal,
  TxnPart,
  TxnSpec,
} from '../fault-plan/fault-plan.ts';
import type { CallRecord, ClientCall } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { startLockClient } from './lock-client.ts';
import { openWatch } from './watch-client.ts';

export const callTimeoutMs = 5_000;

/** Keys in byte order; the last two sort the other way round as UTF-16. */
const keyTexts = ['k0', 'k1', 'k2', 'k3', 'k4', 'k5', 'k6', 'k7', 'k\u{fb00}', 'k\u{1f600}'];
export const keyCount = keyTexts.length;
const keys = keyTexts.map((text) => Buffer.from(text));
const afterKeys = Buffer.from('l');
const empty = Buffer.alloc(0);

/** Returns the number of a key outside all ranges that clients delete. */
export function quietKey(nth: number): number {
  return keyCount + 1 + nth;
}

/** Returns the key with this number. `keyCount` gives a key that sorts after all regular keys. */
export function keyBytes(number: number): Uint8Array {
  if (number > keyCount) return Buffer.from(`m${number}`);
  return keys[number] ?? afterKeys;
}

/** Returns the range end for `keyTo`, where -1 means a single key. */
export function rangeEndBytes(keyTo: number): Uint8Array {
  return keyTo < 0 ? empty : keyBytes(keyTo);
}

interface Slot {
  readonly fixedId: LeaseId;
  id: LeaseId;
}

export class Workload {
  readonly #sim: Simulation;
  readonly #slots: Slot[] = [];
  /** The newest value that any client saw, by key. */
  readonly #lastSeen: (KeyValue | undefined)[] = [];
  readonly #prngs: Prng[];
  #nextOp = 0;

  constructor(sim: Simulation) {
    this.#sim = sim;
    const { seed, clients } = sim.plan;
    this.#prngs = Array.from({ length: clients }, (_, i) => new Prng(seed, `client c${i + 1}`));
  }

  begin(): void {
    this.#scheduleNext();
  }

  // ── operations ──

  #scheduleNext(): void {
    const op = this.#sim.plan.ops[this.#nextOp];
    if (op === undefined) return;
    this.#sim.timeline.after(op.atMs - this.#sim.nowMs, () => {
      this.#nextOp++;
      if (this.#sim.isLoadRunning) this.#execute(op);
      this.#scheduleNext();
    });
  }

  #execute({ client: number, member: index, op }: Op): void {
    const { members, plan } = this.#sim;
    const client = number % plan.clients;
    const member = this.#runningMember(index % members.length);
    if (op.type === 'grant') {
      this.#grant(client, member, op);
    } else if (op.type === 'leasedTxn') {
      this.#leasedTxn(client, member, op);
    } else if (op.type === 'lock') {
      startLockClient(this.#sim, client, member, op);
    } else if (op.type === 'watch') {
      openWatch(this.#sim, client, member, op);
    } else {
      this.#sim.clients.call(client, member, this.#buildCall(op), callTimeoutMs, (record) =>
        this.#recordValues(record),
      );
    }
  }

  /** Returns the first running member from `index` on. */
  #runningMember(index: number): SimMember {
    const { members } = this.#sim;
    for (let i = 0; i < members.length; i++) {
      const member = members[(index + i) % members.length] as SimMember;
      if (member.up) return member;
    }
    return members[index] as SimMember;
  }

  #buildCall(op: Exclude<ClientOp, { type: 'grant' | 'leasedTxn' | 'watch' | 'lock' }>): ClientCall {
    switch (op.type) {
      case 'keepAlive':
      case 'timeToLive':
        return { type: op.type, id: this.#slot(op.lease).id };
      case 'revoke':
        return { type: 'command', command: { type: 'revoke', id: this.#slot(op.lease).id }, serverId: false };
      case 'put':
        return { type: 'command', command: this.#put(op, '0'), serverId: false };
      case 'delete':
        return { type: 'command', command: deletion(op), serverId: false };
      case 'compact': {
        const revision = Math.max(0, this.#sim.clients.newestRevision - op.back);
        return { type: 'command', command: { type: 'compact', revision }, serverId: false };
      }
      case 'range':
        return { type: 'range', range: this.#range(op), serializable: op.serializable };
      default:
        return { type: 'command', command: this.#txn(op, ''), serverId: false };
    }
  }

  /** Values are unique, because they consist of the call number and the position within the call. */
  #put({ key, lease, prevKv, ignoreValue, ignoreLease }: KeyPut, path: string): Put {
    const value = Buffer.from(`${this.#sim.clients.calls.length}.${path}`);
    return {
      type: 'put',
      key: keyBytes(key),
      value: ignoreValue ? empty : value,
      lease: lease < 0 || ignoreLease ? 0n : this.#slot(lease).id,
      prevKv,
      ignoreValue,
      ignoreLease,
    };
  }

  #range({ key, keyTo, back, limit }: KeyRange): Range {
    const revision = back > 0 ? Math.max(1, this.#sim.clients.newestRevision - back) : 0;
    return { ...defaultRange(keyBytes(key), rangeEndBytes(keyTo)), limit, revision };
  }

  /** `path` is the position of this txn within the enclosing ones. */
  #txn({ compares, success, failure }: TxnSpec, path: string): Txn {
    const parts = (list: readonly TxnPart[]): TxnOp[] => list.map((part, i) => this.#part(part, `${path}${i}`));
    return {
      type: 'txn',
      compares: compares.map((compare) => this.#compare(compare)),
      success: parts(success),
      failure: parts(failure),
    };
  }

  #part(part: TxnPart, path: string): TxnOp {
    if (part.type === 'txn') return this.#txn(part, `${path}.`);
    if (part.type === 'put') return this.#put(part, path);
    return part.type === 'delete' ? deletion(part) : this.#range(part);
  }

  #compare({ target, result, key, keyTo = -1, off }: KeyCompare): Compare {
    const known = this.#lastSeen[key];
    const operand = (): number | bigint | Uint8Array => {
      switch (target) {
        case 'version':
          return Math.max(0, (known?.version ?? 0) + off);
        case 'create':
          return Math.max(0, (known?.createRevision ?? 0) + off);
        case 'mod':
          return Math.max(0, (known?.modRevision ?? 0) + off);
        case 'value':
          return off === 0 && known !== undefined ? known.value : Buffer.from('none');
        default:
          return known?.lease ?? 0n;
      }
    };
    return { target, result, key: keyBytes(key), rangeEnd: rangeEndBytes(keyTo), operand: operand() };
  }

  // ── leases ──

  #grant(client: number, member: SimMember, op: ClientOp & { readonly type: 'grant' }): void {
    const slot = this.#slot(op.lease);
    const id = op.serverId ? member.ids.uint64() & 0x7fff_ffff_ffff_ffffn || 1n : slot.fixedId;
    const command = { type: 'grant', id, ttlMs: op.ttlMs } as const;
    const call: ClientCall = { type: 'command', command, serverId: op.serverId };
    this.#sim.clients.call(client, member, call, callTimeoutMs, ({ outcome }) => {
      if (outcome !== 'ok') return;
      slot.id = id;
      if (op.renewal.everyMs > 0) this.#scheduleRenewal(client, member.index, id, op.renewal, 0);
    });
  }

  #leasedTxn(client: number, member: SimMember, op: ClientOp & { readonly type: 'leasedTxn' }): void {
    const offered = op.leases.map((each) => ({ ...each, id: this.#slot(each.lease).id }));
    const txn = this.#txn(op.txn, '');
    const command = offered.length === 0 ? txn : { ...txn, leases: offered.map(({ id, ttlMs }) => ({ id, ttlMs })) };
    this.#sim.clients.call(client, member, { type: 'command', command, serverId: false }, callTimeoutMs, (record) => {
      this.#recordValues(record);
      const { result } = record;
      if (result?.type !== 'outcome' || !result.outcome.ok) return;
      const attached = attachedLeases(txn, result.outcome.result);
      for (const { id, renewal } of offered) {
        if (attached.includes(id)) this.#scheduleRenewal(client, member.index, id, renewal, 0);
      }
    });
  }

  /** Schedules the next renewal. `done` is the number of renewals so far. */
  #scheduleRenewal(client: number, memberIndex: number, id: LeaseId, renewal: Renewal, done: number): void {
    if (done >= renewal.times) return;
    const { timeline, clients, members } = this.#sim;
    const prng = this.#prngs[client] as Prng;
    const pauses = renewal.pauseAfter > 0 && done > 0 && done % renewal.pauseAfter === 0;
    const waitMs = renewal.everyMs * (0.8 + 0.4 * prng.unit()) + (pauses ? renewal.pauseMs : 0);
    timeline.after(waitMs, () => {
      if (!this.#sim.isLoadRunning) return;
      const call: ClientCall = { type: 'keepAlive', id };
      let next = memberIndex;
      const timeoutMs = Math.min(callTimeoutMs, Math.max(1_000, renewal.everyMs * 2));
      clients.call(client, this.#runningMember(memberIndex), call, timeoutMs, (record) => {
        const { result } = record;
        if (result?.type === 'lease' && result.response.type === 'gone') return;
        if (record.outcome !== 'ok') next = (memberIndex + 1) % members.length;
        this.#scheduleRenewal(client, next, id, renewal, done + 1);
      });
      if (!renewal.twice) return;
      clients.call(client, this.#runningMember((memberIndex + 1) % members.length), call, timeoutMs);
    });
  }

  #slot(number: number): Slot {
    const found = this.#slots[number];
    if (found !== undefined) return found;
    const own = idOfSlot(number);
    const slot = { fixedId: own, id: own };
    this.#slots[number] = slot;
    return slot;
  }

  #recordValues({ result }: CallRecord): void {
    if (result?.type === 'range') for (const kv of result.result.kvs) this.#recordValue(kv);
    if (result?.type === 'outcome' && result.outcome.ok) this.#recordResultValues(result.outcome.result);
  }

  #recordResultValues(result: Result): void {
    if (result.type === 'range') for (const kv of result.kvs) this.#recordValue(kv);
    else if (result.type === 'put' && result.prevKv !== undefined) this.#recordValue(result.prevKv);
    else if (result.type === 'txn') for (const response of result.responses) this.#recordResultValues(response);
  }

  #recordValue(kv: KeyValue): void {
    const key = keyTexts.indexOf(Buffer.from(kv.key).toString());
    if (key < 0) return;
    const known = this.#lastSeen[key];
    if (known === undefined || known.modRevision < kv.modRevision) this.#lastSeen[key] = kv;
  }
}

/** Returns the leases of the puts that were executed. */
function attachedLeases(op: TxnOp, result: Result | undefined): LeaseId[] {
  if (op.type === 'put') return [op.lease];
  if (op.type !== 'txn' || result?.type !== 'txn') return [];
  return (result.succeeded ? op.success : op.failure).flatMap((each, i) => attachedLeases(each, result.responses[i]));
}

function deletion({ key, keyTo, prevKv }: { readonly key: number; readonly keyTo: number; readonly prevKv: boolean }) {
  return { type: 'deleteRange', key: keyBytes(key), rangeEnd: rangeEndBytes(keyTo), prevKv } as const;
}

/** IDs include small values, negative values, and values that a double cannot represent. */
function idOfSlot(number: number): LeaseId {
  if (number % 4 === 1) return BigInt(-1 - number);
  if (number % 4 === 2) return 7_587_861_231_231_231_231n + BigInt(number);
  if (number % 4 === 3) return -7_587_861_231_231_231_231n - BigInt(number);
  return BigInt(number + 1);
}

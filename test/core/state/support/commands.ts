/**
 * Command builders and random generators for state machine tests. The generators use few keys and leases so that
 * commands interact, and include extreme ids and invalid requests.
 */
import { byteString } from '../../../../src/base/bytes.ts';
import type { Prng } from '../../../../src/base/prng.ts';
import { encodeMembership } from '../../../../src/core/raft/confchange/membership.ts';
import type { Entry } from '../../../../src/core/raft/entry.ts';
import type { LeaseObserver, StateMachine } from '../../../../src/core/state/state-machine.ts';
import { encodeCommand, packCommands } from '../../../../src/core/store/commands/codec.ts';
import type {
  Command,
  Compare,
  DeleteRange,
  Put,
  Range,
  StampedLease,
  Txn,
  TxnOp,
} from '../../../../src/core/store/commands/command.ts';
import type { AppliedCommand, Outcome } from '../../../../src/core/store/commands/outcome.ts';
import { defaultRange } from '../../../../src/core/store/mvcc/range.ts';
import type { Position } from '../../../../src/core/store/mvcc/revision.ts';

export const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');
export const text = (value: Uint8Array): string => byteString(value);
export const INT64_MIN = -(2n ** 63n);
export const INT64_MAX = 2n ** 63n - 1n;

export function put(key: string, value: string, more: Partial<Omit<Put, 'key' | 'value'>> = {}): Put {
  const base = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  return { type: 'put', key: bytes(key), value: bytes(value), ...base, ...more };
}

export function del(key: string, rangeEnd = '', prevKv = false): DeleteRange {
  return { type: 'deleteRange', key: bytes(key), rangeEnd: bytes(rangeEnd), prevKv };
}

export function range(key: string, rangeEnd = '', more: Partial<Omit<Range, 'key' | 'rangeEnd'>> = {}): Range {
  return { ...defaultRange(bytes(key), bytes(rangeEnd)), ...more };
}

export function compare(
  key: string,
  target: Compare['target'],
  result: Compare['result'],
  operand: number | bigint | string,
  rangeEnd = '',
): Compare {
  const value = typeof operand === 'string' ? bytes(operand) : operand;
  return { key: bytes(key), rangeEnd: bytes(rangeEnd), target, result, operand: value };
}

export function txn(compares: Compare[], success: TxnOp[], failure: TxnOp[] = []): Txn {
  return { type: 'txn', compares, success, failure };
}

/** Wraps commands in entries, applies them and returns their outcomes. */
export class MachineDriver {
  readonly machine: StateMachine;
  readonly observer: LeaseObserver | undefined;
  term = 1;

  constructor(machine: StateMachine, observer?: LeaseObserver) {
    this.machine = machine;
    this.observer = observer;
  }

  /** Applies the commands as one entry. */
  entry(...commands: Command[]): Outcome[] {
    return this.applied(...commands).map((applied) => applied.outcome);
  }

  applied(...commands: Command[]): readonly AppliedCommand[] {
    return this.machine.apply(makeEntry(this.machine.appliedIndex + 1, this.term, commands), this.observer);
  }

  /** Applies a single command. */
  do(command: Command): Outcome {
    return this.entry(command)[0] as Outcome;
  }
}

export function makeEntry(index: number, term: number, commands: readonly Command[]): Entry {
  const encoded = commands.map((command, i) => encodeCommand({ origin: { member: 7n, boot: 1, seq: i + 1 }, command }));
  return { index, term, kind: 'commands', payload: packCommands(encoded) };
}

export const KEYS = ['a', 'b', 'ba', 'bb', 'c', '\0', '\x80', '\xff', 'key/1', 'key/2', 'key/3'];
export const LEASES = [1n, 2n, 3n, -1n, INT64_MIN, INT64_MAX, 7587861231231231231n];
const MEMBERS = [1n, 2n, 0xfedcbn];
export const ENDS = ['', '', '', '\0', 'c', 'key0', '\xff', 'b'];

/** Returns a single key, a prefix or an open-ended range. */
function randomInterval(prng: Prng): [string, string] {
  return [prng.pick(KEYS), prng.pick(ENDS)];
}

function randomPut(prng: Prng): Put {
  return put(prng.pick(KEYS), `v${prng.below(5)}`, {
    lease: prng.chance(0.5) ? prng.pick(LEASES) : 0n,
    prevKv: prng.chance(0.3),
    ignoreValue: prng.chance(0.1),
    ignoreLease: prng.chance(0.15),
  });
}

/** Favours the current revision, at which a txn must not see its own writes. Sometimes returns a future revision. */
function randomRevision(prng: Prng, current: number): number {
  if (prng.chance(0.05)) return prng.pick([-1, -2]);
  return prng.chance(0.4) ? current : Math.max(0, prng.between(current - 10, current + 1));
}

function randomRange(prng: Prng, revision: number): Range {
  const [key, end] = randomInterval(prng);
  return range(key, end, {
    limit: prng.chance(0.4) ? prng.below(4) : 0,
    revision: prng.chance(0.4) ? randomRevision(prng, revision) : 0,
    sortOrder: prng.pick(['none', 'ascend', 'descend']),
    sortTarget: prng.pick(['key', 'version', 'create', 'mod', 'value']),
    keysOnly: prng.chance(0.1),
    countOnly: prng.chance(0.1),
    minModRevision: prng.chance(0.1) ? prng.between(-1, revision) : 0,
    maxModRevision: prng.chance(0.1) ? prng.between(-1, revision) : 0,
    minCreateRevision: prng.chance(0.1) ? prng.below(revision + 1) : 0,
    maxCreateRevision: prng.chance(0.1) ? prng.below(revision + 1) : 0,
  });
}

function randomCompare(prng: Prng, revision: number): Compare {
  const [key, end] = randomInterval(prng);
  const target = prng.pick(['version', 'create', 'mod', 'value', 'lease'] as const);
  const result = prng.pick(['equal', 'greater', 'less', 'notEqual'] as const);
  if (target === 'value') return compare(key, target, result, `v${prng.below(5)}`, end);
  if (target === 'lease') return compare(key, target, result, prng.chance(0.5) ? 0n : prng.pick(LEASES), end);
  return compare(key, target, result, target === 'version' ? prng.below(4) : prng.below(revision + 2), end);
}

function randomTxn(prng: Prng, revision: number, depth: number): Txn {
  const compares = Array.from({ length: prng.below(3) }, () => randomCompare(prng, revision));
  const ops = (): TxnOp[] => Array.from({ length: prng.below(5) }, () => randomOp(prng, revision, depth));
  return txn(compares, ops(), ops());
}

function randomOp(prng: Prng, revision: number, depth: number): TxnOp {
  if (depth < 4 && prng.chance(0.2)) return randomTxn(prng, revision, depth + 1);
  const roll = prng.unit();
  if (roll < 0.5) return randomPut(prng);
  if (roll < 0.7) return del(...randomInterval(prng), prng.chance(0.5));
  return randomRange(prng, revision);
}

/** Returns a mix of leases with current stamps, leases with stale stamps, and missing leases. */
function randomStampedLeases(prng: Prng, machine: StateMachine): StampedLease[] {
  return Array.from({ length: prng.between(1, 4) }, () => {
    const id = prng.pick(LEASES);
    const slot = machine.lessor.slotOf(id);
    const stamp = slot < 0 ? prng.below(20) : machine.lessor.stampAt(slot);
    return { id, stamp: prng.chance(0.8) ? stamp : Math.max(0, stamp - 1) };
  });
}

/** Returns either the sweep that a leader would propose or an arbitrary one. */
function randomSweep(prng: Prng, machine: StateMachine): Command {
  const { next, position } = sweepPositions(prng, machine);
  if (next !== undefined && prng.chance(0.6)) return { type: 'sweep', ...next };
  const near = position?.revision ?? machine.revision;
  return { type: 'sweep', revision: prng.between(near - 1, near + 3), sub: prng.below(4) };
}

function sweepPositions(
  prng: Prng,
  { compaction }: StateMachine,
): { next: Position | undefined; position: Position | undefined } {
  return { next: compaction.next(prng.between(1, 4), prng.pick([1, 100, 1_000])), position: compaction.position };
}

/**
 * Moves by a little, to just below a limit of 32-bit integers, or to the Unix time in microseconds. Some moves have no
 * effect.
 */
function randomMove(prng: Prng, current: number): Command {
  if (prng.chance(0.3)) return randomWaitCommand(prng);
  const revision = prng.pick([current, current + 1, current + 1_000, 2 ** 31 - 3, 2 ** 32 - 3, 1.8e15, 1.8e15, 9e15]);
  if (prng.chance(0.3)) return { type: 'bump', revision, onlyIfPending: prng.chance(0.1) };
  return prng.chance(0.1)
    ? { type: 'recover' }
    : { type: 'skip', revision: prng.pick([revision, current + prng.between(2, 9)]) };
}

/** Most waits soon end, so that puts with a lease are not rejected for the rest of a run. */
function randomWaitCommand(prng: Prng): Command {
  if (prng.chance(0.6)) return { type: 'shortenWait', leftMs: prng.pick([0, 0, 500, 5_000]) };
  if (prng.chance(0.5)) return { type: 'recordLockTtl', ttlMs: prng.pick([20_000, 90_000]) };
  return { type: 'beginWait', locksMs: 1_000, leasedKeysMs: prng.pick([0, 400]), isExact: true, timeMs: 1 };
}

/** Reads `machine` to make commands likely to have an effect, but does not modify it. */
export function randomCommand(prng: Prng, machine: StateMachine, term: number): Command {
  // Disarm alarms soon, because they block most commands.
  const raised = machine.alarms.list();
  if (raised.length > 0 && prng.chance(0.1)) return { type: 'alarm', action: 'deactivate', ...prng.pick(raised) };
  const frozenMs = machine.scalars.get('frozenMs');
  if (frozenMs > 0 && prng.chance(0.2)) {
    return { type: 'frozen', beforeMs: frozenMs - prng.below(2), leftMs: prng.pick([0, 1, frozenMs]) };
  }
  const decidedIn = prng.chance(0.9) ? term : Math.max(0, term - 1);
  const roll = prng.unit();
  if (roll < 0.14) {
    return {
      type: 'grant',
      id: prng.chance(0.02) ? 0n : prng.pick(LEASES),
      ttlMs: prng.pick([1, 2_000, 60_000, 9e12, 9e12 + 1, 0]),
    };
  }
  if (roll < 0.2) return { type: 'revoke', id: prng.pick(LEASES) };
  if (roll < 0.5) return randomPut(prng);
  if (roll < 0.6) return del(...randomInterval(prng), prng.chance(0.5));
  if (roll < 0.78) {
    const generated = randomTxn(prng, machine.revision, 1);
    if (prng.chance(0.8)) return generated;
    const ids = LEASES.filter(() => prng.chance(0.5));
    return ids.length === 0
      ? generated
      : { ...generated, leases: ids.map((id) => ({ id, ttlMs: prng.pick([2_000, 60_000]) })) };
  }
  if (roll < 0.82) return { type: 'expire', term: decidedIn, leases: randomStampedLeases(prng, machine) };
  if (roll < 0.87) {
    const leases = randomStampedLeases(prng, machine).map((lease) => ({
      ...lease,
      remainingMs: prng.pick([0, 1, 500, 1_999, 2_000, 70_000]),
    }));
    return { type: 'checkpoint', term: decidedIn, leases };
  }
  if (roll < 0.91) return { type: 'clear', term: decidedIn, leases: randomStampedLeases(prng, machine) };
  if (roll < 0.93) {
    const kind = prng.chance(0.7) ? 'noSpace' : 'corrupt';
    return { type: 'alarm', action: prng.chance(0.5) ? 'activate' : 'deactivate', member: prng.pick(MEMBERS), kind };
  }
  if (roll < 0.955) return { type: 'compact', revision: prng.between(machine.revision - 12, machine.revision + 1) };
  if (roll < 0.975) return randomSweep(prng, machine);
  if (roll < 0.985) return randomMove(prng, machine.revision);
  if (roll < 0.986) return { type: 'raise', format: 4 };
  if (roll < 0.989) return { type: 'freeze', forMs: prng.pick([0, 5, 5, 9e9]), by: 'ann', why: '' };
  if (roll < 0.995) return randomMove(prng, machine.revision);
  return {
    type: 'publish',
    member: prng.pick(MEMBERS),
    name: `n${prng.below(3)}`,
    clientUrls: [`http://h${prng.below(3)}:2379`],
  };
}

/** An initial configuration, two membership changes and a malformed payload. */
const memberLists = [
  ...[undefined, 2, 3].map((number) => {
    const ids = MEMBERS.slice(0, number);
    return encodeMembership({
      configuration: { voters: ids, learners: [] },
      members: ids.map((id) => ({ id, name: `n${id}`, peerUrls: [`http://n${id}:2380`] })),
      ...(number === undefined ? {} : { change: { number, autoPromote: [], origin: { member: 1n, boot: 1, seq: 1 } } }),
    });
  }),
  bytes('none'),
];

/** Generates random entries of all kinds and applies each to `machine`. */
export function* randomLog(
  prng: Prng,
  machine: StateMachine,
  length: number,
): Generator<{ entry: Entry; applied: readonly AppliedCommand[] }> {
  let term = machine.appliedTerm;
  for (let i = 0; i < length; i++) {
    const index = machine.appliedIndex + 1;
    let entry: Entry;
    if (i === 0 || prng.chance(0.05)) {
      entry = { index, term: ++term, kind: 'empty', payload: new Uint8Array(0) };
    } else if (prng.chance(0.02)) {
      entry = { index, term, kind: 'configuration', payload: prng.pick(memberLists) };
    } else {
      entry = makeEntry(
        index,
        term,
        Array.from({ length: prng.below(4) }, () => randomCommand(prng, machine, term)),
      );
    }
    yield { entry, applied: machine.apply(entry) };
  }
}

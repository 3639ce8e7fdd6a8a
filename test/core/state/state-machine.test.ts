/** The etcd semantics of each command. Titles cite conformance cases (C…) and invariants. */
import { beforeEach, describe, expect, it } from 'vitest';
import { leasesMax } from '../../../src/base/limits.ts';
import { runToCompletion } from '../../../src/base/steps.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { Command } from '../../../src/core/store/commands/command.ts';
import type { Outcome, RangeResult, Result, TxnResult } from '../../../src/core/store/commands/outcome.ts';
import { bytes, compare, del, INT64_MIN, MachineDriver, put, range, text, txn } from './support/commands.ts';
import { readEvents } from './support/compare.ts';
import { modelValue } from './support/model-format.ts';

let machine: StateMachine;
let driver: MachineDriver;
let seen: string[];

beforeEach(() => {
  machine = new StateMachine();
  seen = [];
  driver = new MachineDriver(machine, {
    onGranted: (slot) => seen.push(`granted ${machine.lessor.idAt(slot)}`),
    onRevoked: (slot) => seen.push(`ended ${machine.lessor.idAt(slot)}`),
    onCheckpointed: (slot) =>
      seen.push(`checkpointed ${machine.lessor.idAt(slot)} ${machine.lessor.remainingMsAt(slot)}`),
    onCleared: (slot) => seen.push(`cleared ${machine.lessor.idAt(slot)} ${machine.lessor.remainingMsAt(slot)}`),
  });
});

const grant = (id: bigint, ttlMs = 60_000) => driver.do({ type: 'grant', id, ttlMs });
const revoke = (id: bigint) => driver.do({ type: 'revoke', id });
const stampOf = (id: bigint) => machine.lessor.stampAt(machine.lessor.slotOf(id));
const remainingOf = (id: bigint) => machine.lessor.remainingMsAt(machine.lessor.slotOf(id));
const stamped = (id: bigint) => ({ id, stamp: stampOf(id) });
const expire = (...ids: bigint[]) => driver.do({ type: 'expire', term: driver.term, leases: ids.map(stamped) });
const keysOf = (id: bigint) => machine.lessor.keysOf(id).map(text);

function result(outcome: Outcome): Result {
  if (!outcome.ok) throw new Error(`rejected: ${outcome.reason}`);
  return outcome.result;
}
function rejection(outcome: Outcome): string {
  return outcome.ok ? 'none' : outcome.reason;
}
function get(key: string, more = {}): ReturnType<typeof modelValue> | undefined {
  const response = machine.range(range(key, '', more)) as RangeResult;
  return response.kvs[0] === undefined ? undefined : modelValue(response.kvs[0]);
}
function txnResult(outcome: Outcome): TxnResult {
  const response = result(outcome);
  if (response.type !== 'txn') throw new Error('not a txn');
  return response;
}

describe('grant', () => {
  it('returns the id and TTL, and does not change the revision (C2)', () => {
    expect(grant(7n, 2_000)).toEqual({ ok: true, revision: 1, result: { type: 'grant', id: 7n, ttlMs: 2_000 } });
    expect(machine.revision).toBe(1);
    expect(seen).toEqual(['granted 7']);
  });

  it('rejects an id in use and leaves that lease unchanged (C3, L10)', () => {
    grant(7n, 40_000);
    driver.do(put('k', 'v', { lease: 7n }));
    const before = machine.digest();
    expect(rejection(grant(7n, 100_000))).toBe('leaseExists');
    expect(machine.digest()).toBe(before);
    expect(keysOf(7n)).toEqual(['k']);
    expect(seen).toEqual(['granted 7']);
  });

  it('accepts the maximum TTL and rejects a larger one (C4)', () => {
    expect(result(grant(1n, 9e12))).toMatchObject({ ttlMs: 9e12 });
    expect(rejection(grant(2n, 9e12 + 1))).toBe('leaseTtlTooLarge');
    expect(rejection(grant(2n, 0))).toBe('leaseTtlTooLarge');
    expect(rejection(grant(2n, Number.MAX_SAFE_INTEGER))).toBe('leaseTtlTooLarge');
    expect(machine.leases()).toEqual([1n]);
  });

  it('rejects id 0', () => {
    expect(rejection(grant(0n))).toBe('leaseNotFound');
  });

  it('is rejected at leasesMax, until a lease is removed', () => {
    let count = leasesMax;
    Object.defineProperty(machine.lessor, 'count', { get: () => count });
    expect(rejection(grant(1n))).toBe('noSpace');
    expect(seen).toEqual([]);
    count--;
    expect(rejection(grant(1n))).toBe('none');
  });

  it('accepts negative ids (C5)', () => {
    for (const id of [-1n, INT64_MIN, 5n]) {
      grant(id);
      driver.do(put(`k${id}`, 'v', { lease: id }));
    }
    expect(machine.leases()).toEqual([INT64_MIN, -1n, 5n]);
    expect(keysOf(INT64_MIN)).toEqual([`k${INT64_MIN}`]);
    expect(result(revoke(-1n))).toEqual({ type: 'done', touched: 1 });
    expect(get('k-1')).toBeUndefined();
  });

  it('gives a re-granted id a new stamp (L8)', () => {
    grant(7n);
    const first = stamped(7n);
    revoke(7n);
    grant(7n);
    expect(stampOf(7n)).toBeGreaterThan(first.stamp);
    driver.do({ type: 'expire', term: 1, leases: [first] });
    expect(machine.leases()).toEqual([7n]);
  });
});

describe('revoke', () => {
  it('rejects an unknown id and id 0 (C6)', () => {
    expect(revoke(9n)).toEqual({ ok: false, revision: 1, reason: 'leaseNotFound' });
    expect(rejection(revoke(0n))).toBe('leaseNotFound');
  });

  it('creates no revision or event for a lease without keys (C7)', () => {
    grant(1n);
    expect(revoke(1n)).toEqual({ ok: true, revision: 1, result: { type: 'done', touched: 1 } });
    expect(machine.history.eventsAt(2)).toEqual([]);
    expect(rejection(revoke(1n))).toBe('leaseNotFound');
    expect(seen).toEqual(['granted 1', 'ended 1']);
  });

  it.each(['revoke', 'expire'])('deletes its keys under one revision, in byte order, by %s (C8, C9, L5)', (by) => {
    grant(1n);
    for (const key of ['c', 'a', '\xff', 'b', '\x80']) driver.do(put(key, `value of ${key}`, { lease: 1n }));
    driver.do(put('d', 'stays'));
    const before = machine.revision;
    expect(by === 'revoke' ? revoke(1n) : expire(1n)).toMatchObject({ ok: true, revision: before + 1 });
    const events = readEvents(machine, before + 1);
    expect(events.map((event) => event.key)).toEqual(['a', 'b', 'c', '\x80', '\xff']);
    expect(events.every((event) => event.type === 'delete' && event.before?.lease === 1n)).toBe(true);
    expect(machine.keyCount).toBe(1);
    expect(machine.lessor.attachedKeyCount).toBe(0);
    expect(machine.lessor.count).toBe(0);
  });
});

describe('expire', () => {
  it('uses one revision per lease, in the given order', () => {
    for (const id of [1n, 2n, 3n]) {
      grant(id);
      driver.do(put(`k${id}`, 'v', { lease: id }));
    }
    grant(4n);
    const before = machine.revision;
    expect(expire(3n, 4n, 1n)).toEqual({ ok: true, revision: before + 2, result: { type: 'done', touched: 3 } });
    expect(readEvents(machine, before + 1).map((event) => event.key)).toEqual(['k3']);
    expect(readEvents(machine, before + 2).map((event) => event.key)).toEqual(['k1']);
    expect(machine.leases()).toEqual([2n]);
  });

  it('skips stale stamps, duplicates and missing leases (L8)', () => {
    grant(1n);
    grant(2n);
    const leases = [{ id: 1n, stamp: stampOf(1n) + 1 }, stamped(2n), stamped(2n), { id: 9n, stamp: 1 }];
    expect(result(driver.do({ type: 'expire', term: 1, leases }))).toEqual({ type: 'done', touched: 1 });
    expect(machine.leases()).toEqual([1n]);
  });

  it.each(['expire', 'checkpoint', 'clear'] as const)(
    'is rejected if it was decided in another term: %s (L13)',
    (type) => {
      grant(1n);
      driver.do({ type: 'checkpoint', term: 1, leases: [{ ...stamped(1n), remainingMs: 5 }] });
      driver.term = 3;
      const before = machine.digest();
      for (const term of [2, 4]) {
        expect(rejection(driver.do({ type, term, leases: [{ ...stamped(1n), remainingMs: 7 }] } as Command))).toBe(
          'wrongTerm',
        );
      }
      expect(machine.digest()).toBe(before);
    },
  );

  it('deletes a key that was attached after the deadline (C80)', () => {
    grant(1n, 1);
    expect(driver.do(put('late', 'v', { lease: 1n }))).toMatchObject({ ok: true, revision: 2 });
    expect(expire(1n)).toMatchObject({ ok: true, revision: 3 });
    expect(get('late')).toBeUndefined();
  });
});

describe('checkpoint and clear', () => {
  it('checkpoint accepts only a remaining TTL between 1 and the granted TTL (L6)', () => {
    grant(1n, 10_000);
    const record = (remainingMs: number) =>
      result(driver.do({ type: 'checkpoint', term: 1, leases: [{ ...stamped(1n), remainingMs }] }));
    expect(record(0)).toMatchObject({ touched: 0 });
    expect(record(10_001)).toMatchObject({ touched: 0 });
    expect(record(-1)).toMatchObject({ touched: 0 });
    expect(remainingOf(1n)).toBe(0);
    expect(record(10_000)).toMatchObject({ touched: 1 });
    expect(record(1)).toMatchObject({ touched: 1 });
    expect(remainingOf(1n)).toBe(1);
    expect(stampOf(1n)).toBe(1);
    expect(machine.revision).toBe(1);
  });

  it('clear sets a new stamp once, which invalidates earlier decisions (L8)', () => {
    grant(1n);
    const old = stamped(1n);
    expect(result(driver.do({ type: 'clear', term: 1, leases: [old] }))).toMatchObject({ touched: 0 });
    expect(stampOf(1n)).toBe(old.stamp);
    driver.do({ type: 'checkpoint', term: 1, leases: [{ ...old, remainingMs: 5 }] });
    expect(result(driver.do({ type: 'clear', term: 1, leases: [old, old] }))).toMatchObject({ touched: 1 });
    expect(remainingOf(1n)).toBe(0);
    expect(stampOf(1n)).toBeGreaterThan(old.stamp);
    driver.do({ type: 'checkpoint', term: 1, leases: [{ ...old, remainingMs: 5 }] });
    driver.do({ type: 'expire', term: 1, leases: [old] });
    expect(remainingOf(1n)).toBe(0);
    expect(machine.leases()).toEqual([1n]);
    expect(seen).toEqual(['granted 1', 'checkpointed 1 5', 'cleared 1 0']);
  });
});

describe('put and delete', () => {
  it('count revisions and versions', () => {
    expect(driver.do(put('k', 'a'))).toMatchObject({ revision: 2 });
    expect(driver.do(put('k', 'b'))).toMatchObject({ revision: 3 });
    expect(get('k')).toEqual({ key: 'k', value: 'b', create: 2, mod: 3, version: 2, lease: 0n });
    expect(driver.do(del('k'))).toMatchObject({ revision: 4, result: { deleted: 1 } });
    expect(driver.do(del('k'))).toMatchObject({ revision: 4, result: { deleted: 0 } });
    expect(driver.do(put('k', 'c'))).toMatchObject({ revision: 5 });
    expect(get('k')).toMatchObject({ create: 5, version: 1 });
  });

  it('a put with an unknown lease changes nothing (C17)', () => {
    const before = machine.digest();
    expect(rejection(driver.do(put('k', 'v', { lease: 9n })))).toBe('leaseNotFound');
    expect(rejection(driver.do(put('k', 'v', { lease: 9n, ignoreValue: true })))).toBe('leaseNotFound');
    expect(machine.digest()).toBe(before);
    expect(get('k')).toBeUndefined();
  });

  it('the last put decides the lease (C18, L9)', () => {
    grant(1n);
    grant(2n);
    driver.do(put('k', 'v', { lease: 1n }));
    driver.do(put('k', 'v', { lease: 2n }));
    expect([keysOf(1n), keysOf(2n)]).toEqual([[], ['k']]);
    revoke(1n);
    expect(get('k')).toMatchObject({ lease: 2n });
    revoke(2n);
    expect(get('k')).toBeUndefined();
  });

  it('a put without a lease detaches the key (C19), and so does a delete (C25)', () => {
    grant(1n);
    driver.do(put('a', 'v', { lease: 1n }));
    driver.do(put('a', 'w'));
    driver.do(put('b', 'v', { lease: 1n }));
    driver.do(del('b'));
    driver.do(put('b', 'w'));
    expect(keysOf(1n)).toEqual([]);
    revoke(1n);
    expect([get('a')?.lease, get('b')?.lease]).toEqual([0n, 0n]);
  });

  it('keys-only and historical reads include the lease (C20)', () => {
    grant(1n);
    driver.do(put('k', 'v', { lease: 1n }));
    expect(get('k', { keysOnly: true })).toMatchObject({ lease: 1n, value: '' });
    revoke(1n);
    expect(get('k', { revision: 2 })).toMatchObject({ lease: 1n, value: 'v' });
    expect(machine.range(range('k', '', { revision: 2, countOnly: true }))).toMatchObject({ count: 1, kvs: [] });
  });

  it('ignore_lease and ignore_value keep the old field and require the key (C21)', () => {
    grant(1n);
    grant(2n);
    expect(rejection(driver.do(put('k', 'v', { ignoreLease: true })))).toBe('keyNotFound');
    expect(rejection(driver.do(put('k', '', { ignoreValue: true })))).toBe('keyNotFound');
    driver.do(put('k', 'v', { lease: 1n }));
    driver.do(put('k', 'w', { ignoreLease: true }));
    expect(get('k')).toMatchObject({ value: 'w', lease: 1n, version: 2 });
    driver.do(put('k', '', { ignoreValue: true, lease: 2n }));
    expect(get('k')).toMatchObject({ value: 'w', lease: 2n, version: 3, mod: 4 });
    expect([keysOf(1n), keysOf(2n)]).toEqual([[], ['k']]);
  });

  it('prev_kv returns the previous value', () => {
    grant(1n);
    expect(result(driver.do(put('k', 'v', { lease: 1n, prevKv: true })))).toEqual({ type: 'put', prevKv: undefined });
    const second = result(driver.do(put('k', 'w', { prevKv: true })));
    expect(second.type === 'put' && second.prevKv && modelValue(second.prevKv)).toMatchObject({
      value: 'v',
      lease: 1n,
    });
    const gone = result(driver.do(del('k', '', true)));
    expect(gone.type === 'deleteRange' && gone.prevKvs.map(modelValue)).toMatchObject([{ value: 'w' }]);
  });
});

describe('range', () => {
  beforeEach(() => {
    for (const key of ['a', 'b', 'b\0', 'c', 'd']) driver.do(put(key, key.toUpperCase()));
    driver.do(put('b', 'again'));
    driver.do(del('c'));
  });
  const keys = (from: string, end: string, more = {}) => {
    const response = machine.range(range(from, end, more));
    return response.type === 'range'
      ? [response.kvs.map((kv) => text(kv.key)), response.count, response.more]
      : response.reason;
  };

  it('covers one key, a half-open interval, or all from a key on', () => {
    expect(keys('b', '')).toEqual([['b'], 1, false]);
    expect(keys('a', 'd')).toEqual([['a', 'b', 'b\0'], 3, false]);
    expect(keys('b', '\0')).toEqual([['b', 'b\0', 'd'], 3, false]);
    expect(keys('\0', '\0')).toEqual([['a', 'b', 'b\0', 'd'], 4, false]);
    expect(keys('d', 'a')).toEqual([[], 0, false]);
  });

  it('counts keys beyond the limit', () => {
    expect(keys('\0', '\0', { limit: 2 })).toEqual([['a', 'b'], 4, true]);
    expect(keys('\0', '\0', { limit: 4 })).toEqual([['a', 'b', 'b\0', 'd'], 4, false]);
    expect(keys('\0', '\0', { limit: 1, sortOrder: 'descend' })).toEqual([['d'], 4, true]);
    expect(keys('\0', '\0', { countOnly: true })).toEqual([[], 4, false]);
  });

  it('filters, sorts, then limits; a target without an order ascends', () => {
    expect(keys('\0', '\0', { sortTarget: 'mod' })).toEqual([['a', 'b\0', 'd', 'b'], 4, false]);
    expect(keys('\0', '\0', { sortTarget: 'version', sortOrder: 'descend', limit: 1 })).toEqual([['b'], 4, true]);
    expect(keys('\0', '\0', { minModRevision: 4, limit: 2 })).toEqual([['b', 'b\0'], 4, true]);
    expect(keys('\0', '\0', { maxCreateRevision: 3 })).toEqual([['a', 'b'], 4, false]);
  });

  it('reads past revisions and rejects future ones (K6)', () => {
    expect(keys('\0', '\0', { revision: 6 })).toEqual([['a', 'b', 'b\0', 'c', 'd'], 5, false]);
    expect(get('b', { revision: 6 })).toMatchObject({ value: 'B', version: 1 });
    expect(keys('\0', '\0', { revision: 1 })).toEqual([[], 0, false]);
    expect(keys('\0', '\0', { revision: 8 })).toEqual([['a', 'b', 'b\0', 'd'], 4, false]);
    expect(keys('\0', '\0', { revision: 9 })).toBe('futureRevision');
  });
});

describe('txn', () => {
  it('compares a missing key as 0, and fails a value compare on it (C27)', () => {
    const holds = (...args: Parameters<typeof compare>) => txnResult(driver.do(txn([compare(...args)], []))).succeeded;
    expect(holds('no', 'create', 'equal', 0)).toBe(true);
    expect(holds('no', 'version', 'less', 1)).toBe(true);
    expect(holds('no', 'lease', 'equal', 0n)).toBe(true);
    expect(holds('no', 'lease', 'notEqual', 0n)).toBe(false);
    expect(holds('no', 'value', 'equal', '')).toBe(false);
    expect(holds('no', 'value', 'notEqual', 'x')).toBe(false);
    grant(-5n);
    driver.do(put('k', 'v', { lease: -5n }));
    expect(holds('k', 'lease', 'equal', -5n)).toBe(true);
    expect(holds('k', 'lease', 'less', 0n)).toBe(true);
    expect(holds('k', 'lease', 'greater', -6n)).toBe(true);
    expect(holds('k', 'value', 'greater', 'u')).toBe(true);
    expect(holds('k', 'mod', 'equal', 2)).toBe(true);
  });

  it('compares every key of a range (C27)', () => {
    driver.do(put('p/1', 'v'));
    driver.do(put('p/2', 'v'));
    const all = (value: string, end: string) =>
      txnResult(driver.do(txn([compare('p/', 'value', 'equal', value, end)], []))).succeeded;
    expect(all('v', 'p0')).toBe(true);
    driver.do(put('p/2', 'w'));
    expect(all('v', 'p0')).toBe(false);
    expect(all('v', 'p/2')).toBe(true);
    expect(all('v', '\0')).toBe(false);
  });

  it('uses one revision, and its reads see its earlier writes', () => {
    driver.do(put('x', '0'));
    const all = range('\0', '\0');
    const before = range('\0', '\0', { revision: 2 });
    const response = txnResult(
      driver.do(txn([], [put('a', '1'), all, before, del('x'), put('b', '2'), put('c', '3'), all, before])),
    );
    const counts = response.responses.map((response) => (response.type === 'range' ? response.count : response.type));
    expect(counts).toEqual(['put', 2, 1, 'deleteRange', 'put', 'put', 3, 1]);
    expect(machine.revision).toBe(3);
    const events = readEvents(machine, 3).map((event) => `${event.type} ${event.key}`);
    expect(events).toEqual(['put a', 'delete x', 'put b', 'put c']);
  });

  it('creates no revision if it changes nothing', () => {
    expect(driver.do(txn([], [range('a'), del('a')]))).toMatchObject({ ok: true, revision: 1 });
  });

  it('validates the whole chosen branch first, and not the other (C26)', () => {
    driver.do(put('k', 'v'));
    const before = machine.digest();
    const unknown = put('z', 'v', { lease: 9n });
    expect(rejection(driver.do(txn([], [put('a', '1'), del('k'), unknown])))).toBe('leaseNotFound');
    expect(rejection(driver.do(txn([], [put('a', '1'), put('no', '', { ignoreValue: true })])))).toBe('keyNotFound');
    expect(rejection(driver.do(txn([], [put('a', '1'), range('a', '', { revision: 99 })])))).toBe('futureRevision');
    expect(machine.digest()).toBe(before);
    expect(driver.do(txn([], [put('a', '1')], [unknown]))).toMatchObject({ ok: true });
    expect(rejection(driver.do(txn([compare('a', 'version', 'equal', 5)], [put('a', '1')], [unknown])))).toBe(
      'leaseNotFound',
    );
  });

  it('rejects ignore_value for a key that it has just deleted or created', () => {
    driver.do(put('k', 'v'));
    expect(rejection(driver.do(txn([], [del('a', '\0'), put('k', '', { ignoreValue: true })])))).toBe('keyNotFound');
    expect(rejection(driver.do(txn([], [put('n', 'v'), put('n', '', { ignoreValue: true })])))).toBe('keyNotFound');
    expect(get('k')?.version).toBe(1);
  });

  it('writes a key repeatedly with increasing sub-revisions', () => {
    driver.do(txn([], [put('k', '1'), put('k', '2'), del('k'), put('k', '3')]));
    expect(get('k')).toEqual({ key: 'k', value: '3', create: 2, mod: 2, version: 1, lease: 0n });
    // prev_kv is the value before the whole revision, and is absent for a put that recreates the key.
    expect(readEvents(machine, 2).map((event) => event.before?.value)).toEqual(Array(4).fill(undefined));
    driver.do(txn([], [put('k', '4'), put('k', '5'), del('k'), put('k', '6'), del('k')]));
    expect(readEvents(machine, 3).map((event) => event.before?.value)).toEqual(['3', '3', '3', undefined, '3']);
  });
});

describe('an entry', () => {
  it('reports the revision after each of its commands', () => {
    const outcomes = driver.entry(put('a', '1'), { type: 'grant', id: 1n, ttlMs: 5 }, put('b', '1', { lease: 1n }), {
      type: 'revoke',
      id: 1n,
    });
    expect(outcomes.map((outcome) => outcome.revision)).toEqual([2, 2, 3, 4]);
  });

  it('must be applied once and in order (D1)', () => {
    const empty = (index: number, term = 1) => machine.apply({ index, term, kind: 'empty', payload: bytes('') });
    expect(empty(1)).toEqual([]);
    expect(() => empty(1)).toThrow('D1');
    expect(() => empty(3)).toThrow('D1');
    empty(2, 5);
    expect(() => empty(3, 4)).toThrow('R2');
    expect([machine.appliedIndex, machine.appliedTerm]).toEqual([2, 5]);
  });

  it('has its configuration payload copied', () => {
    const payload = bytes('who is a member');
    machine.apply({ index: 1, term: 1, kind: 'configuration', payload });
    payload[0] = 0;
    expect(text(machine.configuration)).toBe('who is a member');
  });

  it('publishes member attributes, and the latest wins', () => {
    const publish = (member: bigint, name: string) =>
      driver.do({ type: 'publish', member, name, clientUrls: [`http://${name}`] });
    publish(2n ** 64n - 1n, 'z');
    publish(1n, 'a');
    publish(1n, 'b');
    expect(machine.memberAttributes.list()).toEqual([
      { id: 1n, name: 'b', clientUrls: ['http://b'] },
      { id: 2n ** 64n - 1n, name: 'z', clientUrls: ['http://z'] },
    ]);
    expect(machine.revision).toBe(1);
  });
});

describe('the whole state', () => {
  it('the digest distinguishes states and ignores no-ops', () => {
    const digests = [machine.digest()];
    const step = (change: () => unknown) => {
      change();
      digests.push(machine.digest());
    };
    step(() => grant(1n));
    step(() => driver.do(put('k', 'v')));
    step(() => driver.do({ type: 'checkpoint', term: 1, leases: [{ ...stamped(1n), remainingMs: 5 }] }));
    step(() => driver.do({ type: 'clear', term: 1, leases: [stamped(1n)] }));
    step(() => driver.do({ type: 'publish', member: 1n, name: 'n', clientUrls: [] }));
    step(() => machine.apply({ index: machine.appliedIndex + 1, term: 1, kind: 'configuration', payload: bytes('c') }));
    step(() => revoke(1n));
    expect(new Set(digests).size).toBe(digests.length);
    const { index, digest } = machine.digestAtIndex();
    revoke(1n);
    expect(machine.digestAtIndex()).toEqual({ index: index + 1, digest });
  });

  it('HashKV of a revision never changes', () => {
    const hashes: unknown[] = [];
    for (let i = 0; i < 20; i++) {
      driver.do(i % 5 === 4 ? del('k', 'z') : txn([], [put(`k${i}`, 'v'), put(`l${i}`, 'w')]));
      hashes.push(runToCompletion(machine.hashKv(0)));
    }
    hashes.forEach((hash, i) => {
      expect(runToCompletion(machine.hashKv(i + 2))).toEqual(hash);
    });
    expect(new Set(hashes.map((hash) => JSON.stringify(hash))).size).toBe(20);
    expect(runToCompletion(machine.hashKv(22))).toEqual({ type: 'rejected', reason: 'futureRevision' });
    expect(runToCompletion(machine.hashKv(21))).toMatchObject({ type: 'hash', revision: 21, compactRevision: -1 });
  });

  it('the quota counts keys, values, history and leases', () => {
    expect(machine.sizeBytes).toBe(0);
    grant(1n);
    expect(machine.sizeBytes).toBe(64);
    driver.do(put('key', 'value', { lease: 1n }));
    expect(machine.sizeBytes).toBe(64 + 64 + 8);
    revoke(1n);
    expect(machine.sizeBytes).toBe(2 * 64 + 8 + 3);
  });
});

/** Nested txns: compares, validation, execution order and the depth limit (K6, L9). */
import { beforeEach, describe, expect, it } from 'vitest';
import { txnDepthMax } from '../../../../src/base/limits.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { decodeCommand, encodeCommand } from '../../../../src/core/store/commands/codec.ts';
import type { Txn, TxnOp } from '../../../../src/core/store/commands/command.ts';
import type { Outcome, TxnResult } from '../../../../src/core/store/commands/outcome.ts';
import { readTxn } from '../../state/support/at-once.ts';
import { bytes, compare, del, MachineDriver, put, range, text, txn } from '../../state/support/commands.ts';
import { readEvents } from '../../state/support/compare.ts';

let machine: StateMachine;
let driver: MachineDriver;
beforeEach(() => {
  machine = new StateMachine();
  driver = new MachineDriver(machine);
});

function txnResult(outcome: Outcome): TxnResult {
  if (!outcome.ok || outcome.result.type !== 'txn') throw new Error('expected a txn result');
  return outcome.result;
}
const rejection = (outcome: Outcome) => (outcome.ok ? undefined : outcome.reason);
const values = () => {
  const all = machine.range(range('\0', '\0'));
  return all.type === 'range' ? all.kvs.map((kv) => `${text(kv.key)}=${text(kv.value)}`) : [];
};
/** Builds `depth` nested txns, with `ops` in the innermost. */
function nested(depth: number, ops: TxnOp[]): Txn {
  let inner = txn([], ops);
  for (let at = 1; at < depth; at++) inner = txn([], [inner]);
  return inner;
}
const origin = { member: 1n, boot: 1, seq: 1 };

describe('a nested txn', () => {
  it('compares against the state before the outermost txn', () => {
    const exists = (key: string) => compare(key, 'version', 'greater', 0);
    const result = txnResult(
      driver.do(txn([], [put('a', '1'), txn([exists('a')], [put('b', 'yes')], [put('b', 'no')]), range('b')])),
    );
    expect(values()).toEqual(['a=1', 'b=no']);
    expect(result.responses.map((one) => (one.type === 'txn' ? one.succeeded : one.type))).toEqual([
      'put',
      false,
      'range',
    ]);
    driver.do(txn([exists('a')], [del('a'), txn([exists('a')], [put('c', 'yes')])]));
    expect(values()).toEqual(['b=no', 'c=yes']);
  });

  it('runs in order, in the revision of the outermost txn', () => {
    const all = range('\0', '\0');
    const inner = txn([], [put('b', '2'), all, del('a')]);
    const result = txnResult(driver.do(txn([], [put('a', '1'), inner, txn([], []), put('c', '3'), all])));
    expect(machine.revision).toBe(2);
    expect(readEvents(machine, 2).map((event) => `${event.type} ${event.key}`)).toEqual([
      'put a',
      'put b',
      'delete a',
      'put c',
    ]);
    expect(result.responses).toMatchObject([
      { type: 'put' },
      { type: 'txn', succeeded: true, responses: [{ type: 'put' }, { count: 2 }, { deleted: 1 }] },
      { type: 'txn', succeeded: true, responses: [] },
      { type: 'put' },
      { count: 2 },
    ]);
  });

  it('has its chosen branch validated before anything is applied (C26)', () => {
    driver.do(put('k', 'v'));
    const before = machine.digest();
    const unknown = put('z', 'v', { lease: 9n });
    const never = compare('k', 'version', 'equal', 7);
    const nestedRejection = (op: TxnOp) => rejection(driver.do(txn([], [put('a', '1'), del('k'), txn([], [op])])));
    expect(nestedRejection(unknown)).toBe('leaseNotFound');
    expect(nestedRejection(put('no', '', { ignoreLease: true }))).toBe('keyNotFound');
    expect(nestedRejection(range('k', '', { revision: 9 }))).toBe('futureRevision');
    expect(nestedRejection(range('k', '', { revision: -2 }))).toBe('compacted');
    expect(nestedRejection(nested(3, [unknown]))).toBe('leaseNotFound');
    expect(machine.digest()).toBe(before);
    expect(nestedRejection(txn([never], [unknown]))).toBeUndefined();
    expect(rejection(driver.do(txn([], [put('b', '1')], [nested(3, [unknown])])))).toBeUndefined();
    expect(values()).toEqual(['a=1', 'b=1']);
  });

  it('is rejected if it uses ignore_value on a key that an earlier operation deletes', () => {
    driver.do(put('k', 'v'));
    const keeps = put('k', '', { ignoreValue: true });
    expect(rejection(driver.do(txn([], [txn([], [del('a', '\0')]), txn([], [keeps])])))).toBe('keyNotFound');
    expect(rejection(driver.do(txn([], [txn([], [keeps]), txn([], [del('a', '\0')])])))).toBeUndefined();
    expect(values()).toEqual([]);
  });

  it('attaches its keys to their leases', () => {
    driver.do({ type: 'grant', id: 5n, ttlMs: 1_000 });
    driver.do(txn([], [txn([], [put('a', '1', { lease: 5n })])]));
    expect(machine.lessor.keysOf(5n).map(text)).toEqual(['a']);
    driver.do({ type: 'revoke', id: 5n });
    expect(values()).toEqual([]);
  });
});

describe('txn nesting', () => {
  it('works up to the depth limit', () => {
    const deep = nested(txnDepthMax, [put('k', 'v'), range('k')]);
    expect(driver.do(deep)).toMatchObject({ ok: true, revision: 2 });
    expect(values()).toEqual(['k=v']);
  });

  it('returns a decoding error beyond the limit', () => {
    for (const depth of [txnDepthMax + 1, txnDepthMax + 2, 500]) {
      const encoded = encodeCommand({ origin, command: nested(depth, []) });
      expect(decodeCommand(encoded)).toBeInstanceOf(Error);
    }
  });
});

describe('a read-only txn', () => {
  it('has the same result with and without the log', () => {
    driver.do(put('a', '1'));
    const reads = txn([compare('a', 'value', 'equal', '1')], [range('a'), range('\0', '\0', { revision: 1 })]);
    const result = readTxn(machine, reads);
    expect(result).toEqual(txnResult(driver.do(reads)));
    expect(readTxn(machine, txn([], [range('a', '', { revision: 3 })]))).toEqual({
      type: 'rejected',
      reason: 'futureRevision',
    });
    expect(() => readTxn(machine, txn([], [], [put('a', '2')]))).toThrow('K4');
  });
});

describe('a large command result', () => {
  it('is copied on access, not at apply time', () => {
    const mebibyte = 'v'.repeat(1024 * 1024);
    driver.do(put('big', mebibyte));
    const before = process.memoryUsage().arrayBuffers;
    const outcomes = driver.entry(
      ...Array.from({ length: 64 }, () => txn([], [put('small', ''), range('big')])),
      put('big', 'x', { prevKv: true }),
      put('big', mebibyte),
      ...Array.from({ length: 64 }, () => txn([], [range('big'), put('small', '')])),
      del('big', '', true),
    );
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(32 * 1024 * 1024);
    const returnedKv = (at: number) => {
      const outcome = outcomes[at] as Outcome;
      if (!outcome.ok) throw new Error(outcome.reason);
      const { result } = outcome;
      if (result.type === 'put') return result.prevKv;
      if (result.type === 'deleteRange') return result.prevKvs[0];
      const read = txnResult(outcome).responses.find((one) => one.type === 'range');
      // Copies are not retained.
      const [once, again] = [read?.kvs, read?.kvs];
      expect(once === again).toBe(false);
      return read?.kvs[0];
    };
    for (const [at, version] of [0, 64, 66, 130].map((at, i) => [at, [1, 1, 3, 3][i]] as const)) {
      const kv = returnedKv(at);
      expect(kv?.version).toBe(version);
      expect(Buffer.compare(bytes(mebibyte), kv?.value ?? bytes(''))).toBe(0);
    }
  });
});

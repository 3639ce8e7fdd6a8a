/** Which commands an active alarm blocks (S5, C50). */
import { describe, expect, it } from 'vitest';
import { alarmsMax } from '../../../src/base/limits.ts';
import { loadState } from '../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { encodeCommand, packCommands } from '../../../src/core/store/commands/codec.ts';
import type { Alarm, AlarmKind, Command } from '../../../src/core/store/commands/command.ts';
import type { Outcome } from '../../../src/core/store/commands/outcome.ts';
import { growthBytes } from '../../../src/core/store/quota.ts';
import { bytes, compare, del, MachineDriver, put, range, txn } from './support/commands.ts';

function alarm(action: Alarm['action'], member: bigint, kind: AlarmKind = 'noSpace'): Alarm {
  return { type: 'alarm', action, member, kind };
}

function summarize(outcome: Outcome): string {
  return outcome.ok ? outcome.result.type : outcome.reason;
}

/** Creates a state with two leases, two keys attached to the first, and one key without a lease. */
function setUp(): MachineDriver {
  const driver = new MachineDriver(new StateMachine());
  driver.entry(
    { type: 'grant', id: 5n, ttlMs: 60_000 },
    { type: 'grant', id: 6n, ttlMs: 60_000 },
    put('a', 'one', { lease: 5n }),
    put('b', 'two', { lease: 5n }),
    put('c', 'three'),
  );
  return driver;
}

const writes: readonly [Command, string, string][] = [
  [put('d', 'x'), 'noSpace', 'corrupt'],
  [put('d', 'x', { lease: 404n }), 'noSpace', 'corrupt'],
  [{ type: 'grant', id: 7n, ttlMs: 1_000 }, 'noSpace', 'corrupt'],
  [{ type: 'grant', id: 5n, ttlMs: 1_000 }, 'noSpace', 'corrupt'],
  [txn([], [range('a')], [put('d', 'x')]), 'noSpace', 'corrupt'],
  [txn([compare('a', 'version', 'equal', 1)], [range('a')], [range('b')]), 'txn', 'txn'],
  [txn([], [del('c'), range('a')]), 'txn', 'corrupt'],
  [txn([], [txn([], [range('a')])]), 'txn', 'corrupt'],
  [del('b'), 'deleteRange', 'corrupt'],
  [{ type: 'revoke', id: 404n }, 'leaseNotFound', 'corrupt'],
  [{ type: 'checkpoint', term: 1, leases: [{ id: 6n, stamp: 2, remainingMs: 500 }] }, 'done', 'done'],
  [{ type: 'clear', term: 1, leases: [{ id: 6n, stamp: 2 }] }, 'done', 'done'],
  [{ type: 'expire', term: 1, leases: [{ id: 6n, stamp: 3 }] }, 'done', 'corrupt'],
  [{ type: 'revoke', id: 5n }, 'done', 'corrupt'],
  [{ type: 'publish', member: 1n, name: 'n', clientUrls: [] }, 'done', 'done'],
];

describe('an active alarm', () => {
  it('D1: is counted once in the digest after being loaded from the backend', () => {
    const driver = setUp();
    driver.do(alarm('activate', 9n));
    const batch = driver.machine.takeBackendBatch();
    const records = [...(batch?.ops ?? [])].map(({ key, value }) => ({ key, value: value as Uint8Array }));
    const restored = loadState(records.sort((a, b) => Buffer.compare(a.key, b.key)));
    if (!(restored instanceof StateMachine)) throw new Error(restored.message);
    const payload = packCommands([
      encodeCommand({ origin: { member: 1n, boot: 1, seq: 1 }, command: alarm('deactivate', 9n) }),
    ]);
    for (const machine of [driver.machine, restored]) {
      machine.apply({ index: machine.appliedIndex + 1, term: machine.appliedTerm, kind: 'commands', payload });
    }
    expect(restored.digest()).toBe(driver.machine.digest());
  });

  it('NOSPACE on any member rejects growth before other checks, and allows everything else', () => {
    const driver = setUp();
    driver.do(alarm('activate', 9n));
    for (const [command, noSpace] of writes) {
      expect(summarize(driver.do(command)), JSON.stringify(command.type)).toBe(noSpace);
    }
    expect(driver.machine.leases()).toEqual([]);
    driver.do(alarm('deactivate', 9n));
    expect(summarize(driver.do(put('d', 'x')))).toBe('put');
  });

  it('CORRUPT rejects every change to keys and leases, and takes precedence over NOSPACE', () => {
    const driver = setUp();
    driver.entry(alarm('activate', 9n), alarm('activate', 9n, 'corrupt'));
    const { revision } = driver.machine;
    for (const [command, , corrupt] of writes) expect(summarize(driver.do(command)), command.type).toBe(corrupt);
    expect(driver.machine.revision).toBe(revision);
    driver.do(alarm('deactivate', 9n, 'corrupt'));
    expect(summarize(driver.do(put('d', 'x')))).toBe('noSpace');
    expect(summarize(driver.do({ type: 'revoke', id: 5n }))).toBe('done');
  });

  it('stays in effect until it is disarmed for every member', () => {
    const driver = setUp();
    const touched = (command: Alarm) => driver.do(command);
    expect(touched(alarm('activate', 1n))).toMatchObject({ result: { touched: 1 } });
    expect(touched(alarm('activate', 1n))).toMatchObject({ result: { touched: 0 } });
    expect(touched(alarm('activate', 2n))).toMatchObject({ result: { touched: 1 } });
    expect(touched(alarm('deactivate', 1n))).toMatchObject({ result: { touched: 1 } });
    expect(touched(alarm('deactivate', 1n))).toMatchObject({ result: { touched: 0 } });
    expect(touched(alarm('deactivate', 2n, 'corrupt'))).toMatchObject({ result: { touched: 0 } });
    expect(summarize(driver.do(put('d', 'x')))).toBe('noSpace');
    driver.do(alarm('deactivate', 2n));
    expect(driver.machine.alarms.list()).toEqual([]);
    expect(summarize(driver.do(put('d', 'x')))).toBe('put');
  });

  it('is rejected beyond alarmsMax', () => {
    const driver = new MachineDriver(new StateMachine());
    for (let member = 1n; member <= BigInt(alarmsMax); member++) {
      expect(summarize(driver.do(alarm('activate', member, 'corrupt')))).toBe('done');
    }
    expect(summarize(driver.do(alarm('activate', 1_000n)))).toBe('tooManyAlarms');
    expect(summarize(driver.do(alarm('activate', 1n, 'corrupt')))).toBe('done');
    driver.do(alarm('deactivate', 1n, 'corrupt'));
    expect(summarize(driver.do(alarm('activate', 1_000n)))).toBe('done');
  });
});

it('growthBytes matches the quota cost in etcd', () => {
  expect(growthBytes({ type: 'grant', id: 1n, ttlMs: 1 })).toBe(64);
  expect(growthBytes(put('key', 'value'))).toBe(256 + 8);
  expect(growthBytes(txn([], [put('k', 'v'), del('x')], [put('k', 'vv'), put('l', '')]))).toBe(2 * 256 + 4);
  expect(growthBytes(txn([], [del('x'), range('y')]))).toBe(0);
  // Unlike in etcd, puts in nested txns count too.
  expect(growthBytes(txn([], [put('k', 'v'), txn([], [put('l', 'v')]), txn([], [])]))).toBe(2 * 256 + 4);
  expect(growthBytes({ type: 'deleteRange', key: bytes('a'), rangeEnd: bytes(''), prevKv: false })).toBe(0);
});

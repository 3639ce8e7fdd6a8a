/**
 * Limits the work in one step of a large request, counted in version lookups. Each lookup is a CPU cache miss, and a
 * thousand take about a millisecond. The limits do not depend on the size of the store.
 * @module-tag slow
 */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { StateMachine } from '../../src/core/state/state-machine.ts';
import type { Command, Range, Txn } from '../../src/core/store/commands/command.ts';
import type { RangeResult, TxnResult } from '../../src/core/store/commands/outcome.ts';
import { Blocks } from '../../src/core/store/mvcc/memory/blocks.ts';
import { KeyVersion } from '../../src/core/store/mvcc/memory/key-version.ts';
import { VersionList } from '../../src/core/store/mvcc/memory/version-list.ts';
import { buildLargeResponse } from '../../src/server/api/wire/encode/large-kv-responses.ts';
import type { LargeResponse } from '../../src/server/api/wire/encode/large-response.ts';
import { compare, del, makeEntry, put, range, txn } from '../core/state/support/commands.ts';

const keys = 20_000;
const lease = 7n;
const header = Uint8Array.of(0x0a, 0);

let lookups = 0;
const { at: blocksAt } = Blocks.prototype;
const { at: listAt } = VersionList.prototype;
beforeAll(() => {
  Blocks.prototype.at = function (address) {
    lookups++;
    return blocksAt.call(this, address);
  };
  VersionList.prototype.at = function (index) {
    lookups++;
    return listAt.call(this, index);
  };
});
afterAll(() => {
  Blocks.prototype.at = blocksAt;
  VersionList.prototype.at = listAt;
});

/** Runs all steps. Returns the result and the largest number of lookups in one step. */
function runCounted<T>(steps: Iterator<unknown, T>): { readonly result: T; readonly peak: number } {
  for (let peak = 0; ;) {
    lookups = 0;
    const step = steps.next();
    peak = Math.max(peak, lookups);
    if (step.done === true) return { result: step.value, peak };
  }
}

const apply = (machine: StateMachine, command: Command) =>
  machine.applyInSteps(makeEntry(machine.appliedIndex + 1, 1, [command]));

function createFilledMachine(): StateMachine {
  const machine = new StateMachine();
  runCounted(apply(machine, { type: 'grant', id: lease, ttlMs: 60_000 }));
  const puts = Array.from({ length: keys }, (_, n) => put(`k/${n}`, `${(n * 7_919) % keys}`.padEnd(1_000), { lease }));
  for (let from = 0; from < keys; from += 100) runCounted(apply(machine, txn([], puts.slice(from, from + 100))));
  return machine;
}

function* serveRange(machine: StateMachine, request: Range): Generator<unknown, void> {
  const read = machine.openRange(request);
  for (; read.result === undefined; read.step()) yield;
  yield;
  const response = buildLargeResponse(header, read.result.value as RangeResult, machine.revision) as LargeResponse;
  yield* response.measure();
  yield* response.chunks();
}

/** Builds a txn with 3 ** `levels` puts. */
function nestedTxn(levels: number, name = 'n'): Txn {
  return txn(
    [],
    [0, 1, 2].map((n) => (levels === 1 ? put(`${name}${n}`, 'v') : nestedTxn(levels - 1, `${name}${n}`))),
  );
}

const all = (more: Parameters<typeof range>[2] = {}): Range => range('k/', 'k0', more);
const budgets: readonly (readonly [string, number, (machine: StateMachine) => Iterator<unknown>])[] = [
  ['a list', 256, (machine) => serveRange(machine, all())],
  ['a list by value', 700, (machine) => serveRange(machine, all({ sortOrder: 'ascend', sortTarget: 'value' }))],
  [
    'a list of the newest first',
    2_050,
    (machine) => serveRange(machine, all({ sortOrder: 'descend', sortTarget: 'mod' })),
  ],
  ['a deletion of all', 50, (machine) => apply(machine, del('k/', 'k0'))],
  ['a revoke of their lease', 2_050, (machine) => apply(machine, { type: 'revoke', id: lease })],
  ['a nested txn', 50, (machine) => apply(machine, nestedTxn(9))],
];

test.each(budgets)('a step of %s looks up at most %i versions', (_, lookupsMax, request) => {
  const { peak } = runCounted(request(createFilledMachine()));
  expect(peak).toBeGreaterThan(0);
  expect(peak).toBeLessThanOrEqual(lookupsMax);
});

test('each part of the response to a nested txn is at most 12 kB', () => {
  const machine = new StateMachine();
  const outcome = runCounted(apply(machine, nestedTxn(9))).result[0]?.outcome;
  const response = buildLargeResponse(
    header,
    (outcome?.ok && outcome.result) as TxnResult,
    machine.revision,
  ) as LargeResponse;
  runCounted(response.measure());
  const lengths = Array.from(response.chunks(), ({ length }) => length);
  expect(lengths.reduce((sum, length) => sum + length)).toBe(response.length);
  expect(Math.max(...lengths)).toBeLessThanOrEqual(12_000);
});

const largeValue = 'v'.repeat(500_000);
const largeKeys = Array.from({ length: 30 }, (_, n) => `k/${n}`);
const ignoreValuePuts = largeKeys.map((key) => put(key, '', { ignoreValue: true }));

test.each<readonly [string, Command[]]>([
  ['puts that keep them', ignoreValuePuts],
  ['a txn of such puts', [txn([], ignoreValuePuts)]],
  ['a compare with all of them', [txn([compare('k/', 'value', 'equal', largeValue, 'k0')], [])]],
])('large values: a step of %s reads at most two, however small the request', (_, commands) => {
  const machine = new StateMachine();
  for (const key of largeKeys) runCounted(apply(machine, put(key, largeValue)));
  const reads = vi.spyOn(KeyVersion.prototype, 'valueBytes', 'get');
  onTestFinished(() => reads.mockRestore());
  const steps = machine.applyInSteps(makeEntry(machine.appliedIndex + 1, 1, commands));
  const counts: number[] = [];
  for (let isDone = false; !isDone; reads.mockClear()) {
    isDone = steps.next().done === true;
    counts.push(reads.mock.calls.length);
  }
  expect(counts.reduce((sum, count) => sum + count)).toBe(largeKeys.length);
  expect(Math.max(...counts)).toBeLessThanOrEqual(2);
});

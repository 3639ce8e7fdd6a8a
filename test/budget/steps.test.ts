/**
 * What one step of a large request may do, counted in looks at versions: each is a miss of the processor's cache, and a thousand take about
 * a millisecond. The figures do not grow with the store.
 * @module-tag slow
 */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { Blocks } from '../../src/state/blocks.ts';
import type { Command, Range, Txn } from '../../src/state/command.ts';
import { KeyVersion } from '../../src/state/key-version.ts';
import { Machine } from '../../src/state/machine.ts';
import type { RangeResult, TxnResult } from '../../src/state/outcome.ts';
import { VersionList } from '../../src/state/version-list.ts';
import type { LongAnswer } from '../../src/wire/long-answer.ts';
import { longAnswer } from '../../src/wire/long-kv-answers.ts';
import { compare, del, entryOf, put, range, txn } from '../state/commands.ts';

const keys = 20_000;
const lease = 7n;
const header = Uint8Array.of(0x0a, 0);

let looks = 0;
const { at: blocksAt } = Blocks.prototype;
const { at: listAt } = VersionList.prototype;
beforeAll(() => {
  Blocks.prototype.at = function (place) {
    looks++;
    return blocksAt.call(this, place);
  };
  VersionList.prototype.at = function (index) {
    looks++;
    return listAt.call(this, index);
  };
});
afterAll(() => {
  Blocks.prototype.at = blocksAt;
  VersionList.prototype.at = listAt;
});

/** Does the work; returns its result, and the most looks of a step. */
function counted<T>(steps: Iterator<unknown, T>): { readonly result: T; readonly most: number } {
  for (let most = 0; ; ) {
    looks = 0;
    const step = steps.next();
    most = Math.max(most, looks);
    if (step.done === true) return { result: step.value, most };
  }
}

const applying = (machine: Machine, command: Command) =>
  machine.applying(entryOf(machine.appliedIndex + 1, 1, [command]));

function filled(): Machine {
  const machine = new Machine();
  counted(applying(machine, { type: 'grant', id: lease, ttlMs: 60_000 }));
  const puts = Array.from({ length: keys }, (_, n) => put(`k/${n}`, `${(n * 7_919) % keys}`.padEnd(1_000), { lease }));
  for (let from = 0; from < keys; from += 100) counted(applying(machine, txn([], puts.slice(from, from + 100))));
  return machine;
}

function* answering(machine: Machine, asked: Range): Generator<unknown, void> {
  const read = machine.openRange(asked);
  for (; read.result === undefined; read.step()) yield;
  yield;
  const answer = longAnswer(header, read.result.value as RangeResult, machine.revision) as LongAnswer;
  yield* answer.sizing();
  yield* answer.parts();
}

/** Three to the power of `levels` puts. */
function nested(levels: number, name = 'n'): Txn {
  return txn(
    [],
    [0, 1, 2].map((n) => (levels === 1 ? put(`${name}${n}`, 'v') : nested(levels - 1, `${name}${n}`))),
  );
}

const all = (more: Parameters<typeof range>[2] = {}): Range => range('k/', 'k0', more);
const budgets: readonly (readonly [string, number, (machine: Machine) => Iterator<unknown>])[] = [
  ['a list', 256, (machine) => answering(machine, all())],
  ['a list by value', 700, (machine) => answering(machine, all({ sortOrder: 'ascend', sortTarget: 'value' }))],
  [
    'a list of the newest first',
    2_050,
    (machine) => answering(machine, all({ sortOrder: 'descend', sortTarget: 'mod' })),
  ],
  ['a deletion of all', 50, (machine) => applying(machine, del('k/', 'k0'))],
  ['a revoke of their lease', 2_050, (machine) => applying(machine, { type: 'revoke', id: lease })],
  ['a nested txn', 50, (machine) => applying(machine, nested(9))],
];

test.each(budgets)('a step of %s looks at %i versions at most', (_, looksMax, request) => {
  const { most } = counted(request(filled()));
  expect(most).toBeGreaterThan(0);
  expect(most).toBeLessThanOrEqual(looksMax);
});

test('a part of the answer to a nested txn has 12 kB at most, as its messages are tiny', () => {
  const machine = new Machine();
  const outcome = counted(applying(machine, nested(9))).result[0]?.outcome;
  const answer = longAnswer(header, (outcome?.ok && outcome.result) as TxnResult, machine.revision) as LongAnswer;
  counted(answer.sizing());
  const lengths = Array.from(answer.parts(), ({ length }) => length);
  expect(lengths.reduce((sum, length) => sum + length)).toBe(answer.length);
  expect(Math.max(...lengths)).toBeLessThanOrEqual(12_000);
});

const largeValue = 'v'.repeat(500_000);
const largeKeys = Array.from({ length: 30 }, (_, n) => `k/${n}`);
const keeping = largeKeys.map((key) => put(key, '', { ignoreValue: true }));

test.each<readonly [string, Command[]]>([
  ['puts that keep them', keeping],
  ['a txn of such puts', [txn([], keeping)]],
  ['a compare with all of them', [txn([compare('k/', 'value', 'equal', largeValue, 'k0')], [])]],
])('large values: a step of %s reads two at most, however small the request', (_, commands) => {
  const machine = new Machine();
  for (const key of largeKeys) counted(applying(machine, put(key, largeValue)));
  const reads = vi.spyOn(KeyVersion.prototype, 'valueBytes', 'get');
  onTestFinished(() => reads.mockRestore());
  const steps = machine.applying(entryOf(machine.appliedIndex + 1, 1, commands));
  const counts: number[] = [];
  for (let isDone = false; !isDone; reads.mockClear()) {
    isDone = steps.next().done === true;
    counts.push(reads.mock.calls.length);
  }
  expect(counts.reduce((sum, count) => sum + count)).toBe(largeKeys.length);
  expect(Math.max(...counts)).toBeLessThanOrEqual(2);
});

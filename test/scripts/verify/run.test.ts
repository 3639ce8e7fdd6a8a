/**
 * `npm run verify` records its results, and resumes from them.
 * @module-tag posix
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SourceTree } from '../../../scripts/verify/inputs.ts';
import { selectByName, selectUnfinished } from '../../../scripts/verify/plan.ts';
import { formatResults, readResult } from '../../../scripts/verify/results.ts';
import { runParts } from '../../../scripts/verify/run.ts';
import { tempDir } from '../../support/temp.ts';

/** Each part depends on the file with its name. */
const part = (name, command = 'true') => ({ name, command, paths: [name] });
const treeOf = (files) =>
  new SourceTree(new Map(Object.entries(files).map(([path, text]) => [path, Buffer.from(text)])));
const ignore = () => {};
const run = (folder, parts, tree) => runParts(parts, folder, () => tree, ignore);
const unfinished = (folder, parts, tree) =>
  selectUnfinished(selectByName(parts, []), tree, (each) => readResult(folder, each));

test('runs the parts after a failure, keeps their output, and names the command that failed', async () => {
  const [folder, tree] = [tempDir(), treeOf({})];
  const parts = [part('a:bad', 'echo broken >&2; exit 3'), part('b', 'test "$FAIL_ON_SKIP" = 1'), part('c')];
  expect(await run(folder, parts.slice(0, 2), tree)).toBe(false);
  expect(readFileSync(join(folder, 'a-bad.failed.log'), 'utf8')).toBe('broken\n');
  const text = formatResults(folder, parts, tree);
  expect(text).toMatch(/^a:bad +FAILED .*\nb +passed .*\nc +not run +true$/m);
  expect(text).toContain('To repeat it: echo broken >&2; exit 3\n1 of 3 parts have passed');
});

test('a pass is valid with any seed, until an input changes', async () => {
  const folder = tempDir();
  expect(await run(folder, [part('a', 'true --seed=1'), part('b')], treeOf({ a: '1', b: '1' }))).toBe(true);
  const [parts, tree] = [[part('a', 'true --seed=2'), part('b'), part('c')], treeOf({ a: '1', b: '2' })];
  expect(unfinished(folder, parts, tree)).toMatchObject([
    { name: 'b', reasons: ['passed on other inputs'] },
    { name: 'c', reasons: ['has not run'] },
  ]);
  expect(formatResults(folder, parts, tree)).toMatch(/^a +passed .*--seed=1\nb +outdated /m);
});

test.each([
  ['false --seeds=5 --seed=1', 'true --seeds=9 --seed=2', 'true --seeds=9 --seed=1'],
  ['PROPERTY_SEED=1 false', 'PROPERTY_SEED=2 true', 'PROPERTY_SEED=1 true'],
])('a part that failed as `%s` resumes with its seed, also after a fix', async (failed, next, command) => {
  const folder = tempDir();
  await run(folder, [part('a', failed)], treeOf({ a: '1' }));
  expect(unfinished(folder, [part('a', next)], treeOf({ a: '2' }))).toMatchObject([{ command, reasons: ['failed'] }]);
});

test('a pass after a failure on the same inputs is noted', async () => {
  const [folder, tree, fixed] = [tempDir(), treeOf({ a: '1' }), treeOf({ a: '2' })];
  await run(folder, [part('a', 'echo broken; false'), part('a')], tree);
  expect(formatResults(folder, [part('a')], tree)).toContain('a failed earlier on the same inputs');
  expect(readFileSync(join(folder, 'a.failed.log'), 'utf8')).toBe('broken\n');
  await run(folder, [part('a')], fixed);
  expect(formatResults(folder, [part('a')], fixed)).not.toContain('failed');
});

test('a pass is not valid if an input changed while the part ran', async () => {
  const folder = tempDir();
  const trees = [treeOf({ a: '1' }), treeOf({ a: '2' })];
  const remaining = [...trees];
  await runParts([part('a')], folder, () => remaining.shift(), ignore);
  for (const tree of trees) expect(unfinished(folder, [part('a')], tree)).toHaveLength(1);
});

/**
 * CI and `npm run verify` together run every test, and account for every file. Needs git.
 * @module-tag slow
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { root } from '../../../scripts/steps.ts';
import { filesOfSuite } from '../../../scripts/test-areas.ts';
import { suitesOfFile } from '../../../scripts/test-tags.ts';
import { listChanges, readWorkingTree } from '../../../scripts/verify/git.ts';
import { isLeftToCi, SourceTree } from '../../../scripts/verify/inputs.ts';
import { allParts } from '../../../scripts/verify/parts.ts';
import { selectByName, selectChanged } from '../../../scripts/verify/plan.ts';
import { tempDir } from '../../support/temp.ts';

const parts = selectByName(allParts(1, 2), []);
const contents = readWorkingTree(root);
const read = (path) => readFileSync(join(root, path), 'utf8');
const selectedBy = (...changes) => selectChanged(parts, contents, changes).map(({ name }) => name);

/** `SUITE FILE` for each file that one of these commands runs. */
function testsRunBy(commands) {
  return commands
    .filter((command) => /^(\w+=\d+ )?npm (test|run test)\b/.test(command))
    .flatMap((command) => {
      const suite = /--suite=(\S+)/.exec(command)?.[1] ?? 'quick';
      return filesOfSuite(suite, /--area=(\S+)/.exec(command)?.[1]).map(({ path }) => `${suite} ${path}`);
    });
}

test('CI runs the quick and replayable tests of every file, and verify runs all slow ones', () => {
  const all = [...contents]
    .filter(([path]) => /^test\/.*\.test\.ts$/.test(path))
    .flatMap(([path, text]) => suitesOfFile(path, String(text)).map((suite) => `${suite} ${path}`))
    .sort();
  expect(all.length).toBeGreaterThan(500);
  expect(testsRunBy(read('.ci/run').split('\n')).sort()).toEqual(
    all.filter((each) => /^(quick|replayable)/.test(each)),
  );
  expect(testsRunBy(parts.map(({ command }) => command)).sort()).toEqual(all.filter((each) => !/^quick/.test(each)));
});

test('the scheduled workflow runs every part', () => {
  const { jobs } = parse(read('.github/workflows/verify.yml'));
  expect(selectByName(parts, jobs.verify.strategy.matrix.parts.join(' ').split(' '))).toEqual(parts);
});

test('every path that a part declares exists', () => {
  const files = [...contents.keys()];
  const declared = [...new Set(parts.flatMap(({ paths }) => paths))];
  expect(declared.filter((path) => !files.some((file) => `${file}/`.startsWith(`${path}/`)))).toEqual([]);
});

test('every file is an input of a part, or is left to CI in scripts/verify/inputs.ts', () => {
  const tree = new SourceTree(contents);
  const inputs = new Set(parts.flatMap((part) => tree.inputsOf(part)));
  expect([...contents.keys()].filter((path) => !inputs.has(path) && !isLeftToCi(path))).toEqual([]);
});

test('a page selects only the parts that read it', () => {
  expect(selectedBy('docs/internals/testing.md', 'docs/PERFORMANCE.md', 'CONTRIBUTING.md')).toEqual([]);
  expect(selectedBy('docs/learn/tutorial.md')).toEqual(['tests:other']);
});

test('the core selects every part but the model, and the client no simulation of the core', () => {
  const byCore = selectedBy('src/core/state/state-machine.ts');
  expect(parts.map(({ name }) => name).filter((name) => !byCore.includes(name))).toEqual(['model']);
  const byClient = selectedBy('src/client/client.ts');
  expect(byClient).toEqual(expect.arrayContaining(['api-sim', 'holders:simulated', 'mutants', 'tests:client']));
  expect(byClient).not.toContain('sim:usual');
});

test('the changes since a commit include edited, renamed and new files, but not ignored ones', () => {
  const folder = tempDir();
  const git = (...args) => execFileSync('git', ['-c', 'user.name=t', '-c', 'user.email=t@t', ...args], { cwd: folder });
  const write = (name, text = name) => writeFileSync(join(folder, name), text);
  for (const name of ['same', 'edited', 'renamed']) write(name);
  write('.gitignore', 'ignored');
  git('init', '--quiet');
  git('add', '--all');
  git('commit', '--quiet', '--no-gpg-sign', '--message=first');
  renameSync(join(folder, 'renamed'), join(folder, 'moved'));
  git('add', '--all');
  git('commit', '--quiet', '--no-gpg-sign', '--message=second');
  for (const name of ['edited', 'new é', 'ignored']) write(name, 'changed');
  expect(listChanges(folder, 'HEAD~').toSorted()).toEqual(['edited', 'moved', 'new é', 'renamed']);
  expect([...readWorkingTree(folder).keys()].sort()).toEqual(['.gitignore', 'edited', 'moved', 'new é', 'same']);
});

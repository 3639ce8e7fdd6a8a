/** The rules that assign tests to suites and areas. */
import { expect, test } from 'vitest';
import { areas, filesOfSuite, foldersOfArea } from '../../scripts/test-areas.ts';
import { replayablePrefixes, suiteOf, suites, suitesOfFile } from '../../scripts/test-tags.ts';

// Written in pieces, or they would count as tags of this file.
const moduleTag = `@${'module-tag'}`;
const slow = "'slow'";

test.each([
  ['test/new/a.test.ts', [], 'quick'],
  ['test/new/a.test.ts', ['linux', 'posix'], 'quick'],
  ['test/new/a.test.ts', ['slow'], 'real-time'],
  ['test/new/a.test.ts', ['etcd'], 'real-time'],
  ['test/sim/a.test.ts', [], 'quick'],
  ['test/sim/a.test.ts', ['slow'], 'replayable'],
  ['test/sim/a.test.ts', ['slow', 'extended'], 'extended'],
])('a test in %s with the tags %j is %s', (path, tags, suite) => {
  expect(suiteOf(path, tags)).toBe(suite);
});

test.each([
  ['new', "test('a', { tags: ['linux'] }, () => {})", ['quick']],
  ['new', `test('a', { timeout: 1, tags: ['linux', ${slow}] }, () => {})`, ['quick', 'real-time']],
  ['sim', `test('a', { tags: [${slow}] }, () => {})`, ['quick', 'replayable']],
  ['new', `/** ${moduleTag} etcd */`, ['real-time']],
  ['sim', `/** ${moduleTag} slow */`, ['replayable']],
  ['sim', `/** ${moduleTag} extended */`, ['extended']],
])('a file in test/%s with %s is loaded by the suites %j', (folder, text, expected) => {
  expect(suitesOfFile(`test/${folder}/a.test.ts`, text)).toEqual(expected);
});

test('every replayable prefix and every folder of an area has a test file', () => {
  const paths = suites.flatMap((suite) => filesOfSuite(suite).map(({ path }) => path));
  const prefixes = [...replayablePrefixes.map((prefix) => `test/${prefix}`), ...areas.flatMap(foldersOfArea)];
  expect(prefixes.filter((prefix) => !paths.some((path) => path.startsWith(prefix)))).toEqual([]);
});

test('no replayable file needs etcd, which CI does not build', () => {
  const needEtcd = filesOfSuite('replayable').filter(({ text }) => /-tag etcd|tags: \[[^\]]*'etcd'/.test(text));
  expect(needEtcd.map(({ path }) => path)).toEqual([]);
});

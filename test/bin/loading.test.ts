/**
 * Bounds the files and bytes of code that each program loads, which determine how quickly it starts. The bounds are
 * about a tenth above the real figures. Before you raise one, try to load the new code when it is first used.
 * @module-tag posix
 */
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { type Observation, ObservedUser } from './observed-program.ts';

const built = (path: string): string => fileURLToPath(new URL(`../../dist/${path}`, import.meta.url));

interface Bounds {
  readonly packages: readonly string[];
  readonly files: number;
  readonly kilobytes: number;
}

function expectWithin({ files }: Observation, bounds: Bounds): void {
  const paths = Object.keys(files);
  const packages = new Set(paths.flatMap((path) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []));
  const kilobytes = Object.values(files).reduce((sum, bytes) => sum + bytes) / 1_000;
  expect([...packages].sort()).toEqual(bounds.packages.toSorted());
  expect(paths.length).toBeLessThanOrEqual(bounds.files);
  expect(kilobytes).toBeLessThanOrEqual(bounds.kilobytes);
}

const protobuf = ['protobufjs', 'long'];
const client = [...protobuf, '@grpc/grpc-js', '@js-sdsl/ordered-map', 'croner'];
const level = [
  'level',
  'classic-level',
  'abstract-level',
  'level-supports',
  'level-transcoder',
  'maybe-combine-errors',
  'module-error',
  'node-gyp-build',
];

test('a member and leasectl put load no more code than their bounds', async () => {
  const member = await new ObservedUser().runMember(built('bin/leasehold.js'), (url) => {
    const put = new ObservedUser().run([built('bin/leasectl.js'), `--endpoints=${url}`, 'put', 'a', 'b']);
    expect(put.stdout).toBe('OK\n');
    expectWithin(put, { packages: [], files: 4, kilobytes: 2_300 });
  });
  expectWithin(member, { packages: [...level, ...protobuf], files: 95, kilobytes: 3_800 });
});

test.each([
  ['client', { packages: client, files: 125, kilobytes: 1_900 }],
  ['server', { packages: client, files: 125, kilobytes: 2_000 }],
  ['testing', { packages: client, files: 135, kilobytes: 3_700 }],
])('importing the library’s %s entry point loads no more code than its bounds', (entry, bounds) => {
  expectWithin(new ObservedUser().run([built(`library/${entry}.js`)]), bounds);
});

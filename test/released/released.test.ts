/**
 * Everything that a release offered is still there. `scripts/record-release.mjs` wrote the text files from the releases
 * themselves.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { root } from '../../scripts/steps.ts';
import { readConfig } from '../../src/server/config/config.ts';
import { oldReleases } from '../support/old-releases.ts';
import { describeInterface } from './interface.ts';
import { typeErrors } from './types.ts';

const releases = oldReleases.map(({ release }) => release).filter((release) => /^\d/.test(release));
const recorded = (release: string, name: string) =>
  readFileSync(new URL(`${release}.${name}.txt`, import.meta.url), 'utf8');

/** A member accepts some flags that its help no longer lists. */
function isAcceptedFlag(line: string) {
  const flag = /^flag leasehold (--.+)/.exec(line)?.[1];
  return flag !== undefined && readConfig([`${flag}=1s`], {}).type === 'run';
}

test('released exports, commands, flags, RPCs, fields, routes and metrics are still offered', async () => {
  const offered = new Set(await describeInterface(root));
  for (const release of releases) {
    const lines = recorded(release, 'interface').trim().split('\n');
    expect(
      lines.filter((line) => !offered.has(line) && !isAcceptedFlag(line)),
      release,
    ).toEqual([]);
  }
});

test('released types are still compatible, and an incompatible one is noticed', () => {
  const programs = Object.fromEntries(releases.map((release) => [`${release}.mts`, recorded(release, 'types')]));
  const incompatible = "{ let _: Assignable<client.Client['close'], () => number>; }";
  programs['0.1.0.mts'] += incompatible;
  expect(typeErrors(root, programs)).toEqual([{ line: incompatible, message: expect.stringContaining('number') }]);
});

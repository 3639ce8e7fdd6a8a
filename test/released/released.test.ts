/**
 * Everything that the previous release documented is still there, except for the listed removals.
 * `scripts/record-release.mjs` wrote the text files from a build of that release.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { root } from '../../scripts/steps.ts';
import { describeInterface } from './interface.ts';
import { typeErrors } from './types.ts';

/** The changelog gives the upgrade step for each removal. */
const removedLines: readonly string[] = [];
const removedTypes: readonly string[] = ["JobRun['stderr']", "JobRunMessage['stderr']"];

const recorded = (name: string) => readFileSync(new URL(`${name}.txt`, import.meta.url), 'utf8');

test('released exports, commands, flags, RPCs, fields, routes and metrics are still offered', async () => {
  const offered = new Set(await describeInterface(root));
  const lines = recorded('interface').trim().split('\n');
  expect(lines.filter((line) => !offered.has(line))).toEqual(removedLines);
});

test('released types are still compatible, and an incompatible one is noticed', () => {
  const incompatible = "{ let _: Assignable<client.Client['close'], () => number>; }";
  const errors = typeErrors(root, { 'released.mts': recorded('types') + incompatible });
  const removalIn = (line: string) => removedTypes.find((name) => line.includes(name)) ?? line;
  expect(new Set(errors.map(({ line }) => removalIn(line)))).toEqual(new Set([...removedTypes, incompatible]));
});

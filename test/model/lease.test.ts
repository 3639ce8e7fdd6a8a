/**
 * The lease model in small bounds: the rules hold, and the search finds what a missing guard breaks. `npm run model` has the rest.
 * @module-tag slow
 */
import { beforeAll, describe, expect, it } from 'vitest';
import { tempDir } from '../support/temp.ts';
import { bounds, compile, compiler, guards, search } from './runs.ts';

const name = compiler();
if (name === undefined) process.stderr.write('the lease model is not run: there is no g++ or clang++ on the PATH\n');

describe.skipIf(name === undefined)('the lease model', () => {
  const folder = tempDir('lease-model-');
  let program = '';
  beforeAll(() => {
    program = compile(name ?? '', folder);
  });

  const short = [...bounds, ...guards].filter((run) => run.short);
  it.each(short)('$words: $expected', async ({ words, expected }) => {
    const { outcome, output } = await search(program, `seconds=50 bits=18 ${words}`);
    expect(outcome, output).toBe(expected);
  });
});

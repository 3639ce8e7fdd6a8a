/**
 * Runs the lease model checker within small bounds: the invariants hold, and removing a guard violates one. `npm run model` runs the larger
 * bounds.
 * @module-tag slow
 */
import { beforeAll, describe, expect, it } from 'vitest';
import { tempDir } from '../support/temp.ts';
import { bounds, compile, findCompiler, guards, search } from './runs.ts';

const name = findCompiler();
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

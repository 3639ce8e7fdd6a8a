/**
 * Runs the lease model checker within small bounds: the invariants hold, and removing a guard violates one.
 * `npm run model` runs the larger bounds.
 * @module-tag slow
 */
import { beforeAll, describe, expect, it } from 'vitest';
import { tempDir } from '../support/temp.ts';
import { bounds, compile, findCompiler, guards, search } from './runs.ts';

const compiler = findCompiler();
if (compiler === undefined) {
  process.stderr.write('the lease model is not run: there is no g++ or clang++ on the PATH\n');
}

describe.skipIf(compiler === undefined)('the lease model', () => {
  const folder = tempDir('lease-model-');
  let program = '';
  beforeAll(() => {
    program = compile(compiler ?? '', folder);
  });

  const short = [...bounds, ...guards].filter((run) => run.short);
  it.each(short)('$args: $expected', async ({ args, expected }) => {
    const { outcome, output } = await search(program, `seconds=50 bits=18 ${args}`);
    expect(outcome, output).toBe(expected);
  });
});

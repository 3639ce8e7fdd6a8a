/** Runs the lease scenario on standard input, with the `Edit` in the first argument applied as the source is loaded. */
import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import type { Edit } from '../mutants/mutant.ts';

const { file, find, replace }: Edit = JSON.parse(process.argv[2] ?? '');

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    if (!url.endsWith(`/${file}`)) return loaded;
    return {
      ...loaded,
      source: Buffer.from(loaded.source as Uint8Array)
        .toString()
        .replace(find, () => replace),
    };
  },
});

const { runScenario } = await import('../core/lessor/support/scenario.ts');
process.stdout.write(runScenario(readFileSync(0, 'utf8')));

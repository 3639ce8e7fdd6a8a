/**
 * The child process that runs the seeds of one search until an invariant is violated. It prints one JSON object per
 * line: `caught`, `crash` (a failure that names no invariant; the search continues) and finally `end`. Arguments:
 * search name, first seed, number of seeds, seconds.
 */

import type { SearchName } from './mutant.ts';
import { parseInvariant, runSearch } from './searches.ts';

/** The search is abandoned after this many crashes. */
const crashesMax = 20;

const [name, first, count, seconds] = process.argv.slice(2);
const startMs = performance.now();
const print = (line: object): void => void process.stdout.write(`${JSON.stringify(line)}\n`);

let crashes = 0;
let seedsRun = 0;
for (let i = 0; i < Number(count) && crashes < crashesMax; i++) {
  if (performance.now() - startMs > Number(seconds) * 1_000) break;
  const seed = Number(first) + i;
  seedsRun++;
  try {
    await runSearch(name as SearchName, seed);
  } catch (error) {
    const invariant = parseInvariant(error);
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error);
    print({ type: invariant === undefined ? 'crash' : 'caught', seed, seeds: seedsRun, invariant, message });
    if (invariant !== undefined) break;
    crashes++;
  }
}
print({ type: 'end', seeds: seedsRun, seconds: (performance.now() - startMs) / 1_000 });

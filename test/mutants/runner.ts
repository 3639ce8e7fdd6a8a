/** Plants a mutant, runs each of its searches in a child process, and decides whether it was caught. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import type { Mutant, SearchName } from './mutant.ts';
import { TreeCopy } from './plant.ts';
import { seedsMax } from './searches.ts';

export interface SearchLimits {
  readonly firstSeed: number;
  readonly seeds: number;
  /** The total for all searches of a mutant. */
  readonly seconds: number;
}

/**
 * `caught`: an invariant failed, and the unmodified code passes the same seed. `harmless`: an equivalent mutant passed,
 * as expected. `survived` and `misfit` (the patch does not apply) are failures, and so is catching an equivalent
 * mutant.
 */
export interface MutantResult {
  readonly id: string;
  readonly what: string;
  readonly outcome: 'caught' | 'harmless' | 'survived' | 'misfit';
  readonly good: boolean;
  readonly invariant: string | undefined;
  readonly hunt: SearchName | undefined;
  /** The number of seeds run, over all searches. */
  readonly seeds: number;
  readonly seconds: number;
  /** Crashes that name no invariant. */
  readonly crashes: number;
  /** The first line of the violation, the last crash or the patch error. */
  readonly line: string;
}

/** One line of the child process's output. */
interface SearchEvent {
  readonly type: 'caught' | 'crash' | 'end';
  readonly seeds: number;
  readonly seed?: number;
  readonly invariant?: string;
  readonly message?: string;
}

/** The accumulated results of a mutant's searches. */
interface SearchTotals {
  seeds: number;
  crashes: number;
  line: string;
  violation: SearchEvent | undefined;
}

/** Tests mutants one at a time in a copy of the source tree. */
export class MutantRunner {
  readonly #tree = new TreeCopy();
  /** The searches and seeds that the unmodified code has passed. Many mutants are caught by the same seed. */
  readonly #cleanSeeds = new Set<string>();

  async test(mutant: Mutant, limits: SearchLimits): Promise<MutantResult> {
    const startMs = performance.now();
    const makeResult = (rest: Partial<MutantResult>): MutantResult => {
      const outcome = rest.outcome ?? 'survived';
      return {
        id: mutant.id,
        what: mutant.what,
        outcome,
        good: outcome === (mutant.equivalent === undefined ? 'caught' : 'harmless'),
        invariant: undefined,
        hunt: undefined,
        seeds: 0,
        seconds: (performance.now() - startMs) / 1_000,
        crashes: 0,
        line: '',
        ...rest,
      };
    };
    const totals: SearchTotals = { seeds: 0, crashes: 0, line: '', violation: undefined };
    for (const search of mutant.searches) {
      const secondsLeft = (): number => limits.seconds - (performance.now() - startMs) / 1_000;
      const patchError = await this.#runUntilCaught(mutant, search, limits, secondsLeft, totals);
      if (patchError !== undefined) return makeResult({ outcome: 'misfit', line: patchError.message });
      const { violation, seeds, crashes, line } = totals;
      if (violation !== undefined) {
        return makeResult({ outcome: 'caught', invariant: violation.invariant, hunt: search, seeds, crashes, line });
      }
    }
    const outcome = mutant.equivalent === undefined ? 'survived' : 'harmless';
    return makeResult({ outcome, seeds: totals.seeds, crashes: totals.crashes, line: totals.line });
  }

  /** Runs one search until it finds a violation that the unmodified code does not have with the same seed. */
  async #runUntilCaught(
    mutant: Mutant,
    search: SearchName,
    limits: SearchLimits,
    secondsLeft: () => number,
    totals: SearchTotals,
  ): Promise<Error | undefined> {
    let { firstSeed, seeds } = { ...limits, seeds: Math.min(limits.seeds, seedsMax(search)) };
    while (seeds > 0 && secondsLeft() > 0) {
      const revert = this.#tree.plant(mutant);
      if (revert instanceof Error) return revert;
      const events = await this.run(search, { firstSeed, seeds, seconds: secondsLeft() });
      revert();
      const caught = events.find(({ type }) => type === 'caught');
      const last = events.findLast(({ type }) => type !== 'end');
      totals.crashes += events.filter(({ type }) => type === 'crash').length;
      totals.seeds += events.find(({ type }) => type === 'end')?.seeds ?? 0;
      if (last !== undefined) totals.line = firstLine(last.message ?? '');
      if (caught?.seed === undefined) return undefined;
      if (await this.#passesUnmodified(search, caught.seed)) {
        totals.violation = caught;
        return undefined;
      }
      totals.line = `the clean tree fails with seed ${caught.seed} of ${search} as well`;
      seeds -= caught.seed + 1 - firstSeed;
      firstSeed = caught.seed + 1;
    }
    return undefined;
  }

  async #passesUnmodified(search: SearchName, seed: number): Promise<boolean> {
    const key = `${search} ${seed}`;
    if (this.#cleanSeeds.has(key)) return true;
    const events = await this.run(search, { firstSeed: seed, seeds: 1, seconds: 60 });
    if (events.some(({ type }) => type !== 'end')) return false;
    this.#cleanSeeds.add(key);
    return true;
  }

  /** Runs a search on the current contents of the copy. */
  run(name: SearchName, { firstSeed, seeds, seconds }: SearchLimits): Promise<readonly SearchEvent[]> {
    const script = join(this.#tree.path, 'test/mutants/search-process.mjs');
    // Bundling is several times faster than loading the modules one by one.
    const entryPoints = [join(this.#tree.path, 'test/mutants/search-process.ts')];
    buildSync({
      entryPoints,
      outfile: script,
      bundle: true,
      packages: 'external',
      platform: 'node',
      target: 'node26',
      format: 'esm',
      logLevel: 'error',
    });
    const count = Math.min(seeds, seedsMax(name));
    const args = [script, name, `${firstSeed}`, `${count}`, `${seconds}`];
    return new Promise((resolve) => {
      const child = spawn(process.execPath, args, { cwd: this.#tree.path, stdio: ['ignore', 'pipe', 'pipe'] });
      // Kill the process if a seed never finishes.
      const killTimer = setTimeout(() => child.kill('SIGKILL'), (seconds + 60) * 1_000);
      const out: Buffer[] = [];
      const errors: Buffer[] = [];
      child.stdout.on('data', (chunk: Buffer) => out.push(chunk));
      child.stderr.on('data', (chunk: Buffer) => errors.push(chunk));
      child.on('close', () => {
        clearTimeout(killTimer);
        const events = Buffer.concat(out)
          .toString()
          .split('\n')
          .filter((text) => text.startsWith('{'))
          .map((text) => JSON.parse(text) as SearchEvent);
        const ended = events.some(({ type }) => type === 'end');
        if (!ended) {
          events.push({
            type: 'crash',
            seeds: 0,
            message: Buffer.concat(errors).toString() || 'killed: a seed did not end',
          });
        }
        resolve(events);
      });
    });
  }

  close(): void {
    this.#tree.remove();
  }
}

function firstLine(text: string): string {
  return text.trim().split('\n')[0] ?? '';
}

/** The result that `seeds-process.ts` prints for each seed, and that `npm run sim` reads. */
import type { CoverageJson } from './coverage.ts';

export interface SeedPassed {
  readonly type: 'passed';
  readonly seed: string;
  readonly simulatedMs: number;
  /** The duration of the fault phase. */
  readonly faultsMs: number;
  readonly cpuMs: number;
  readonly calls: number;
  readonly events: number;
  readonly entries: number;
  readonly crashes: number;
  readonly coverage: CoverageJson;
}

export interface SeedFailed {
  readonly type: 'failed';
  readonly seed: string;
  readonly invariant: string;
  readonly atMs: number;
  readonly message: string;
}

export type SeedResult = SeedPassed | SeedFailed;

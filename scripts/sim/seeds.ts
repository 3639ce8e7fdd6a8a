/** Distributes seeds over child processes, and stops them all at the first failure. */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { SeedFailed, SeedPassed, SeedResult } from '../../test/sim/seed-result.ts';
import { root } from '../steps.ts';

export interface SeedRange {
  readonly profile: string;
  readonly first: bigint;
  readonly count: number;
  readonly jobs: number;
}

/** Resolves to the first failure, if any. */
export async function runSeeds(
  range: SeedRange,
  onPassed: (seed: SeedPassed) => void,
): Promise<SeedFailed | undefined> {
  const children: ChildProcess[] = [];
  let failed: SeedFailed | undefined;
  const fail = (failure: SeedFailed): void => {
    failed ??= failure;
    for (const child of children) child.kill();
  };
  const jobs = Math.min(range.jobs, range.count);
  await Promise.all(
    Array.from({ length: jobs }, (_, job) => {
      const child = start(range, job, jobs);
      children.push(child);
      return readOutput(child, onPassed, fail, () => failed !== undefined);
    }),
  );
  return failed;
}

function start({ profile, first, count }: SeedRange, job: number, jobs: number): ChildProcess {
  const share = Math.floor(count / jobs) + (job < count % jobs ? 1 : 0);
  const script = join(root, 'test/sim/seeds-process.ts');
  const args = ['--import', 'tsx', script, profile, `${first + BigInt(job)}`, `${share}`, `${jobs}`];
  return spawn(process.execPath, args, { cwd: root, stdio: ['ignore', 'pipe', 'inherit'] });
}

function readOutput(
  child: ChildProcess,
  onPassed: (seed: SeedPassed) => void,
  onFailed: (seed: SeedFailed) => void,
  isStopping: () => boolean,
): Promise<void> {
  const lines = child.stdout === null ? undefined : createInterface({ input: child.stdout });
  lines?.on('line', (line) => {
    if (!line.startsWith('{')) return;
    const result = JSON.parse(line) as SeedResult;
    if (result.type === 'passed') onPassed(result);
    else onFailed(result);
  });
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code) => {
      if (code === 0 || isStopping()) resolve();
      else reject(new Error(`a worker process exited with ${code}`));
    });
  });
}

/** Distributes the seeds of a simulation over child processes, and stops them all at the first failure. */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { root } from '../steps.ts';

export interface SeedRange {
  readonly first: bigint;
  readonly count: number;
  readonly jobs: number;
}

/**
 * Resolves to the first failure, if any. `script` is called with a first seed, a number of seeds, a stride and `args`.
 * It prints one JSON object per seed, whose `type` is `passed` or `failed`.
 */
export async function runWorkers<Passed extends { type: 'passed' }, Failed extends { type: 'failed' }>(
  script: string,
  { first, count, ...range }: SeedRange,
  args: readonly string[],
  onPassed: (result: Passed) => void,
): Promise<Failed | undefined> {
  const jobs = Math.min(range.jobs, count);
  const children = Array.from({ length: jobs }, (_, job) => {
    const share = Math.floor(count / jobs) + (job < count % jobs ? 1 : 0);
    const argv = [join(root, script), `${first + BigInt(job)}`, `${share}`, `${jobs}`, ...args];
    return spawn(process.execPath, argv, { cwd: root, stdio: ['ignore', 'pipe', 'inherit'] });
  });
  let failed: Failed | undefined;
  const onLine = (line: string): void => {
    if (!line.startsWith('{')) return;
    const result = JSON.parse(line) as Passed | Failed;
    if (result.type === 'passed') onPassed(result as Passed);
    else {
      failed ??= result as Failed;
      for (const child of children) child.kill();
    }
  };
  const codes = await Promise.all(children.map((child) => readOutput(child, onLine)));
  const bad = codes.find((code) => code !== 0);
  if (failed === undefined && bad !== undefined) throw new Error(`a worker process exited with ${bad}`);
  return failed;
}

function readOutput(child: ChildProcess, onLine: (line: string) => void): Promise<number | null> {
  if (child.stdout !== null) createInterface({ input: child.stdout }).on('line', onLine);
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', resolve);
  });
}

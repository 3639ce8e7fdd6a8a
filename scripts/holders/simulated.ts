/** Distributes simulated rounds over child processes, and stops them all at the first failure. */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { RoundFailed, RoundPassed, RoundResult } from '../../test/client/faults/results.ts';
import { root } from '../steps.ts';

export interface RoundOptions {
  readonly first: bigint;
  readonly count: number;
  readonly jobs: number;
  /** `any`, or one kind. */
  readonly kind: string;
  readonly naive: boolean;
}

/** Resolves to the first failure, if any. */
export async function runRounds(
  rounds: RoundOptions,
  onPassed: (round: RoundPassed) => void,
): Promise<RoundFailed | undefined> {
  const jobs = Math.min(rounds.jobs, rounds.count);
  const children: ChildProcess[] = [];
  let failed: RoundFailed | undefined;
  const onLine = (line: string): void => {
    if (!line.startsWith('{')) return;
    const result = JSON.parse(line) as RoundResult;
    if (result.type === 'passed') onPassed(result);
    else {
      failed ??= result;
      for (const child of children) child.kill();
    }
  };
  for (let job = 0; job < jobs; job++) children.push(start(rounds, job, jobs));
  const codes = await Promise.all(children.map((child) => readOutput(child, onLine)));
  const bad = codes.find((code) => code !== 0);
  if (failed === undefined && bad !== undefined) throw new Error(`a worker process exited with ${bad}`);
  return failed;
}

function start({ first, count, kind, naive }: RoundOptions, job: number, jobs: number): ChildProcess {
  const share = Math.floor(count / jobs) + (job < count % jobs ? 1 : 0);
  const script = join(root, 'test/client/faults/rounds-process.ts');
  const args = ['--import', 'tsx', script, `${first + BigInt(job)}`, `${share}`, `${jobs}`, kind, naive ? 'naive' : ''];
  return spawn(process.execPath, args, { cwd: root, stdio: ['ignore', 'pipe', 'inherit'] });
}

function readOutput(child: ChildProcess, onLine: (line: string) => void): Promise<number | null> {
  if (child.stdout !== null) createInterface({ input: child.stdout }).on('line', onLine);
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', resolve);
  });
}

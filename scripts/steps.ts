/** The static checks, which `npm test` runs. None of them modifies the tree. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The repository's root. */
export const root: string = fileURLToPath(new URL('..', import.meta.url));

/** A command that passes if it exits with 0. */
export interface Step {
  readonly name: string;
  readonly args: readonly string[];
}

const bin = (path: string): string => join(root, 'node_modules', path);
export const biome: string = bin('@biomejs/biome/bin/biome');

/** All static steps, cheapest first. Each runs as `node <args>` in the root. */
export const staticSteps: readonly Step[] = [
  { name: 'format and lint', args: [biome, 'check', '--error-on-warnings', '.'] },
  { name: 'tidy', args: [join(root, 'scripts/tidy.ts')] },
  { name: 'types', args: [bin('@typescript/native/bin/tsc'), '-p', join(root, 'tsconfig.json')] },
  // The console uses DOM types instead of Node's.
  {
    name: 'console types',
    args: [bin('@typescript/native/bin/tsc'), '-p', join(root, 'src/tools/console/tsconfig.json')],
  },
  { name: 'dead code', args: [bin('knip/bin/knip.js'), '--no-progress'] },
];

/** The result of a step. `output` is everything it printed. */
export interface StepResult {
  readonly ok: boolean;
  readonly output: string;
  readonly seconds: number;
}

/** Runs a step to completion and never throws. With `show`, also streams its output. */
export function runStep(step: Step, show = false, env: NodeJS.ProcessEnv = process.env): Promise<StepResult> {
  const startMs = performance.now();
  return new Promise((resolve) => {
    const child = spawn(process.execPath, step.args, { cwd: root, env, stdio: ['ignore', 'pipe', 'pipe'] });
    const chunks: Buffer[] = [];
    const onData = (chunk: Buffer): void => {
      chunks.push(chunk);
      if (show) process.stdout.write(chunk);
    };
    child.stdout.on('data', onData);
    child.stderr.on('data', onData);
    const end = (ok: boolean, more = ''): void =>
      resolve({ ok, output: Buffer.concat(chunks).toString() + more, seconds: (performance.now() - startMs) / 1000 });
    child.on('error', (error) => end(false, error.message));
    child.on('close', (code) => end(code === 0));
  });
}

/** Runs the static steps one after another, prints the result of each, and returns the names of those that failed. */
export async function runStaticSteps(): Promise<readonly string[]> {
  const failed: string[] = [];
  for (const step of staticSteps) {
    const result = await runStep(step);
    process.stdout.write(`${stepLine(result.ok, step.name, result.seconds)}\n`);
    if (result.ok) continue;
    failed.push(step.name);
    process.stdout.write(`${result.output.trimEnd()}\n`);
  }
  return failed;
}

/** The line with a step's result. */
export function stepLine(ok: boolean, name: string, seconds: number): string {
  return `${ok ? 'ok  ' : 'FAIL'} ${name.padEnd(16)} ${seconds.toFixed(1).padStart(6)} s`;
}

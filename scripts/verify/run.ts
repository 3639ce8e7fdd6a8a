/** Runs the parts of `npm run verify`, and records each result with a digest of the part's inputs. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, createWriteStream, mkdirSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { root } from '../steps.ts';
import type { SourceTree } from './inputs.ts';
import type { Part } from './parts.ts';
import { pathOf, readResult, writeResult } from './results.ts';

type Print = (text: string | Uint8Array) => void;

/** Runs all parts, even after a failure, and returns whether all passed. `print` receives their output. */
export async function runParts(
  parts: readonly Part[],
  folder: string,
  readTree: () => SourceTree,
  print: Print,
): Promise<boolean> {
  mkdirSync(folder, { recursive: true });
  let allPassed = true;
  for (const [index, part] of parts.entries()) {
    const { name, command } = part;
    print(`\n[${index + 1}/${parts.length}] ${name}: ${command}\n`);
    const digestBefore = readTree().digestOf(part);
    const startMs = performance.now();
    const passed = await runCommand(command, pathOf(folder, part, 'log'), print);
    const seconds = Math.round((performance.now() - startMs) / 1_000);
    const digest = readTree().digestOf(part) === digestBefore ? digestBefore : null;
    const earlier = readResult(folder, part);
    const failures = (earlier?.digest === digestBefore ? earlier.failures : 0) + (passed ? 0 : 1);
    if (!passed) copyFileSync(pathOf(folder, part, 'log'), pathOf(folder, part, 'failed.log'));
    writeResult(folder, part, { command, passed, seconds, digest, failures });
    allPassed &&= passed;
  }
  return allPassed;
}

async function runCommand(command: string, logPath: string, print: Print): Promise<boolean> {
  const log = createWriteStream(logPath);
  // `.ci/install` puts Helm and Kubernetes there.
  const folders = ['kubernetes', 'helm'].map((name) => join(root, '.cache', name, 'bin'));
  const env = { ...process.env, PATH: [...folders, process.env['PATH']].join(delimiter), FAIL_ON_SKIP: '1' };
  const child = spawn(command, { shell: true, cwd: root, env, stdio: ['ignore', 'pipe', 'pipe'] });
  for (const output of [child.stdout, child.stderr]) output.on('data', print).pipe(log, { end: false });
  const [code] = await once(child, 'close');
  await once(log.end(), 'finish');
  return code === 0;
}

/** Runs `leasehold-cluster --chaos` as a process, in a folder of its own. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { root } from '../../../../scripts/steps.ts';
import { tempDir } from '../../../support/temp.ts';

/** The start of a program that has `client` and `sleep`. */
export const prelude = `import { setTimeout as sleep } from 'node:timers/promises';
  import { Client } from 'leasehold/client';
  const client = new Client();`;

/** Creates a folder with these files, in which `leasehold` is the checkout. */
export function createApp(files = {}) {
  const folder = tempDir('leasehold-app-');
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(root, join(folder, 'node_modules/leasehold'));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  return folder;
}

export function startChaos(args, { cwd = createApp(), env = {}, ...user } = {}) {
  const temp = tempDir('leasehold-chaos-');
  const reports = tempDir('leasehold-report-');
  for (const folder of [temp, reports]) chmodSync(folder, 0o777);
  const program = join(cwd, 'node_modules/leasehold/dist/bin/cluster.js');
  const child = spawn(process.execPath, [program, '--chaos', `--report=${reports}`, ...args], {
    cwd,
    env: { ...process.env, ...env, TMPDIR: temp },
    ...user,
  });
  const closed = once(child, 'close');
  const run = {
    child,
    stdout: '',
    stderr: '',
    page: join(reports, 'report.html'),
    printed: (text) => expect.poll(() => run.stdout + run.stderr, { timeout: 90_000 }).toContain(text),
    /** All its descendants inherit `TMPDIR`. */
    processes: () => readdirSync('/proc').filter((pid) => readProc(pid, 'environ').includes(`TMPDIR=${temp}\0`)),
    /** Waits for the exit, checks that nothing is left, and returns the code with the JSON report. */
    async ended() {
      const [code, signal] = await closed;
      await expect.poll(run.processes).toEqual([]);
      expect(readdirSync(temp)).toEqual([]);
      return { code: code ?? signal, ...JSON.parse(readFileSync(join(reports, 'report.json'), 'utf8')) };
    },
  };
  for (const name of ['stdout', 'stderr']) child[name].setEncoding('utf8').on('data', (text) => (run[name] += text));
  onTestFinished(() => void child.kill('SIGKILL'));
  return run;
}

/** Returns an empty string if the process has exited. */
export function readProc(pid, file) {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8');
  } catch {
    return '';
  }
}

export function ledgerArgs(mode, ...flags) {
  const ledger = 'node_modules/leasehold/examples/ledger.mjs';
  return [...flags, `--check=node ${ledger} check`, '--', 'node', ledger, mode];
}

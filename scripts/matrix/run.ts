/** Runs one row of the matrix in namespaces and a temporary directory of its own. */
import { spawn, spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { namespaceEnvironment, unshareArguments } from '../../cluster/launcher/namespaces.ts';
import { killOnExit } from '../compat/child-processes.ts';
import { findProxy } from '../compat/clients/proxies.ts';
import type { Outcome } from './results.ts';
import type { Route } from './routes.ts';
import type { Job } from './row-process.ts';

const rowProcess = fileURLToPath(new URL('row-process.ts', import.meta.url));
const unshare = ['--pid', '--kill-child', '--mount-proc', ...unshareArguments];
/** Time for starting the members and writing the data of a flood. */
const setupSecondsMax = 300;

/** Why the matrix cannot run on this machine; undefined if it can. */
export function missingRequirement(route: Route): string | undefined {
  if (route === 'haproxy' && spawnSync(findProxy('haproxy'), ['-v']).status !== 0) return '--via=haproxy needs HAProxy';
  const { status, error, stderr } = spawnSync('unshare', [...unshare, 'nft', 'list ruleset'], { encoding: 'utf8' });
  return status === 0
    ? undefined
    : `the matrix needs Linux, root, iproute2 and nftables: ${error?.message ?? stderr.trim()}`;
}

/** Copies the logs of members and clients to `logFolder`. */
export async function runRow(job: Job, logFolder: string): Promise<Outcome> {
  const folder = mkdtempSync(join(tmpdir(), 'matrix-'));
  const remove = (): void => rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  process.once('exit', remove);
  const child = spawn('unshare', [...unshare, process.execPath, rowProcess, JSON.stringify(job)], {
    env: { ...namespaceEnvironment(), TMPDIR: folder },
    stdio: ['ignore', 'pipe', 'inherit'],
    timeout: (job.seconds + setupSecondsMax) * 1_000,
    killSignal: 'SIGKILL',
  });
  const output = await text(killOnExit(child).stdout);
  copyLogs(folder, logFolder);
  process.off('exit', remove);
  remove();
  if (output === '') return { error: child.killed ? 'the row timed out' : 'the row exited without a result' };
  return JSON.parse(output) as Outcome;
}

function copyLogs(from: string, to: string): void {
  mkdirSync(to, { recursive: true });
  for (const path of readdirSync(from, { recursive: true, encoding: 'utf8' })) {
    if (/\/(n\d|sessions|load|haproxy)\.log$/.test(path)) copyFileSync(join(from, path), join(to, basename(path)));
  }
}

/**
 * Fetches and builds clients, each in its own folder under `.cache/compat/`, once for all runs. Folders appear complete or not at all; if
 * two runs build the same, both use the one that is kept.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { join } from 'node:path';
import { progress } from '../bench/report.ts';
import { root } from '../steps.ts';
import { Lacking } from './client.ts';

const home = join(root, '.cache', 'compat');

/** The folder for a name and a recipe (texts that determine its content). `make` fills it if it does not exist. */
export async function made(
  name: string,
  recipe: readonly string[],
  make: (folder: string) => Promise<void>,
): Promise<string> {
  const digest = createHash('sha256').update(JSON.stringify(recipe)).digest('hex').slice(0, 8);
  const folder = join(home, `${name}-${digest}`);
  if (existsSync(folder)) return folder;
  mkdirSync(home, { recursive: true });
  const making = mkdtempSync(`${folder}.making-`);
  progress(`making ${name}, once for all runs`);
  try {
    await make(making);
    // Programs may run as another user.
    chmodSync(making, 0o755);
    if (!existsSync(folder)) renameSync(making, folder);
    return folder;
  } finally {
    rmSync(making, { recursive: true, force: true });
  }
}

export interface Step {
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  /** For steps that are known to hang. */
  readonly limitMs?: number;
}

/** Runs a build command and returns its output, at low priority. */
export function step(command: string, args: readonly string[], { cwd, env, limitMs }: Step = {}): Promise<string> {
  const what = `${command} ${args.join(' ')}`;
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      cwd,
      env: env ?? process.env,
      timeout: limitMs,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    if (child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_BELOW_NORMAL);
    let out = '';
    let all = '';
    child.stdout.on('data', (chunk: Buffer) => {
      out += chunk.toString();
      all += chunk.toString();
    });
    child.stderr.on('data', (chunk: Buffer) => {
      all += chunk.toString();
    });
    child.on('error', () => reject(new Lacking(`there is no ${command} on the PATH`)));
    child.on('close', (code) => {
      if (code === 0) resolve(out);
      else reject(new Lacking(`\`${what}\` failed: ${all.trim().split('\n').slice(-5).join('\n')}`));
    });
  });
}

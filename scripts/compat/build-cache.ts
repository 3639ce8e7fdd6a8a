/**
 * Fetches and builds clients, each in its own folder under `.cache/compat/`, once for all runs. Folders appear complete
 * or not at all; if two runs build the same, both use the one that is kept.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { join } from 'node:path';
import { progress } from '../bench/report.ts';
import { root } from '../steps.ts';
import { MissingPrerequisite } from './client.ts';

const cacheDir = join(root, '.cache', 'compat');

/**
 * Returns the cache folder for a name and a recipe (the strings that determine its content). Calls `build` to fill it
 * if it does not exist.
 */
export async function cachedBuild(
  name: string,
  recipe: readonly string[],
  build: (folder: string) => Promise<void>,
): Promise<string> {
  const digest = createHash('sha256').update(JSON.stringify(recipe)).digest('hex').slice(0, 8);
  const folder = join(cacheDir, `${name}-${digest}`);
  if (existsSync(folder)) return folder;
  mkdirSync(cacheDir, { recursive: true });
  const buildDir = mkdtempSync(`${folder}.making-`);
  progress(`building ${name} (cached for later runs)`);
  try {
    await build(buildDir);
    // Programs may run as another user.
    chmodSync(buildDir, 0o755);
    if (!existsSync(folder)) renameSync(buildDir, folder);
    return folder;
  } finally {
    rmSync(buildDir, { recursive: true, force: true });
  }
}

export interface CommandOptions {
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  /** For steps that are known to hang. */
  readonly timeoutMs?: number;
}

/** Runs a build command and returns its output, at low priority. */
export function runCommand(
  command: string,
  args: readonly string[],
  { cwd, env, timeoutMs }: CommandOptions = {},
): Promise<string> {
  const commandLine = `${command} ${args.join(' ')}`;
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      cwd,
      env: env ?? process.env,
      timeout: timeoutMs,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    if (child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_BELOW_NORMAL);
    let stdout = '';
    let output = '';
    child.stdout.on('data', (chunk: Buffer) => {
      stdout += chunk.toString();
      output += chunk.toString();
    });
    child.stderr.on('data', (chunk: Buffer) => {
      output += chunk.toString();
    });
    child.on('error', () => reject(new MissingPrerequisite(`there is no ${command} on the PATH`)));
    child.on('close', (code) => {
      if (code === 0) {
        resolve(stdout);
      } else {
        reject(new MissingPrerequisite(`\`${commandLine}\` failed: ${output.trim().split('\n').slice(-5).join('\n')}`));
      }
    });
  });
}

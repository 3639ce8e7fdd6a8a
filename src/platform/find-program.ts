/** Finds the program of a user's command as a shell does, and starts it. */
import type { ChildProcess } from 'node:child_process';
import { accessSync, constants, statSync } from 'node:fs';
import { basename, delimiter, join } from 'node:path';
import { spawn } from 'cross-spawn';

const isWindows = process.platform === 'win32';

export function findProgram(name: string): 'found' | 'missing' | 'notExecutable' {
  const { PATH = '/usr/bin:/bin', PATHEXT = '.COM;.EXE;.BAT;.CMD' } = process.env;
  const folders = [...(isWindows ? ['.'] : []), ...PATH.split(delimiter)];
  const stems = basename(name) === name ? folders.map((folder) => join(folder, name)) : [name];
  const endings = isWindows ? [...PATHEXT.split(';'), ''] : [''];
  const files = stems.flatMap((stem) => endings.map((ending) => stem + ending)).filter(isFile);
  if (files.length === 0) return 'missing';
  return files.some(isExecutable) ? 'found' : 'notExecutable';
}

/**
 * Starts a command with this process's standard streams. On Windows, commands such as npm are batch files, which only
 * cmd.exe can run. It would take `|` or `&` in an argument as its own syntax, so cross-spawn escapes the arguments. It
 * throws for one that cannot be escaped, such as a line break.
 */
export function startProgram([file = '', ...args]: readonly string[], env: NodeJS.ProcessEnv): ChildProcess {
  return spawn(file, args, { env, stdio: 'inherit' });
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

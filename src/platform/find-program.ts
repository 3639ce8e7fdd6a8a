/** Finds the program of a user's command as a shell does, without starting it. */
import { accessSync, constants, statSync } from 'node:fs';
import { basename, delimiter, join } from 'node:path';

const isWindows = process.platform === 'win32';

/** Returns the arguments that `spawn` needs for the command, or why it cannot start. */
export function findProgram(argv: readonly string[]): readonly string[] | 'missing' | 'notExecutable' {
  const [name = ''] = argv;
  const { PATH = '/usr/bin:/bin', PATHEXT = '.COM;.EXE;.BAT;.CMD' } = process.env;
  const folders = [...(isWindows ? ['.'] : []), ...PATH.split(delimiter)];
  const stems = basename(name) === name ? folders.map((folder) => join(folder, name)) : [name];
  const endings = isWindows ? [...PATHEXT.split(';'), ''] : [''];
  const files = stems.flatMap((stem) => endings.map((ending) => stem + ending)).filter(isFile);
  const program = files.find(isExecutable);
  if (program === undefined) return files.length === 0 ? 'missing' : 'notExecutable';
  // On Windows, commands such as npm are batch files, which only the shell can run.
  return isWindows && /\.(bat|cmd)$/i.test(program) ? ['cmd.exe', '/d', '/c', ...argv] : argv;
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

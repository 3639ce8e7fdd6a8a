/** Starts a command so that all its descendants can be found and stopped later, also by another process. */
import type { SpawnOptions } from 'node:child_process';
import { closeSync, constants, openSync } from 'node:fs';
import type { ProcessTree, TreeId } from './process-tree-contract.ts';
import { UnixProcessTree } from './process-tree-unix.ts';
import { WindowsProcessTree } from './process-tree-windows.ts';

const isWindows = process.platform === 'win32';

/** The signals that ask a process to stop. */
export const stopSignals: readonly NodeJS.Signals[] = [
  'SIGINT',
  'SIGTERM',
  'SIGHUP',
  isWindows ? 'SIGBREAK' : 'SIGQUIT',
];

/** Lists the names of the trees that a process belongs to. Trees can be nested. */
const treeVariable = 'LEASEHOLD_PROCESS_TREE';

/** The options with which to spawn the command. */
export function treeSpawnOptions(name: string, env: NodeJS.ProcessEnv): SpawnOptions {
  if (isWindows) return { env };
  return {
    env: { ...env, [treeVariable]: `${env[treeVariable] ?? ''} ${name}`.trim() },
    // A new session makes descendants easier to find, but it has no controlling terminal.
    detached: !hasControllingTerminal(),
  };
}

export function openTree(id: TreeId): ProcessTree {
  return isWindows ? new WindowsProcessTree(id) : new UnixProcessTree(id);
}

function hasControllingTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', constants.O_RDONLY | constants.O_NONBLOCK));
    return true;
  } catch {
    return false;
  }
}

/** Starts a command so that all its descendants can be found and stopped later, also by another process. */
import { closeSync, constants, openSync } from 'node:fs';
import { isUnderNohup } from './hangup.ts';
import type { ProcessTree, TreeId } from './process-tree-contract.ts';
import { UnixProcessTree } from './process-tree-unix.ts';
import { WindowsProcessTree } from './process-tree-windows.ts';

const isWindows = process.platform === 'win32';

export const stopSignals: readonly NodeJS.Signals[] = [
  'SIGINT',
  'SIGTERM',
  'SIGHUP',
  isWindows ? 'SIGBREAK' : 'SIGQUIT',
];

/** This variable lists the names of all trees that a process is in, as trees can be nested. */
const treeVariable = 'LEASEHOLD_PROCESS_TREE';

/** The environment with which to spawn the command. */
export function treeEnvironment(name: string, env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return isWindows ? env : { ...env, [treeVariable]: `${env[treeVariable] ?? ''} ${name}`.trim() };
}

/** Whether to run the command in a new Unix session. Descendants are then easier to find, but it loses the terminal. */
export function needsSession(): boolean {
  return !isWindows && !hasControllingTerminal();
}

export function openTree(id: TreeId): ProcessTree {
  return isWindows ? new WindowsProcessTree(id) : new UnixProcessTree(id);
}

/** Under `nohup` the terminal does not count, because its hangup must not reach the command. */
function hasControllingTerminal(): boolean {
  if (isWindows || isUnderNohup()) return false;
  try {
    closeSync(openSync('/dev/tty', constants.O_RDONLY | constants.O_NONBLOCK));
    return true;
  } catch {
    return false;
  }
}

/**
 * Lists the running processes of a Unix system: from `/proc` on Linux, and from `ps` elsewhere. Zombies are left out.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { constants } from 'node:os';
import { readKernelFile } from './proc.ts';
import type { SignalAction } from './process-tree-contract.ts';

export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** The Unix session ID. `ps` on macOS does not report it, so the process group is used instead. */
  readonly session: number;
  /** The start time, which reveals a reused PID: clock ticks since boot (`/proc`), or Unix milliseconds (`ps`). */
  readonly started: number;
  /** Text that contains the initial environment, if this user may read it. */
  environment(): string;
}

export function readProcessTable(): readonly ProcessInfo[] {
  if (process.platform !== 'linux') return readPs();
  return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? (readProcEntry(name) ?? []) : []));
}

/** The fields of proc_pid_stat(5) after the program's name, which may contain spaces and parentheses. */
function readStatFields(pid: string): readonly string[] {
  const stat = readKernelFile(`/proc/${pid}/stat`);
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

/** The mask of the ignored signals. That of the caught ones follows it. */
const ignoredSignalsField = 30;

/** Undefined without /proc, or if the process has ended. It does not work for real-time signals. */
export function readSignalAction(pid: number, signal: NodeJS.Signals): SignalAction | undefined {
  const [ignored, caught] = readStatFields(String(pid)).slice(ignoredSignalsField);
  if (caught === undefined) return undefined;
  const bit = 1 << (constants.signals[signal] - 1);
  if (Number(ignored) & bit) return 'ignored';
  return Number(caught) & bit ? 'caught' : 'default';
}

const exitPollMsMax = 20;
const exitCodeField = 49;

/**
 * Blocks until a child has ended, and returns the number of the signal that ended it, or 0. Blocking keeps Node from
 * collecting the child's status first. Without /proc, it returns 0 at once.
 */
export function waitForEndingSignal(pid: number): number {
  const never = new Int32Array(new SharedArrayBuffer(4));
  for (let polls = 1; readProcEntry(String(pid)) !== undefined; polls++) {
    Atomics.wait(never, 0, 0, Math.min(exitPollMsMax, polls / 4));
  }
  return Number(readStatFields(String(pid))[exitCodeField]) & 0x7f;
}

function readProcEntry(pid: string): ProcessInfo | undefined {
  const fields = readStatFields(pid);
  const [state, parent, group, session] = fields;
  const [threads, , started] = fields.slice(17);
  // A process also has state Z if only its main thread has exited.
  if (started === undefined || (state === 'Z' && Number(threads) <= 1)) return undefined;
  return {
    pid: Number(pid),
    parent: Number(parent),
    group: Number(group),
    session: Number(session),
    started: Number(started),
    environment: () => readKernelFile(`/proc/${pid}/environ`),
  };
}

/** The option that appends the environment to the command. The BSDs use `-e`. */
const environmentOptions: Partial<Record<NodeJS.Platform, string>> = { darwin: '-E', linux: 'e' };
const psColumns: readonly string[] = ['pid', 'ppid', 'pgid', 'stat', 'lstart', 'command'];
const psRow = /^ *(\d+) +(\d+) +(\d+) +[^Z\s]\S* +(\w+ +\w+ +\d+ [\d:]+ \d+) (.*)$/gm;

export function readPs(): readonly ProcessInfo[] {
  const columns = psColumns.flatMap((column) => ['-o', `${column}=`]);
  const output = execFileSync('/bin/ps', ['-A', '-ww', ...columns, environmentOptions[process.platform] ?? '-e'], {
    env: { LC_ALL: 'C', TZ: 'UTC' },
    encoding: 'latin1',
    stdio: ['ignore', 'pipe', 'ignore'],
    maxBuffer: 2 ** 28,
    timeout: 5_000,
  });
  return [...output.matchAll(psRow)].map(([, pid, parent, group, started, command = '']) => ({
    pid: Number(pid),
    parent: Number(parent),
    group: Number(group),
    session: Number(group),
    started: Date.parse(`${started} UTC`),
    environment: () => command,
  }));
}

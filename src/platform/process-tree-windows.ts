/**
 * A process tree on Windows. `taskkill /T` reaches the descendants of a running process. The children of a process that has exited keep
 * its PID as their parent, so they are looked up in the process table. That starts PowerShell, and so is done only when a member exits.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { ProcessInfo } from './process-table.ts';
import { type ProcessTree, signalPid, type TreeId, type TreeMember } from './process-tree-contract.ts';

/** `started` is in milliseconds since 1970. */
type Row = Pick<ProcessInfo, 'pid' | 'parent' | 'started'>;

/** The system clock that stamps processes advances in ticks. */
const clockTickMs = 20;

export class WindowsProcessTree implements ProcessTree {
  readonly #readTable: () => readonly Row[];
  /** The start time of each known member, by PID. */
  readonly #members = new Map<number, number>();

  constructor({ root, startedMs = 0 }: TreeId, readTable: () => readonly Row[] = readWindowsTable) {
    this.#readTable = readTable;
    if (root !== undefined) this.#members.set(root, startedMs - clockTickMs);
  }

  scan(): readonly TreeMember[] {
    const exited = [...this.#members.keys()].filter((pid) => !signalPid(pid, 0));
    if (exited.length > 0) this.#addDescendants(exited);
    for (const pid of exited) this.#members.delete(pid);
    return [...this.#members.keys()].map((pid) => ({ pid, isDaemon: false }));
  }

  kill(): void {
    const pids = [...this.#members.keys()];
    runSystemProgram('taskkill.exe', ['/t', '/f', ...pids.flatMap((pid) => ['/pid', String(pid)])]);
    for (const pid of pids) signalPid(pid, 'SIGKILL');
  }

  /** Windows reuses PIDs quickly, so a child counts only if it started while its parent's PID belonged to the member. */
  #addDescendants(exited: readonly number[]): void {
    const table = this.#readTable();
    // The iteration includes the processes that it adds.
    for (const [member, since] of this.#members) {
      const reused = exited.includes(member) ? table.find(({ pid }) => pid === member) : undefined;
      const until = reused?.started ?? Number.POSITIVE_INFINITY;
      for (const { pid, parent, started } of table)
        if (parent === member && started >= since && started < until) this.#members.set(pid, started);
    }
  }
}

const listProcesses = `Get-CimInstance Win32_Process -Property ProcessId,ParentProcessId,CreationDate | ForEach-Object {
  if ($_.CreationDate) { '{0} {1} {2:o}' -f $_.ProcessId, $_.ParentProcessId, $_.CreationDate } }`.replace('\n', '');

/** Empty if PowerShell is unavailable. */
export function readWindowsTable(): readonly Row[] {
  const args = ['-NoProfile', '-NonInteractive', '-Command', listProcesses];
  const output = runSystemProgram('WindowsPowerShell/v1.0/powershell.exe', args);
  return [...output.matchAll(/^(\d+) (\d+) (\S+)/gm)].map(([, pid, parent, started = '']) => ({
    pid: Number(pid),
    parent: Number(parent),
    started: Date.parse(started),
  }));
}

function runSystemProgram(name: string, args: readonly string[]): string {
  const path = join(process.env['SystemRoot'] ?? 'C:\\Windows', 'System32', name);
  return spawnSync(path, args, { encoding: 'latin1', windowsHide: true, timeout: 10_000 }).stdout ?? '';
}

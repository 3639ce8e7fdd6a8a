/**
 * A process tree on Windows. `taskkill /T` reaches the descendants of a running process. The children of a process that
 * has exited keep its PID as their parent, so they are looked up in the process table. Reading the table starts
 * PowerShell, and so is done only after the command exits.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { ProcessInfo } from './process-table.ts';
import { type ProcessTree, signalPid, type TreeId, type TreeMember } from './process-tree-contract.ts';

/** `started` is the process's creation time, in milliseconds since 1970. */
type Row = Pick<ProcessInfo, 'pid' | 'parent' | 'started'>;

/** The resolution of process start times, which can be this much too early. */
const clockTickMs = 20;

export class WindowsProcessTree implements ProcessTree {
  readonly #readTable: () => readonly Row[];
  /** The start time of each known member (process of the tree), by PID. */
  #members = new Map<number, number>();
  /** The command's PID, until the command exits. Its start time in `#members` is only a lower bound. */
  #root: number | undefined;

  constructor({ root, startedMs = 0 }: TreeId, readTable: () => readonly Row[] = readWindowsTable) {
    this.#readTable = readTable;
    this.#root = root;
    if (root !== undefined) this.#members.set(root, startedMs - clockTickMs);
  }

  scan(): readonly TreeMember[] {
    const isRootRunning = this.#root !== undefined && signalPid(this.#root, 0);
    if (!isRootRunning && this.#members.size > 0) this.#update();
    return [...this.#members.keys()].map((pid) => ({ pid, isDaemon: false }));
  }

  kill(): void {
    const pids = [...this.#members.keys()];
    runSystemProgram('taskkill.exe', ['/t', '/f', ...pids.flatMap((pid) => ['/pid', String(pid)])]);
    for (const pid of pids) signalPid(pid, 'SIGKILL');
  }

  /**
   * Windows reuses PIDs quickly, so a child counts only if it started after a member of the tree, and before that PID
   * was reused.
   */
  #update(): void {
    // Check which members still run before reading the table, so that the table has all children of those that have
    // exited.
    const inUse = new Set([...this.#members.keys()].filter((pid) => pid !== this.#root && signalPid(pid, 0)));
    const table = this.#readTable();
    const starts = new Map<number, number>(table.map(({ pid, started }) => [pid, started]));
    const running = new Map<number, number>(
      [...this.#members].filter(([pid, since]) => inUse.has(pid) && (starts.get(pid) ?? since) === since),
    );
    const parents = [...this.#members];
    // The iteration includes the processes that it adds.
    for (const [member, since] of parents) {
      const current = starts.get(member) ?? since;
      const until = current === since ? Number.POSITIVE_INFINITY : current;
      for (const { pid, parent, started } of table) {
        if (parent !== member || started < since || started >= until || running.has(pid)) continue;
        running.set(pid, started);
        parents.push([pid, started]);
      }
    }
    this.#members = running;
    this.#root = undefined;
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

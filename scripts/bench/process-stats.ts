/** CPU time, memory and writes of processes, read from Linux's /proc. */
import { readFileSync } from 'node:fs';

/** Resident memory of a process in MiB; 0 without /proc. */
export function residentMib(pid: number): number {
  return memoryMib(pid, 'VmRSS');
}

/** The same without pages of files, which the system takes back and reads again as it likes. */
export function anonymousMib(pid: number): number {
  return memoryMib(pid, 'RssAnon');
}

function memoryMib(pid: number, field: string): number {
  try {
    const found = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'latin1'));
    return Number(found?.[1] ?? 0) / 1024;
  } catch {
    return 0;
  }
}

/** A clock tick of /proc (USER_HZ). */
const tickSeconds = 0.01;

/** CPU time of these processes so far, together; 0 without /proc. */
export function cpuSeconds(processes: readonly { readonly pid: number }[]): number {
  let ticks = 0;
  for (const { pid } of processes) {
    try {
      // After the name in brackets: state is field 3, user and system time fields 14 and 15.
      const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').pop()?.split(' ') ?? [];
      ticks += Number(fields[11]) + Number(fields[12]);
    } catch {
      return 0;
    }
  }
  return ticks * tickSeconds;
}

/** Number of write system calls of a process so far; 0 without /proc. */
export function writeCalls(pid: number): number {
  try {
    return Number(/^syscw: (\d+)$/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

/** Time so far in which the cores of a virtual machine have waited for its host, together; 0 without /proc. */
export function stolenSeconds(): number {
  try {
    return Number(readFileSync('/proc/stat', 'latin1').split(/\s+/)[8] ?? 0) * tickSeconds;
  } catch {
    return 0;
  }
}

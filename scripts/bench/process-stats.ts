/** CPU time and memory of processes, read from Linux's /proc. */
import { readFileSync } from 'node:fs';

/** Resident memory of a process in MiB; 0 without /proc. */
export function residentMib(pid: number): number {
  return readStatusMib(pid, 'VmRSS');
}

/** Like `residentMib`, without the pages of files, which processes share and the kernel can drop. */
export function privateMib(pid: number): number {
  return readStatusMib(pid, 'RssAnon');
}

function readStatusMib(pid: number, field: string): number {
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
export function cpuSeconds(pids: readonly number[]): number {
  let ticks = 0;
  for (const pid of pids) {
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

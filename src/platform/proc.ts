/** Reads process and kernel information from /proc on Linux. Each function documents what it returns elsewhere. */
import { readdirSync, readFileSync, statSync } from 'node:fs';

const isLinux = process.platform === 'linux';

/** The kernel's tables of TCP connections; none on other systems. */
export const tcpTablePaths: readonly string[] = isLinux ? ['/proc/net/tcp', '/proc/net/tcp6'] : [];

/** The text of a file in /proc or /sys; empty if it is not available. */
export function readKernelFile(path: string): string {
  try {
    return isLinux ? readFileSync(path, 'latin1') : '';
  } catch {
    return '';
  }
}

/** A soft resource limit of this process; Infinity if there is none or it is unknown. */
export function processLimit(name: 'open files'): number {
  return Number(new RegExp(`^Max ${name} +(\\d+)`, 'm').exec(readKernelFile('/proc/self/limits'))?.[1] ?? Infinity);
}

/** The number of open file descriptors; undefined if it is unknown. */
export function countOpenFiles(): number | undefined {
  try {
    // Since Linux 6.2 the size is the count. Listing is slow with thousands of clients, and uses one descriptor itself.
    return isLinux ? statSync('/proc/self/fd').size || readdirSync('/proc/self/fd').length - 1 : undefined;
  } catch {
    return undefined;
  }
}

/** Identifies one boot of one machine, and is the same in all of its containers; empty if it is unknown. */
export function kernelBootId(): string {
  return readKernelFile('/proc/sys/kernel/random/boot_id');
}

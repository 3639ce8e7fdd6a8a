/**
 * Derives the client connection limit from the open file limit. Descriptors are reserved for storage and peers, because
 * a member exits if it cannot open its next WAL or backend file.
 */
import { connectionsMax } from '../../base/limits.ts';
import { processLimit } from '../../platform/proc.ts';

/** Descriptors reserved for files, peers and connections being refused. At most half of the limit is reserved. */
const reservedDescriptors = 500;
let cachedLimit: number | undefined;

/** How many client connections this process may have open. */
export function clientConnectionLimit(): number {
  cachedLimit ??= connectionCapacity(openFilesMax());
  return cachedLimit;
}

/** How many connections a metrics port takes. They use reserved descriptors. */
export function metricsConnectionLimit(): number {
  return Math.ceil(Math.min(reservedDescriptors, clientConnectionLimit()) / 8);
}

function connectionCapacity(openFiles: number): number {
  return Math.max(openFiles - reservedDescriptors, Math.floor(openFiles / 2));
}

/** A warning if the limit on open files allows fewer clients than we support. */
export function openFilesWarning(): string | undefined {
  const openFiles = openFilesMax();
  const capacity = connectionCapacity(openFiles);
  if (capacity >= connectionsMax) return undefined;
  const needed = connectionsMax + reservedDescriptors;
  const remedy = `for ${connectionsMax}, raise it to ${needed} (LimitNOFILE= in a unit, ulimit -n in a shell)`;
  return `this process may open ${openFiles} files, which is enough for ${capacity} client connections; ${remedy}`;
}

/** Node raises the soft limit to the hard limit. Returns Infinity if the limit is unknown. */
export function openFilesMax(): number {
  return processLimit('open files');
}

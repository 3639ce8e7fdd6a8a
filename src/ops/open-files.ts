/**
 * The limit on open files, and the share left for client connections. Log, image, peers and clients draw on one limit, and a member that
 * cannot open its next log or image file ends. Owns the reserve.
 */
import { connectionsMax } from '../base/limits.ts';
import { processLimit } from '../platform/proc.ts';

/** Reserve for files, peers and connections being refused. If the limit is very low, half of it. */
const keptBack = 500;
const known: { room?: number } = {};

/** How many client connections this process may have open. */
export function clientConnectionsRoom(): number {
  known.room ??= roomWithin(openFilesMax());
  return known.room;
}

export function roomWithin(openFiles: number): number {
  return Math.max(openFiles - keptBack, Math.floor(openFiles / 2));
}

/** A warning if the limit on open files allows fewer clients than we support. */
export function openFilesWarning(openFiles = openFilesMax()): string | undefined {
  const room = roomWithin(openFiles);
  if (room >= connectionsMax) return undefined;
  const remedy = `for ${connectionsMax}, raise it to ${connectionsMax + keptBack} (LimitNOFILE= in a unit, ulimit -n in a shell)`;
  return `this process may open ${openFiles} files, which is enough for ${room} connections of clients; ${remedy}`;
}

/** Node raises the soft limit to the hard one. Infinity if the system does not say. */
export function openFilesMax(): number {
  return processLimit('open files');
}

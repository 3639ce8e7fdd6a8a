/**
 * The data format is a single version number for everything that a release writes to disk, to the log and to peers. A
 * member's IDENTITY file records the highest format that its directory may contain, and is updated before any such data
 * is written. A release that does not support the format rejects the directory without modifying it.
 */

import { release } from './release.ts';

/** A data format: what it adds, and the first release that reads and writes it. */
export interface DataFormat {
  readonly number: number;
  readonly release: string;
  readonly allows: string;
}

/** Consecutive and ascending. Append new formats at the end. */
export const dataFormats: readonly DataFormat[] = [
  { number: 1, release: '0.1.0', allows: 'log format 1, backend format 3' },
  {
    number: 2,
    release: '0.2.0',
    allows: 'IDENTITY with a release; a backend migrated from format 2; membership changes',
  },
  { number: 3, release: '0.2.0', allows: 'users, roles and callers' },
  { number: 4, release: '0.2.0', allows: 'causes of deletions, txns that make leases, freeze' },
  { number: 5, release: '0.2.0', allows: 'version files beside LevelDB' },
  { number: 6, release: '0.3.0', allows: 'revision bumps in the log' },
  { number: 7, release: '0.5.0', allows: 'removed names in the member list' },
  { number: 8, release: '0.6.0', allows: 'gaps in the history; the former cluster of a forced one' },
  { number: 9, release: '0.7.0', allows: 'the wait after a recovery; the longest TTL of a lock; an added token key' },
];

/** Required for membership changes. */
export const membershipDataFormat = 2;

/** Required for users and roles. */
export const usersDataFormat = 3;

/**
 * Required for the "extras" that etcd lacks: delete causes, leases granted by txns, and freezes. The state records when
 * they were enabled (docs/decisions/0037).
 */
export const extrasDataFormat = 4;

/** A directory in which a member has started has at least this format, because the backend writes version files. */
export const baseDataFormat = 5;

/** Required for the `bump` command, and for a restored backend. */
export const bumpDataFormat = 6;

/**
 * Required once an operator has removed a member of a cluster that runs from a cluster file
 * (docs/internals/enrollment.md).
 */
export const removedNamesDataFormat = 7;

/** Required for the commands `skip` and `recover` (docs/decisions/0053), and after `--force-new-cluster`. */
export const skipDataFormat = 8;

/** Required for the commands of the wait after a recovery (docs/internals/recovery.md), and for `addTokenKey`. */
export const waitDataFormat = 9;

/** The first byte of a log entry that holds commands. It names the newest feature that the entry uses. */
export const entryFormats = { plain: 1, withUsers: 2, withExtras: 3, withBump: 4, withSkip: 5, withWait: 6 } as const;

/** Returns the data format required to store a commands entry with this first byte. */
export function dataFormatOfEntry(entryFormat: number | undefined): number {
  if (entryFormat === entryFormats.withWait) return waitDataFormat;
  if (entryFormat === entryFormats.withSkip) return skipDataFormat;
  if (entryFormat === entryFormats.withBump) return bumpDataFormat;
  if (entryFormat === entryFormats.withExtras) return extrasDataFormat;
  return entryFormat === entryFormats.withUsers ? usersDataFormat : oldestDataFormat;
}

export const oldestDataFormat = 1;
export const newestDataFormat = 9;

/** Returns the first release that supports `format`, or undefined if it is newer than this release. */
export function releaseOfDataFormat(format: number): string | undefined {
  return dataFormats.find(({ number }) => number === format)?.release;
}

/**
 * Builds the error message for an unsupported format. `kind` names the kind of format, `newest` is its highest
 * supported number, and `writer` is the release that wrote the data, if known.
 */
export function unknownFormatMessage(kind: string, format: number, newest: number, writer?: string): string {
  const writerName =
    writer === undefined ? `${format > newest ? 'a newer' : 'an older'} leasehold` : `leasehold ${writer}`;
  const remedy = 'start the leasehold that wrote it, or restore a backup';
  return `written in ${kind} ${format} by ${writerName}, this is ${release}; ${remedy}`;
}

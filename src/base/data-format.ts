/**
 * The data format: one number for everything a release may write to disk, to the log and to other members. A member's IDENTITY names the
 * highest format its directory may hold, and is written before any data in that format; programs that know only lower ones refuse the
 * directory untouched. Owns the table of formats; `disk` raises the number.
 */

/** This program's release. */
export const release = '0.3.0';

/** A data format: what it adds, and the first release that reads and writes it. */
export interface DataFormat {
  readonly number: number;
  readonly release: string;
  readonly allows: string;
}

/** Ascending, without a gap; new rows at the end. */
export const dataFormats: readonly DataFormat[] = [
  { number: 1, release: '0.1.0', allows: 'log format 1, image format 3, peer protocol 1' },
  {
    number: 2,
    release: '0.2.0',
    allows: 'IDENTITY with a release; an image taken over from format 2; changed member lists',
  },
  { number: 3, release: '0.2.0', allows: 'users, roles and callers' },
  { number: 4, release: '0.2.0', allows: 'causes of deletions, txns that make leases, freeze' },
  { number: 5, release: '0.2.0', allows: 'version files beside LevelDB' },
  { number: 6, release: '0.3.0', allows: 'revision bumps in the log' },
];

/** Format of a directory whose image was converted from an older image format; releases before 0.1.0 delete such an image. */
export const takenOverImageDataFormat = 2;

/** Format of the first entry that changes the member list; 0.1.0 refuses it in messages, and stops at it in a log. */
export const changedMembersDataFormat = 2;

/** Format of the first change of users or roles: a member that cannot read it would let everybody in. */
export const usersDataFormat = 3;

/** Format of what etcd lacks. The state remembers when it began, see decision 0037. */
export const extrasDataFormat = 4;

/** Format of an image with version files. It concerns one member's disk alone, see decision 0041. */
export const versionFilesDataFormat = 5;

/** Format of the `bump` command and of an image that awaits one. Only recovered clusters use it, see decision 0053. */
export const bumpDataFormat = 6;

/** Whether a directory in this format takes version files: no release reads it and not them, so they close no way back. */
export function allowsVersionFiles(format: number): boolean {
  return format >= extrasDataFormat;
}

/** The format that other members must read, beside a directory in this one. */
export function sharedDataFormat(format: number): number {
  return format === versionFilesDataFormat ? extrasDataFormat : format;
}

/** First byte of a commands entry: by the newest that is in it. */
export const entryFormats = { plain: 1, withUsers: 2, withExtras: 3, withBump: 4 } as const;

/** The data format that a log needs before it holds a commands entry with this first byte. */
export function dataFormatOfEntry(entryFormat: number | undefined): number {
  if (entryFormat === entryFormats.withBump) return bumpDataFormat;
  if (entryFormat === entryFormats.withExtras) return extrasDataFormat;
  return entryFormat === entryFormats.withUsers ? usersDataFormat : oldestDataFormat;
}

/** Lowest and highest format this program reads. */
export const oldestDataFormat = 1;
export const newestDataFormat = 6;

/** The first release that knows `format`; undefined for formats of later programs. */
export function releaseOfDataFormat(format: number): string | undefined {
  return dataFormats.find(({ number }) => number === format)?.release;
}

/**
 * Error text for data in an unknown format: which release wrote it, and the remedy. `what` names the kind of format, `newest` is the
 * highest known one of that kind, `writer` the release that wrote the data, if recorded.
 */
export function unknownFormatText(what: string, format: number, newest: number, writer?: string): string {
  const who = writer === undefined ? `${format > newest ? 'a newer' : 'an older'} leasehold` : `leasehold ${writer}`;
  const remedy = 'start the leasehold that wrote it, or restore a backup';
  return `written in ${what} ${format} by ${who}, this is ${release}; ${remedy}`;
}

/**
 * The log tag, traits and required data format of each kind of command. A command is never sent to a member that does
 * not support its format. Invariants: D4 (all releases decode commands identically), D5 (formats are declared before
 * use).
 *
 * `command.ts` describes the commands, and `base/data-format.ts` the data and entry formats.
 */
import { dataFormatOfEntry, entryFormats, membershipDataFormat } from '../../../base/data-format.ts';
import type { Command } from './command.ts';

/** These numbers are stored and sent to peers. Never reuse or change one. */
export const KIND = {
  grant: 1,
  revoke: 2,
  put: 3,
  deleteRange: 4,
  txn: 5,
  expire: 6,
  checkpoint: 7,
  clear: 8,
  publish: 9,
  range: 10,
  compact: 11,
  alarm: 12,
  sweep: 13,
  changeMember: 14,
  authChange: 15,
  // 16 and 17 are the caller tags below.
  raise: 18,
  freeze: 19,
  frozen: 20,
  /** A txn that also grants leases. */
  txnWithLeases: 21,
  bump: 22,
  skip: 23,
  recover: 24,
  beginWait: 25,
  shortenWait: 26,
  recordLockTtl: 27,
  addTokenKey: 28,
} as const;
/**
 * These tags are followed by a caller and then the command's kind. `CALLER_TAG_EXTRAS` is used for kinds above 17,
 * which need the newer `withExtras` format, so that the first tag of a command always determines its entry format.
 */
export const CALLER_TAG = 16;
export const CALLER_TAG_EXTRAS = 17;

interface CommandTraits {
  /** Whether members propose it on their own, never for a client. It then needs no authenticated user. */
  readonly isInternal: boolean;
  /** Whether a CORRUPT alarm blocks it. Read-only txns are exempt. */
  readonly isBlockedWhenCorrupt: boolean;
}

export const commandTraits: Readonly<Record<Command['type'], CommandTraits>> = {
  grant: { isInternal: false, isBlockedWhenCorrupt: true },
  revoke: { isInternal: false, isBlockedWhenCorrupt: true },
  put: { isInternal: false, isBlockedWhenCorrupt: true },
  deleteRange: { isInternal: false, isBlockedWhenCorrupt: true },
  txn: { isInternal: false, isBlockedWhenCorrupt: true },
  compact: { isInternal: false, isBlockedWhenCorrupt: true },
  alarm: { isInternal: false, isBlockedWhenCorrupt: false },
  changeMember: { isInternal: false, isBlockedWhenCorrupt: false },
  authChange: { isInternal: false, isBlockedWhenCorrupt: false },
  freeze: { isInternal: false, isBlockedWhenCorrupt: false },
  expire: { isInternal: true, isBlockedWhenCorrupt: true },
  checkpoint: { isInternal: true, isBlockedWhenCorrupt: false },
  clear: { isInternal: true, isBlockedWhenCorrupt: false },
  publish: { isInternal: true, isBlockedWhenCorrupt: false },
  sweep: { isInternal: true, isBlockedWhenCorrupt: false },
  raise: { isInternal: true, isBlockedWhenCorrupt: false },
  frozen: { isInternal: true, isBlockedWhenCorrupt: false },
  bump: { isInternal: true, isBlockedWhenCorrupt: false },
  skip: { isInternal: true, isBlockedWhenCorrupt: false },
  recover: { isInternal: true, isBlockedWhenCorrupt: false },
  beginWait: { isInternal: true, isBlockedWhenCorrupt: false },
  shortenWait: { isInternal: true, isBlockedWhenCorrupt: false },
  recordLockTtl: { isInternal: true, isBlockedWhenCorrupt: false },
  addTokenKey: { isInternal: true, isBlockedWhenCorrupt: false },
};

/** Returns the entry format that a command requires, given the first tag after its origin. */
export function requiredEntryFormat(firstTag: number): number {
  // Only members propose the kinds from `bump` on, so these have no caller tag and are always the first tag.
  if (firstTag >= KIND.beginWait) return entryFormats.withWait;
  if (firstTag >= KIND.skip) return entryFormats.withSkip;
  if (firstTag >= KIND.bump) return entryFormats.withBump;
  if (firstTag >= CALLER_TAG_EXTRAS) return entryFormats.withExtras;
  return firstTag >= KIND.authChange ? entryFormats.withUsers : entryFormats.plain;
}

export function commandKind(command: Command): keyof typeof KIND {
  return command.type === 'txn' && command.leases !== undefined ? 'txnWithLeases' : command.type;
}

/**
 * Returns the data format that members must support for this command. `changeMember` is special because it becomes a
 * configuration entry.
 */
export function dataFormatOfCommand(command: Command): number {
  const kind = commandKind(command);
  return kind === 'changeMember' ? membershipDataFormat : dataFormatOfEntry(requiredEntryFormat(KIND[kind]));
}

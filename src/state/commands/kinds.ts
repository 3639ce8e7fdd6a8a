/**
 * The log tag, traits and required data format of each kind of command. A command is never sent to a member that does not support its
 * format. Invariants (docs/internals/invariants.md): D4 (all releases decode commands identically), D5 (formats are declared before use).
 *
 * `command.ts` describes the commands, and `base/data-format.ts` the data and entry formats.
 */
import { dataFormatOfEntry, entryFormats, membershipDataFormat } from '../../base/data-format.ts';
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
  /** Clears the checkpointed TTLs of renewed leases. */
  clear: 8,
  /** Sets a member's name and client URLs. */
  publish: 9,
  range: 10,
  compact: 11,
  alarm: 12,
  /** Removes a batch of the key versions that a compaction made obsolete. */
  sweep: 13,
  changeMember: 14,
  authChange: 15,
  // 16 and 17 are the caller tags below.
  /** Raises the state's data format. */
  raise: 18,
  /** Suspends or resumes lease expiry. */
  freeze: 19,
  /** Records the remaining duration of a freeze. */
  frozen: 20,
  /** A txn that also grants leases. */
  txnWithLeases: 21,
  /** Skips to a higher revision during a recovery. */
  bump: 22,
} as const;
/**
 * These tags are followed by a caller (the authenticated user) and then the command's kind. `CALLER_TAG_EXTRAS` is used for kinds above 17,
 * which need the newer `withExtras` format, so that the first tag of a command always determines its entry format.
 */
export const CALLER_TAG = 16;
export const CALLER_TAG_EXTRAS = 17;

interface CommandTraits {
  /** Whether members propose it on their own, never for a client. It then needs no authenticated user. */
  readonly isInternal: boolean;
  /** Whether it may grant or remove leases, change keys or compact them. A CORRUPT alarm blocks such commands. */
  readonly changesData: boolean;
}

export const commandTraits: Readonly<Record<Command['type'], CommandTraits>> = {
  grant: { isInternal: false, changesData: true },
  revoke: { isInternal: false, changesData: true },
  put: { isInternal: false, changesData: true },
  deleteRange: { isInternal: false, changesData: true },
  txn: { isInternal: false, changesData: true },
  compact: { isInternal: false, changesData: true },
  alarm: { isInternal: false, changesData: false },
  changeMember: { isInternal: false, changesData: false },
  authChange: { isInternal: false, changesData: false },
  freeze: { isInternal: false, changesData: false },
  expire: { isInternal: true, changesData: true },
  checkpoint: { isInternal: true, changesData: false },
  clear: { isInternal: true, changesData: false },
  publish: { isInternal: true, changesData: false },
  sweep: { isInternal: true, changesData: false },
  raise: { isInternal: true, changesData: false },
  frozen: { isInternal: true, changesData: false },
  bump: { isInternal: true, changesData: false },
};

/** Returns the entry format that a command requires, given the first tag after the fields that identify its proposer. */
export function requiredEntryFormat(firstTag: number): number {
  // Only members propose a bump, so it has no caller tag and its kind is always the first tag.
  if (firstTag >= KIND.bump) return entryFormats.withBump;
  if (firstTag >= CALLER_TAG_EXTRAS) return entryFormats.withExtras;
  return firstTag >= KIND.authChange ? entryFormats.withUsers : entryFormats.plain;
}

export function commandKind(command: Command): keyof typeof KIND {
  return command.type === 'txn' && command.leases !== undefined ? 'txnWithLeases' : command.type;
}

/**
 * Returns the data format that members must support for this command. `changeMember` is special because it becomes a configuration entry.
 */
export function dataFormatOfCommand(command: Command): number {
  const kind = commandKind(command);
  return kind === 'changeMember' ? membershipDataFormat : dataFormatOfEntry(requiredEntryFormat(KIND[kind]));
}

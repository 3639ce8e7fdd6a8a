/**
 * Which number each kind of command has in the log and which data format it needs: members that do not read that one
 * never get it. Keeps D4, D5.
 */
import { changedMembersDataFormat, dataFormatOfEntry, entryFormats } from '../base/data-format.ts';
import type { Command } from './command.ts';

/** Numbers on disk and wire: never reused, never renumbered. */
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
  // 16 and 17 are `BY`.
  raise: 18,
  freeze: 19,
  frozen: 20,
  txnWithLeases: 21,
  bump: 22,
} as const;
/** Stand before a caller and the kind of the caller's command, which is below or above them. */
export const BY = 16;
export const BY_ABOVE = 17;

/** The format of an entry, by the first number after the origin of a command in it. */
export function entryFormatOf(firstKind: number): number {
  // A bump never has a caller.
  if (firstKind >= KIND.bump) return entryFormats.withBump;
  if (firstKind >= BY_ABOVE) return entryFormats.withExtras;
  return firstKind >= KIND.authChange ? entryFormats.withUsers : entryFormats.plain;
}

export function kindOf(command: Command): keyof typeof KIND {
  return command.type === 'txn' && command.leases !== undefined ? 'txnWithLeases' : command.type;
}

/** The data format that a member must read before it is sent such a command. The leader makes a member list of `changeMember`. */
export function dataFormatOfCommand(command: Command): number {
  const kind = kindOf(command);
  return kind === 'changeMember' ? changedMembersDataFormat : dataFormatOfEntry(entryFormatOf(KIND[kind]));
}

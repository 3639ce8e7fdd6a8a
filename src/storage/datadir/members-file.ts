/**
 * The MEMBERS file: a cache of member addresses, for a start that finds no membership in the backend or the WAL. The
 * replicated state is authoritative, and a stale file cannot affect safety. Damage is therefore ignored, no request
 * waits for a write, and a failed write is only a warning.
 */

import {
  isValidConfiguration,
  type MemberDescriptor,
  type Membership,
  membershipVersion,
} from '../../core/raft/confchange/membership.ts';
import { type MemberId, NO_MEMBER } from '../../core/raft/entry.ts';
import { type OwnershipCheck, readIfExists } from '../fs/durable.ts';
import { replaceFile } from '../fs/replace-file.ts';
import { formatChecksummed, formatId, parseChecksummed, parseCount, parseId } from './checksummed-text.ts';

const MEMBERS_FORMAT = 1;

/**
 * Encodes the file with one line per member: its ID, URLs and name. Spaces and non-ASCII characters are
 * percent-encoded. The `number` line holds the membership version.
 */
export function formatMembers(membership: Membership): string {
  const { configuration, members } = membership;
  const lines = members.map(({ id, name, peerUrls }): [string, string] => {
    const role = configuration.voters.includes(id) ? 'voter' : 'learner';
    return [role, [formatId(id), ...[...peerUrls, name].map(encodeURI)].join(' ')];
  });
  return formatChecksummed('members', MEMBERS_FORMAT, [['number', String(membershipVersion(membership))], ...lines]);
}

/** Parses the file's bytes; undefined if they are damaged, in another format, or without a valid configuration. */
export function parseMembers(bytes: Buffer): Membership | undefined {
  const parsed = parseChecksummed('members', MEMBERS_FORMAT, bytes);
  if (parsed.type !== 'lines') return undefined;
  const number = parseCount(new Map(parsed.lines).get('number'));
  if (number === undefined) return undefined;
  const members: MemberDescriptor[] = [];
  const ids: Record<'voter' | 'learner', MemberId[]> = { voter: [], learner: [] };
  for (const [role, value] of parsed.lines) {
    if (role !== 'voter' && role !== 'learner') continue;
    const [idWord, ...words] = value.split(' ');
    const id = parseId(idWord);
    const texts = words.map(tryDecodeUri);
    const name = texts.pop();
    if (id === undefined || name === undefined || !texts.every((text) => text !== undefined)) return undefined;
    members.push({ id, name, peerUrls: texts });
    ids[role].push(id);
  }
  const compareIds = (a: MemberId, b: MemberId): number => Number(a - b);
  members.sort((a, b) => compareIds(a.id, b.id));
  const configuration = { voters: ids.voter.sort(compareIds), learners: ids.learner.sort(compareIds) };
  if (!isValidConfiguration(configuration)) return undefined;
  // The file does not store which learners await promotion or which request made the change, so those fields are empty.
  const change = { number, autoPromote: [], origin: { member: NO_MEMBER, boot: 0, seq: 0 } };
  return { configuration, members, ...(number > 1 ? { change } : {}) };
}

/** Reads the file; undefined if it is missing or unusable. Never throws. */
export async function readMembers(path: string): Promise<Membership | undefined> {
  const bytes = await readIfExists(path).catch(() => undefined);
  return bytes === undefined ? undefined : parseMembers(bytes);
}

export async function writeMembers(path: string, membership: Membership, assertOwned?: OwnershipCheck): Promise<void> {
  await replaceFile(path, formatMembers(membership), { assertOwned });
}

/** Writes the file, unless it already holds `membership` or a newer list. Returns a warning if that fails. */
export async function refreshMembers(
  path: string,
  membership: Membership,
  assertOwned?: OwnershipCheck,
): Promise<string | undefined> {
  try {
    const found = await readIfExists(path).catch(() => undefined);
    // A joining member is given the newest list, and then applies all older ones from the log.
    const isOlder = found !== undefined && membershipVersion(parseMembers(found)) > membershipVersion(membership);
    if (!isOlder && found?.toString('latin1') !== formatMembers(membership)) {
      await writeMembers(path, membership, assertOwned);
    }
    return undefined;
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return `${path}: the list of members could not be written (${reason}); the next start tries again`;
  }
}

function tryDecodeUri(word: string): string | undefined {
  try {
    return decodeURI(word);
  } catch {
    return undefined;
  }
}

/**
 * The file MEMBERS: an address book of the members, for a start that finds no membership in image or log. Owns the file. The state is
 * authoritative, so reading ignores damage, no operation waits for a write, and a failed write is only a warning: an outdated address book
 * costs time, never safety.
 */

import { NO_MEMBER } from '../store/entry.ts';
import { isConfiguration, listNumberOf, type Membership, type MembershipMember } from '../store/membership.ts';
import { type Guard, readIfThere } from './durable.ts';
import { replaceFile } from './replace-file.ts';
import { countOfText, idOfText, idText, openSealed, type SealedLine, seal } from './sealed-text.ts';

const MEMBERS_FORMAT = 1;

/** The text of the file: one line a member, with id, URLs and name. Blanks and non-ASCII letters are encoded as in URLs. */
export function membersText(membership: Membership): string {
  const { configuration, members } = membership;
  const lines = members.map(({ id, name, peerUrls }): SealedLine => {
    const role = configuration.voters.includes(id) ? 'voter' : 'learner';
    return [role, [idText(id), ...[...peerUrls, name].map(encodeURI)].join(' ')];
  });
  return seal('members', MEMBERS_FORMAT, [['number', String(listNumberOf(membership))], ...lines]);
}

/** Parses the file's bytes; undefined if they are damaged, in another format, or without a valid configuration. */
export function parseMembers(bytes: Buffer): Membership | undefined {
  const opened = openSealed('members', MEMBERS_FORMAT, bytes);
  if (opened.type !== 'lines') return undefined;
  const number = countOfText(new Map(opened.lines).get('number'));
  if (number === undefined) return undefined;
  const members: MembershipMember[] = [];
  const voters = new Set<MembershipMember>();
  for (const [role, value] of opened.lines) {
    if (role !== 'voter' && role !== 'learner') continue;
    const [idWord, ...words] = value.split(' ');
    const id = idOfText(idWord);
    const texts = words.map(decoded);
    const name = texts.pop();
    if (id === undefined || name === undefined || !texts.every((text) => text !== undefined)) return undefined;
    const member = { id, name, peerUrls: texts };
    members.push(member);
    if (role === 'voter') voters.add(member);
  }
  members.sort((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0));
  const idsOf = (isVoter: boolean) => members.filter((one) => voters.has(one) === isVoter).map(({ id }) => id);
  const configuration = { voters: idsOf(true), learners: idsOf(false) };
  if (!isConfiguration(configuration)) return undefined;
  const change = { number, rising: [], origin: { member: NO_MEMBER, boot: 0, seq: 0 } };
  return { configuration, members, ...(number > 1 ? { change } : {}) };
}

/** Reads the file; undefined if it is missing or unusable. Never throws. */
export async function readMembers(path: string): Promise<Membership | undefined> {
  const bytes = await readIfThere(path).catch(() => undefined);
  return bytes === undefined ? undefined : parseMembers(bytes);
}

/** Replaces the file atomically. */
export async function writeMembers(path: string, membership: Membership, guard?: Guard): Promise<void> {
  await replaceFile(path, membersText(membership), { guard });
}

/** Writes the file if it differs from `membership` and has no newer list. Returns a warning if that fails. */
export async function refreshMembers(path: string, membership: Membership, guard?: Guard): Promise<string | undefined> {
  try {
    const found = await readIfThere(path).catch(() => undefined);
    // A member that joins was told the newest list, and applies all older ones first.
    const isOlder = found !== undefined && listNumberOf(parseMembers(found)) > listNumberOf(membership);
    if (!isOlder && found?.toString('latin1') !== membersText(membership)) await writeMembers(path, membership, guard);
    return undefined;
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    return `${path}: the list of members could not be written (${why}); the next start tries again`;
  }
}

function decoded(word: string): string | undefined {
  try {
    return decodeURI(word);
  } catch {
    return undefined;
  }
}

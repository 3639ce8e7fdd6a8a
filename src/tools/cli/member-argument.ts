/** Resolves an argument that is a member's hexadecimal ID or its name. */
import { hasCode } from '../../client/errors.ts';
import type { Member } from '../../proto/generated/messages.ts';
import type { Context } from './context.ts';
import { badArgs } from './exit.ts';
import { parseInt64 } from './output/go-format.ts';

/** A longer number is taken as an ID without a look at the names. IDs are random, and have up to 16 digits. */
const idDigitsMin = 13;

/** Returns the member with this ID, or else with this name, which may also be a number, as `c` is. */
export function findMember(members: readonly Member[], text: string): Member | undefined {
  const id = parseInt64(text, 16, 'Uint');
  const withId = members.find(({ ID }) => id.ok && ID === id.value);
  const named = members.filter(({ name }) => name !== '' && name === text);
  if (withId !== undefined || named.length <= 1) return withId ?? named[0];
  const ids = named.map(({ ID }) => ID.toString(16)).join(', ');
  throw badArgs(`several members have this name; give one of their IDs: ${ids}`);
}

/**
 * An unknown number is returned as it is, so that the server reports the error. For any other text, `describeInvalid`
 * receives the reason why it is no number, and returns the message.
 */
export async function resolveMemberId(
  context: Context,
  text: string,
  describeInvalid: (reason: string) => string,
): Promise<bigint> {
  const id = parseInt64(text, 16, 'Uint');
  if (id.ok && text.length >= idDigitsMin) return id.value;
  const list = await context.call('memberList', { linearizable: true }, 'read').catch((error: unknown) => {
    // A proxy may not forward the list.
    if (!hasCode(error, 'unimplemented') && !hasCode(error, 'permission_denied')) throw error;
  });
  const member = findMember(list?.members ?? [], text);
  if (member !== undefined) return member.ID;
  const unstarted = list?.members.filter(({ name }) => name === '') ?? [];
  if (unstarted.length > 0) {
    const choices = unstarted.map(({ ID, peerURLs }) => `${ID.toString(16)} at ${peerURLs.join()}`).join(', ');
    throw badArgs(`no member has this name or ID; one that has never started has no name, so give its ID: ${choices}`);
  }
  if (id.ok) return id.value;
  throw badArgs(describeInvalid(id.error));
}

/**
 * Remembers the members by name, moves the page between them (`failover.ts`), and words the banner that says which one
 * it uses. The page's *own* member is the one that served it.
 */
import type { ClusterStatus } from './api.ts';
import { type Check, currentOrigin, failOver, isBehindCommand, recordClientUrls, usesOwnMember } from './failover.ts';
import { memberName } from './format.ts';

interface MemberLink {
  readonly name: string;
  readonly url: string;
}

export interface Banner {
  readonly text: string;
  readonly links?: readonly MemberLink[];
}

let ownMemberId: string | undefined;
let ownName = 'This member';
/** The other members that have an HTTP URL. */
let others: readonly MemberLink[] = [];
/** Why the page last left its own member. */
let failoverReason = '';

export function recordMembers({ header, members }: ClusterStatus): void {
  recordClientUrls(members.flatMap(({ client_urls = [] }) => client_urls));
  // Behind a proxy, the page's own origin may lead to a different member each time.
  if (usesOwnMember()) ownMemberId = header.member_id;
  const own = members.find(({ id }) => id === ownMemberId);
  ownName = own === undefined ? 'This member' : memberName(own);
  others = members.flatMap((member) => {
    const url = member.client_urls?.find((each) => /^https?:/.test(each));
    return member === own || url === undefined ? [] : [{ name: memberName(member), url }];
  });
}

/**
 * Selects the first member that passes the check: `readyz` if it can serve requests, or `livez` if it is running. The
 * result is `none` if no member passes. `reason` says what is wrong with the member in use.
 */
export async function selectMember(reason: string, check: Check): Promise<'stayed' | 'moved' | 'none'> {
  if (usesOwnMember()) failoverReason = reason;
  const originBefore = currentOrigin();
  const urls = others.map(({ url }) => url);
  const hasPassed = await failOver(urls, check);
  // A return to the own member during the checks (`failBack`) is a move too.
  if (currentOrigin() !== originBefore) return 'moved';
  return hasPassed ? 'stayed' : 'none';
}

/** Returns the banner for a page that has left its own member. `use` precedes the other member's name. */
export function describeFailover(use: string): Banner | undefined {
  const used = findOtherInUse();
  return used && { text: `${ownName} ${failoverReason}. ${use} ${used.name}.` };
}

/** Returns the banner for a failed request, with links to the pages of other members. */
export function describeFailure(problem: string): Banner {
  const used = findOtherInUse();
  const links = isBehindCommand() ? [] : others.filter((member) => member !== used);
  return { text: `${used?.name ?? ownName} ${problem}.`, links };
}

function findOtherInUse(): MemberLink | undefined {
  return others.find(({ url }) => new URL(url).origin === currentOrigin());
}

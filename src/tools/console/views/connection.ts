/** Leaves a member that cannot serve, and says in a banner which member the page uses and why. */
import type { ClusterStatus, MemberStatus } from '../api.ts';
import { byId, element, setText } from '../dom.ts';
import { type Check, currentOrigin, failOver, recordClientUrls } from '../failover.ts';
import { memberName } from '../format.ts';

const banner = byId('error-banner');
let members: readonly MemberStatus[] = [];
/** Id of the member that served the page. */
let ownMemberId: string | undefined;
/** Why the page last left the member that served it. */
let failoverReason = '';

export function recordMembers(status: ClusterStatus): void {
  members = status.members;
  recordClientUrls(members.flatMap(({ client_urls = [] }) => client_urls));
  // Behind a proxy, the page's own origin may lead to a different member each time.
  if (currentOrigin() === '') ownMemberId = status.header.member_id;
}

/** Returns whether a member passed the check. That may be the same member again. */
export async function leaveMember(reason: string, check: Check): Promise<boolean> {
  if (currentOrigin() === '') failoverReason = reason;
  return await failOver(
    otherMembers().map(({ url }) => url),
    check,
  );
}

/** Hides the banner unless the page uses another member. `use` says what for. */
export function showFailover(use: string): void {
  const used = otherMembers().find(({ url }) => new URL(url).origin === currentOrigin());
  banner.hidden = used === undefined;
  if (used !== undefined) setText(banner, `${ownName()} ${failoverReason}. ${use} ${memberName(used.member)}.`);
}

/** Shows the error, with links to the consoles of the other members. */
export function showError(problem: string): void {
  const links = otherMembers().flatMap(({ member, url }) => {
    const link = element('a', '', memberName(member));
    link.href = new URL('/console', url).href;
    return [' ', link];
  });
  const content = element('span', '', `${ownName()} ${problem}.`, links.length > 0 ? ' Try' : '', ...links);
  // Replacing a link would take the focus from it.
  if (!content.isEqualNode(banner.firstChild)) banner.replaceChildren(content);
  banner.hidden = false;
}

function ownName(): string {
  const member = members.find(({ id }) => id === ownMemberId);
  return member === undefined ? 'This member' : memberName(member);
}

/** Returns the other members that have an HTTP URL. */
function otherMembers(): readonly { readonly member: MemberStatus; readonly url: string }[] {
  return members.flatMap((member) => {
    const url = member.client_urls?.find((each) => /^https?:/.test(each));
    return member.id === ownMemberId || url === undefined ? [] : [{ member, url }];
  });
}

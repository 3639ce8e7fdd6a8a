/** Decides which names a request for /metrics may see. */
import { byteString, emptyBytes } from '../../../base/bytes.ts';
import { parseTeamUser } from '../../../proto/team.ts';
import type { Scraper } from '../../metrics/named-gauge.ts';
import type { Logins } from '../auth/logins.ts';
import type { CallContext } from '../call-context.ts';
import { authenticate } from '../interceptors/auth.ts';
import type { Member } from '../member.ts';

export interface IdentifiedScraper extends Scraper {
  /** Scrapers with the same one get the same page. */
  readonly id: string;
}

/**
 * With authentication, the user's roles decide, and a request without a valid user sees no name. Without it, names are
 * shown on a port that would also serve the keys.
 */
export function identifyScraper(
  member: Member,
  logins: Logins,
  ctx: CallContext,
  servesKeys: boolean,
): IdentifiedScraper {
  const { authorizer, users } = member.state;
  const isAccepted = (authorizer.enabled || servesKeys) && authenticate(member, logins, ctx, 'user') === undefined;
  let teams: ReadonlySet<string | undefined> | undefined;
  return {
    id: isAccepted ? `user ${ctx.caller?.user ?? ''}` : 'anonymous',
    mayRead: (key) => isAccepted && authorizer.checkRead(ctx.caller, { key, rangeEnd: emptyBytes }) === undefined,
    teamOf(key) {
      teams ??= new Set(users.userNames().map((name) => parseTeamUser(name)?.team));
      const first = byteString(key.subarray(0, Math.max(0, key.indexOf(0x2f))));
      return teams.has(first) ? first : '';
    },
  };
}

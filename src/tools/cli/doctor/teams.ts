/** The check of the teams' shares of the space. */
import { LeaseError } from '../../../client/errors.ts';
import type { TeamSize } from '../../../proto/generated/messages.ts';
import type { Context } from '../context.ts';
import { formatBytes } from '../output/go-format.ts';
import { readTeamSizes } from '../team/members.ts';
import type { Finding } from './checks.ts';

/** A team is reported once it may grow by less than this part of its size. Alone, it then has 80 % of the quota. */
const roomDivisor = 8n;
const teamsShown = 3;

const sizeOf = ({ dataBytes, coordinationBytes }: TeamSize): bigint => dataBytes + coordinationBytes;

/** There is no finding without teams, on etcd, or if the member does not respond. */
export async function teamFindings(context: Context): Promise<readonly Finding[]> {
  const sizes = await readTeamSizes(context).catch((error: unknown): readonly TeamSize[] => {
    if (error instanceof LeaseError) return [];
    throw error;
  });
  if (sizes.length === 0) return [];
  const bySize = sizes.toSorted((a, b) => Number(sizeOf(b) - sizeOf(a)));
  const full = bySize.filter((size) => size.roomBytes < sizeOf(size) / roomDivisor);
  const ok = full.length === 0;
  const texts = (ok ? bySize.slice(0, 1) : full.slice(0, teamsShown)).map(
    (size) =>
      `${size.team || 'what belongs to no team'} takes ${formatBytes(sizeOf(size))}, and may add ${formatBytes(size.roomBytes)}`,
  );
  const fix = 'delete keys of that team, or raise --quota-backend-bytes: docs/OPERATING.md#space-of-teams';
  return [{ check: 'teams', ok, says: texts.join('; '), fix: ok ? '' : fix }];
}

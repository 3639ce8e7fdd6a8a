/** Falls back to one member's local copy if there is no leader, because operators need a list most during an outage. */
import { LeaseError } from '../../client/errors.ts';
import { type Context, localRead } from './context.ts';
import { formatError } from './exit.ts';

/** How long to look for a leader if a member knows none. That member may be the only one that is cut off. */
const leaderSearchMs = 1_000;

export async function readOrUseLocalCopy<T>(context: Context, read: (isLocal: boolean) => Promise<T>): Promise<T> {
  const { leader } = await context.call('status', {}, localRead);
  try {
    if (leader === 0n) await context.call('memberList', { linearizable: true }, 'read', { timeout: leaderSearchMs });
    return await read(false);
  } catch (error) {
    if (!(error instanceof LeaseError) || !error.retryable) throw error;
    const result = await read(true);
    context.sink.err(
      `No leader responded (${formatError(error)}); showing one member's local copy, which may be outdated.\n`,
    );
    return result;
  }
}

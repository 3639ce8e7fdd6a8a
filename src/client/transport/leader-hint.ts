/**
 * Implements `prefer: 'leader'`: polls every member's status and directs new calls and streams to the leader, which
 * saves a hop. The result is only a hint, since any voting member serves every request. Learners serve no requests and
 * are avoided.
 */

import type { StatusResponse } from '../../proto/generated/messages.ts';
import type { Clock } from '../clock.ts';
import { LeaseError } from '../errors.ts';
import { getHeader, wireCall } from '../wire/codec.ts';
import type { Balancer } from './balancer.ts';
import type { Calls } from './calls.ts';
import type { Channel } from './channel.ts';
import { startPolling } from './poller.ts';

/** Maximum wait for a member's status. */
const statusMsMax = 2_000;
/** The polling interval while nothing fails. Leadership can move without a failure. */
const intervalMs = 60_000;

interface MemberStatus {
  readonly channel: Channel;
  readonly status: StatusResponse;
}

/** Polls from the client's first connection until the client is closed. */
export function preferLeader(clock: Clock, balancer: Balancer, calls: Calls): void {
  startPolling(clock, balancer, intervalMs, async () => {
    const results = await Promise.all(balancer.channels.map((channel) => fetchStatus(channel, calls)));
    const statuses = results.filter((each) => each !== undefined);
    for (const { channel, status } of statuses) {
      if (status.isLearner) {
        balancer.reportFailure(channel, new LeaseError('unavailable', `${channel.endpoint} is a learner`));
      }
    }
    const leader = findLeader(statuses);
    if (leader !== undefined) balancer.prefer(leader);
    return leader !== undefined;
  });
}

async function fetchStatus(channel: Channel, calls: Calls): Promise<MemberStatus | undefined> {
  const { path, encode, decode } = wireCall('status');
  try {
    const metadata = await calls.metadata({ timeoutMs: statusMsMax }, true);
    const response = await channel.unary(path, encode({}), { metadata, timeoutMs: statusMsMax });
    return { channel, status: decode(response) };
  } catch {
    // The next poll retries.
    return undefined;
  }
}

/** Returns the channel of the leader in the highest reported term. */
function findLeader(statuses: readonly MemberStatus[]): Channel | undefined {
  const withLeader = statuses.filter(({ status }) => status.leader !== 0n);
  withLeader.sort((a, b) => Number(b.status.raftTerm - a.status.raftTerm));
  const leader = withLeader[0]?.status.leader;
  return withLeader.find(({ status }) => getHeader(status).memberId === leader)?.channel;
}

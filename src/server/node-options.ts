/** The options of a real member's node: what its flags and its identity say, and a seed. */
import { randomBytes } from 'node:crypto';
import { coldSteps } from '../base/steps.ts';
import type { BootedRest } from '../disk/boot.ts';
import type { NodeOptions } from '../node/options.ts';
import type { MemberConfig } from '../ops/config.ts';
import { countedQuota } from '../ops/memory.ts';
import type { Metrics } from '../ops/metrics.ts';

/** Lessor ticks in a Raft tick (a heartbeat interval): expiry is checked five times as often as heartbeats are sent. */
const ticksPerRaftTick = 5;

export function nodeOptionsOf(
  config: MemberConfig,
  { identity, membership }: BootedRest,
  metrics: Metrics,
): NodeOptions {
  return {
    member: identity.memberId,
    boot: identity.boot,
    isNew: identity.boot === 1 && membership.change === undefined,
    tickMs: config.heartbeatMs / ticksPerRaftTick,
    ticksPerRaftTick,
    electionTicks: Math.round(config.electionMs / config.heartbeatMs),
    learnersMax: config.learnersMax,
    seed: randomBytes(8).readBigUInt64LE(),
    quotaBytes: countedQuota(config.quotaBytes),
    coldSteps,
    observeLag: (lagMs) => metrics.leaseExpired(lagMs),
    observeMargin: (remainingMs, grantedMs) => metrics.keepAliveMargin(remainingMs, grantedMs),
  };
}

/**
 * Starts real members from an application or a test. Each runs in a child process that ends with the application.
 *
 * @module leasehold/server
 */
import { onAbort } from '../client/abort.ts';
import { systemClock } from '../client/clock.ts';
import { cancelledError, LeaseError, wrapError } from '../client/errors.ts';
import { durationMs } from '../client/values.ts';
import { ClusterFaults } from './cluster-faults.ts';
import { Cluster, Member } from './handles.ts';
import { MemberRunner } from './member-runner.ts';
import { type ClusterOptions, checkOptions, type MemberOptions, type ServerOptions } from './options.ts';
import { type MemberPlan, planCluster, planMember } from './plan.ts';
import { Watchdog } from './watchdog.ts';

export type { Cluster, Member, MemberFailedEvent, Server } from './handles.ts';
export type { ClusterOptions, MemberOptions, ServerOptions } from './options.ts';

/**
 * Starts one member, alone or as one of `peers`. Resolves when it serves clients, which needs a majority of the peers.
 * A member that is short of disk space or memory counts as started once it has a leader, although it refuses requests.
 * Rejects with a `LeaseError` that names the cause, and then leaves no process behind.
 * @example
 * await using member = await startMember({ dataDir: 'locks' });
 * await member.client().lock('report', makeReport);
 */
export async function startMember(options: MemberOptions = {}): Promise<Member> {
  checkOptions('startMember', options);
  const { members } = await start([await planMember(options)], options);
  return members[0] as Member;
}

/**
 * Starts a whole cluster on free loopback ports, for tests and development. Resolves when all members serve clients.
 * @example
 * await using cluster = await startCluster({ members: 3 });
 * const index = await cluster.killLeader(); // the other two continue
 * await cluster.restart(index);
 */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  checkOptions('startCluster', options);
  const { members: plans, links } = await planCluster(options);
  try {
    const { members, runners } = await start(plans, options, new Watchdog());
    return new Cluster(members, new ClusterFaults(runners, links, startMsMax(options)));
  } catch (error) {
    await links?.close();
    throw error;
  }
}

function startMsMax({ timeout = '90s' }: ServerOptions): number {
  return timeout === Number.POSITIVE_INFINITY ? timeout : durationMs(timeout, 'timeout');
}

async function start(
  plans: readonly MemberPlan[],
  options: ServerOptions,
  watchdog?: Watchdog,
): Promise<{ readonly members: readonly Member[]; readonly runners: readonly MemberRunner[] }> {
  const { signal } = options;
  const timeoutMs = startMsMax(options);
  if (signal?.aborted) throw cancelledError(signal);
  const runners: MemberRunner[] = [];
  try {
    for (const plan of plans) runners.push(new MemberRunner(plan, options, watchdog));
    return { members: await waitUntilReady(runners, timeoutMs, signal), runners };
  } catch (error) {
    await Promise.all(runners.map((each) => each.stop()));
    throw wrapError(error);
  }
}

async function waitUntilReady(
  runners: readonly MemberRunner[],
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<readonly Member[]> {
  const cleanups: (() => void)[] = [];
  const waitFor = (runner: MemberRunner): Promise<Member> =>
    new Promise((resolve, reject) => {
      const { plan, process } = runner;
      const peers = plan.clusterFile === undefined ? 'a majority of its peers' : 'the other members';
      const remedy = `start ${peers}, check that they reach it at ${plan.listenPeerUrls.join(' or ')}`;
      const problem = `was not ready within ${timeoutMs} ms; ${remedy}, or raise the timeout`;
      cleanups.push(
        systemClock.after(timeoutMs, () => reject(new LeaseError('timeout', process.describe(problem)))).cancel,
      );
      if (signal !== undefined) cleanups.push(onAbort(signal, () => reject(cancelledError(signal))));
      void process.ready.then((endpoints) => resolve(new Member(runner, endpoints)));
    });
  try {
    const failures = runners.map(({ process }) => process.exited.then((error) => Promise.reject(error)));
    return await Promise.race([Promise.all(runners.map(waitFor)), ...failures]);
  } finally {
    for (const cleanup of cleanups) cleanup();
  }
}

/**
 * Starts real members from an application or a test. Each runs in a child process that ends with the application.
 *
 * @module leasehold/server
 */
import { onAbort } from '../client/abort.ts';
import { systemClock } from '../client/clock.ts';
import { cancelledError, LeaseError, wrapError } from '../client/errors.ts';
import { durationMs } from '../client/values.ts';
import { Cluster, Member } from './handles.ts';
import { MemberProcess } from './member-process.ts';
import { type ClusterOptions, checkOptions, type MemberOptions, type ServerOptions } from './options.ts';
import { type MemberPlan, planCluster, planMember } from './plan.ts';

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
  const [member] = await start([await planMember(options)], options);
  return member as Member;
}

/**
 * Starts a whole cluster on free loopback ports, for tests and development. Resolves when all members serve clients.
 * @example
 * await using cluster = await startCluster({ members: 3 });
 * await cluster.members[0].close(); // the other two continue
 */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  checkOptions('startCluster', options);
  return new Cluster(await start(await planCluster(options), options));
}

async function start(plans: readonly MemberPlan[], options: ServerOptions): Promise<readonly Member[]> {
  const { timeout = '60s', signal } = options;
  const timeoutMs = timeout === Number.POSITIVE_INFINITY ? timeout : durationMs(timeout, 'timeout');
  if (signal?.aborted) throw cancelledError(signal);
  const processes: MemberProcess[] = [];
  try {
    for (const plan of plans) processes.push(new MemberProcess(plan, options));
    return await waitUntilReady(processes, timeoutMs, signal);
  } catch (error) {
    await Promise.all(processes.map((each) => each.stop()));
    throw wrapError(error);
  }
}

async function waitUntilReady(
  processes: readonly MemberProcess[],
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<readonly Member[]> {
  const cleanups: (() => void)[] = [];
  const waitFor = (process: MemberProcess): Promise<Member> =>
    new Promise((resolve, reject) => {
      const peers = process.plan.clusterFile === undefined ? 'a majority of its peers' : 'the other members';
      const remedy = `start ${peers}, check that they reach it at ${process.plan.listenPeerUrls.join(' or ')}`;
      const problem = `was not ready within ${timeoutMs} ms; ${remedy}, or raise the timeout`;
      cleanups.push(
        systemClock.after(timeoutMs, () => reject(new LeaseError('timeout', process.describe(problem)))).cancel,
      );
      if (signal !== undefined) cleanups.push(onAbort(signal, () => reject(cancelledError(signal))));
      void process.ready.then((endpoints) => resolve(new Member(process, endpoints)));
    });
  try {
    const result = await Promise.race([Promise.all(processes.map(waitFor)), ...processes.map(({ failed }) => failed)]);
    if (result instanceof LeaseError) throw result;
    return result;
  } finally {
    for (const cleanup of cleanups) cleanup();
  }
}

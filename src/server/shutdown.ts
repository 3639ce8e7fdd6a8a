/**
 * Shuts a member down gracefully. It first waits for any repair of the data directory. It then transfers leadership,
 * finishes the pending requests, and closes the peer connections and the storage, all within five seconds.
 * Invariants: S10 (safe disk repair from memory).
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Node } from '../core/node/node.ts';
import { NO_MEMBER } from '../core/raft/entry.ts';
import { hasQuorum } from '../core/raft/quorum.ts';
import { batchStreamMs } from '../proto/batch-limits.ts';
import type { BootResources } from '../storage/boot.ts';
import type { ClientListener } from '../transport/grpc/listener/client-listener.ts';
import type { Peers } from '../transport/peer/peers.ts';
import type { LockMarkers } from './bootstrap/lock-markers.ts';
import type { LocalMember } from './local-member.ts';
import type { Logger } from './log/logger.ts';
import type { DiskIntegrity } from './maintenance/disk-integrity.ts';
import { ShutdownDeadline } from './shutdown-deadline.ts';
import type { TurnLoop } from './turn-loop.ts';

const catchUpTimeoutMs = 500;
const transferTimeoutMs = 2_000;
/** Pending writes fail this long after the start of the shutdown, so that the disk has the rest of the deadline. */
const writesMsMax = 3_500;
/** How long open streams and lock waiters may continue. With one more `drainStepMs`, it outlasts every batch stream. */
const streamsMs = batchStreamMs;
/** The interval at which the requests are checked, and the time for the last responses to be sent. */
const drainStepMs = 100;

export interface ShutdownDeps {
  readonly node: Node;
  readonly member: LocalMember;
  readonly loop: TurnLoop;
  readonly integrity: DiskIntegrity;
  readonly booted: Pick<BootResources, 'repair' | 'storage'>;
  readonly peers: Peers;
  readonly listeners: readonly ClientListener[];
  readonly lockMarkers: LockMarkers;
  readonly log: Logger;
}

/** With `enrollsAgain`, the process does not exit afterwards. */
export async function shutDown(deps: ShutdownDeps, enrollsAgain: boolean): Promise<void> {
  const { member, integrity, booted, log } = deps;
  log.info('stopping');
  await integrity.waitUntilSafeToStop(member);
  const deadline = new ShutdownDeadline(log);
  const writesEndMs = performance.now() + writesMsMax;
  await deadline.waitFor('the newest entries', applyReleases(deps));
  await deadline.waitFor('the leadership transfer', transferLeadership(deps));
  await deadline.waitFor('client requests', drainRequests(deps, writesEndMs));
  // The last requests and writes may have found damage.
  if (booted.repair.damage !== undefined) await deadline.withoutDeadline(integrity.waitUntilSafeToStop(member));
  const integrityStopped = integrity.stop();
  deps.loop.stop();
  await deadline.waitFor('peer connections to close', deps.peers.close());
  const storageClosed = integrityStopped.then(() => booted.storage.close());
  await deadline.waitFor('the disk of --data-dir', storageClosed);
  if (enrollsAgain) deadline.cancel();
  log.info('stopped');
}

/**
 * A script releases its lock and stops all members at once. A follower that has not applied the release would leave a
 * marker, and the locks of the next cluster would wait for a TTL. So it catches up first, if it can.
 */
async function applyReleases({ node, member, lockMarkers }: ShutdownDeps): Promise<void> {
  if (!lockMarkers.knowsOfLock || node.raft.role === 'leader') return;
  const context = { timeoutMs: catchUpTimeoutMs, signal: AbortSignal.timeout(catchUpTimeoutMs) };
  await member.barrier(context).catch(() => undefined);
}

async function transferLeadership({ node: { raft }, member, log }: ShutdownDeps): Promise<void> {
  if (raft.role !== 'leader' || raft.configuration.voters.length === 1) return;
  const context = { timeoutMs: transferTimeoutMs, signal: AbortSignal.timeout(transferTimeoutMs) };
  const transferred = await member.moveLeader(NO_MEMBER, context);
  log.info(transferred ? 'transferred leadership' : 'leadership transfer failed');
}

/**
 * Asks the clients to move to other members, and returns when their connections are closed.
 *
 * Stopping the node fails the pending writes, and their clients cannot know whether they were applied. So the node runs
 * while a request may still succeed. It stops before the connections are closed, because a lock waiter whose connection
 * closes would otherwise leave its queue.
 */
async function drainRequests(deps: ShutdownDeps, writesEndMs: number): Promise<void> {
  const { node, member, listeners } = deps;
  const streamsEndMs = performance.now() + streamsMs;
  const grace = Promise.withResolvers<void>();
  const drained = Promise.all(listeners.map((listener) => listener.close(grace.promise))).then(() => true);
  const isDrainedWithin = (ms: number): Promise<boolean> => Promise.race([drained, sleep(ms, false, { ref: false })]);
  const hasRequests = (): boolean => performance.now() < (node.status().waiting > 0 ? writesEndMs : streamsEndMs);
  member.isStopping = true;
  while (!(await isDrainedWithin(drainStepMs))) if (!canCommit(deps) || !hasRequests()) break;
  node.enqueue({ type: 'stop' });
  await isDrainedWithin(Math.max(streamsEndMs - performance.now(), 0) + drainStepMs);
  grace.resolve();
  await drained;
}

function canCommit({ node: { raft }, member, peers }: ShutdownDeps): boolean {
  if (member.isRemoved || member.isCutOff) return false;
  return hasQuorum(raft.configuration, (id) => id === raft.id || peers.isConnected(id));
}

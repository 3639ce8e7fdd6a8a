/** Injects one fault into the members or into the copy that holds a lock, and undoes it. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Prng } from '../../../src/base/prng.ts';
import type { ProcessCluster } from '../../launcher/cluster.ts';
import { formatDuration } from '../chart.ts';
import { whileIsolated, whileKilled, whilePaused, whileSlow } from '../member-faults.ts';
import { nowMs } from '../now.ts';
import { waitForLeader } from '../roles.ts';
import type { Copy } from './copy.ts';
import type { Request } from './locks.ts';
import { describeLock, type Observer } from './observer.ts';
import { type Fault, type HolderFault, holderFaults } from './options.ts';

export interface FaultContext {
  readonly cluster: ProcessCluster;
  readonly copies: readonly Copy[];
  readonly observer: Observer;
  /** For this fault alone. Its choices must not depend on timing, so that a seed repeats them. */
  readonly prng: Prng;
  /** Ends the fault early. */
  readonly stop: AbortSignal;
  /** Called when the fault begins. */
  begin(text: string, copy?: Copy): void;
  warn(text: string): void;
}

interface Target {
  readonly copy: Copy;
  /** Undefined if no copy was found to hold a lock. */
  readonly request: Request | undefined;
  readonly ttlMs: number;
}

/** Assumed if no lock is held. */
const defaultTtlMs = 5_000;
/** No fault lasts much longer than this, whatever the TTL. */
const ttlMsMax = 90_000;
/** How long to look for a holder. */
const aimMsMax = 10_000;
const pollMs = 5;

/** Resolves with the time after which the leases that the fault has doomed will have expired. */
export function injectFault(fault: Fault, context: FaultContext): Promise<number> {
  const holderFault = holderFaults.find((each) => each === fault);
  return holderFault === undefined ? injectIntoMembers(fault, context) : injectIntoHolder(holderFault, context);
}

/** Resolves after `ms`, or as soon as `stop` aborts. */
export function wait(ms: number, stop: AbortSignal): Promise<void> {
  return sleep(ms, undefined, { signal: stop }).catch(() => {});
}

/** Polls until the condition holds, the time has passed, or `stop` aborts. Resolves to whether it holds. */
export async function waitUntil(
  condition: () => boolean | Promise<boolean>,
  ms: number,
  stop: AbortSignal,
): Promise<boolean> {
  for (const endMs = nowMs() + ms; !(await condition()); await wait(50, stop)) {
    if (stop.aborted || nowMs() > endMs) return false;
  }
  return true;
}

async function injectIntoMembers(
  fault: Fault,
  { cluster, observer, prng, stop, begin }: FaultContext,
): Promise<number> {
  const leader = await waitForLeader(cluster.members);
  const follower = prng.pick(cluster.members.filter((member) => member !== leader));
  const member = prng.chance(0.6) ? leader : follower;
  const who = `${member.name}, ${member === leader ? 'the leader' : 'a follower'},`;
  const ms = prng.between(3_000, 6_000);
  const during = (): Promise<void> => wait(ms, stop);
  const [holder] = observer.locks.holders;
  const ttlMs = Math.min(ttlMsMax, (holder && (await observer.ttlMs(holder))) ?? defaultTtlMs);
  if (fault === 'kill-member') {
    begin(`${who} is killed for ${formatDuration(ms)}`);
    await whileKilled([member], during);
  } else if (fault === 'pause-member') {
    begin(`${who} is paused for ${formatDuration(ms)}`);
    await whilePaused(member, during);
  } else if (fault === 'isolate-member') {
    begin(`${who} is cut off from the other members for ${formatDuration(ms)}`);
    await whileIsolated(cluster, member, prng.chance(0.5), during);
  } else if (fault === 'slow-members') {
    begin(`messages between the members are delayed for ${formatDuration(ms)}`);
    await whileSlow(cluster, () => prng.between(100, 500), during);
  } else {
    const killed = cluster.members.filter((each) => each !== member);
    const outageMs = ttlMs + ms / 2;
    begin(
      `${killed.map(({ name }) => name).join(' and ')} are killed for ${formatDuration(outageMs)}, so there is no quorum`,
    );
    await whileKilled(killed, async () => {
      await wait(outageMs, stop);
      observer.locks.markOutage();
    });
    // The new leader restarts the TTLs of the leases that their holders have given up.
    return ttlMs;
  }
  return 0;
}

async function injectIntoHolder(fault: HolderFault, context: FaultContext): Promise<number> {
  const { prng, stop, begin, warn } = context;
  const [extraMs, delayFactor] = [prng.between(1_000, 2_500), prng.between(50, 130) / 100];
  const { copy, request, ttlMs } = await aim(context, fault === 'pause-holder' || fault === 'kill-holder');
  const who = `${copy.name}, which holds ${request === undefined ? 'no known lock' : describeLock(request)},`;
  const pastTtl = `past ${request === undefined ? 'an assumed' : 'its'} TTL of ${formatDuration(ttlMs)}`;
  const waitForExpiry = async (): Promise<void> => {
    // Without a known lock, the fault lasts for the assumed TTL.
    const hasEnded = await waitUntil(() => request?.isEnded === true, Math.min(ttlMs, ttlMsMax) + 2_000, stop);
    if (hasEnded || request === undefined || stop.aborted) return;
    warn(
      ttlMs > ttlMsMax
        ? `a TTL of ${formatDuration(ttlMs)} outlasted a fault; use a shorter one for this test`
        : `a holder kept its lock through ${fault}; it must run outside containers, and use only the given endpoints`,
    );
  };
  const waitPastTtl = async (): Promise<void> => {
    await waitForExpiry();
    // The next holder works meanwhile.
    await wait(extraMs, stop);
  };
  if (fault === 'pause-holder') {
    begin(`${who} is paused ${pastTtl}`, copy);
    await waitPastTtl();
    copy.signal('SIGCONT');
  } else if (fault === 'kill-holder') {
    begin(`${who} is killed and started again`, copy);
    await copy.stop(0);
    await wait(extraMs, stop);
    if (!stop.aborted) copy.start();
    if (request !== undefined) await waitForExpiry();
  } else if (fault === 'isolate-holder') {
    begin(`${who} is cut off from the cluster ${pastTtl}`, copy);
    for (const proxy of copy.proxies) proxy.stall();
    await waitPastTtl();
  } else {
    const delayMs = Math.round(delayFactor * Math.min(ttlMs, ttlMsMax));
    begin(`${who} has its requests delayed by ${formatDuration(delayMs)}`, copy);
    for (const proxy of copy.proxies) proxy.delay('up', delayMs);
    await wait(delayMs + extraMs, stop);
    copy.heal();
    // The requests on their way are still delayed.
    await wait(delayMs, stop);
  }
  copy.heal();
  return 0;
}

/**
 * Finds a copy that holds a lock, and pauses it or stalls its links before it can release that. A paused copy stays
 * paused. Resorts to a random copy if none is caught holding a lock.
 */
async function aim({ copies, observer, prng, stop }: FaultContext, pauses: boolean): Promise<Target> {
  const fallback = prng.pick(copies);
  const random = prng.fork('aim');
  const canPause = pauses && process.platform !== 'win32';
  const endMs = nowMs() + (observer.locks.acquisitions === 0 ? 0 : aimMsMax);
  for (; nowMs() < endMs && !stop.aborted; await sleep(pollMs)) {
    const { holders } = observer.locks;
    const contended = holders.filter(({ lock }) => lock.hadContenders);
    if (holders.length === 0) continue;
    const request = random.pick(contended.length > 0 ? contended : holders);
    const copy = await observer.ownerOf(request);
    if (copy === undefined) await sleep(100);
    if (copy === undefined || request.isEnded) continue;
    if (canPause) copy.signal('SIGSTOP');
    else for (const proxy of copy.proxies) proxy.stall();
    // A release that it has already sent arrives meanwhile.
    await sleep(30);
    const ttlMs = (await observer.stillHolds(request)) ? await observer.ttlMs(request) : undefined;
    if (ttlMs === undefined && canPause) copy.signal('SIGCONT');
    // The caller sets its own fault on the links before any held data can pass.
    copy.heal();
    if (ttlMs !== undefined) return { copy, request, ttlMs };
  }
  if (canPause) fallback.signal('SIGSTOP');
  return { copy: fallback, request: undefined, ttlMs: defaultTtlMs };
}

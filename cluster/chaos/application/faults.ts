/** Injects one fault into the members or into the copy that holds a lock, undoes it, and records what it has hit. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ProcessCluster } from '../../launcher/cluster.ts';
import { formatDuration } from '../chart.ts';
import { whileIsolated, whileKilled, whilePaused, whileSlow } from '../member-faults.ts';
import { nowMs } from '../now.ts';
import { waitForLeader } from '../roles.ts';
import { type AimContext, aim, type Target } from './aim.ts';
import type { Copy } from './copy.ts';
import { describeKind, type Kind } from './kinds.ts';
import type { Request } from './locks.ts';
import { describeLock } from './losses.ts';
import { isHolderFault } from './options.ts';
import type { Plan, Turn } from './plan.ts';

export interface FaultContext extends AimContext {
  readonly cluster: ProcessCluster;
  readonly plan: Plan;
  /** The time until `--minutes` has passed. */
  readonly remainingMs: number;
  /** Called when the fault begins. A required turn that finds no holder does not call it. */
  begin(text: string, copy?: Copy): void;
  note(text: string): void;
  warn(text: string): void;
}

/** Assumed if no lock is held. */
const defaultTtlMs = 5_000;
/** No fault lasts much longer than this, whatever the TTL. */
const ttlMsMax = 90_000;
/** How long to look for a holder. A required turn looks for longer, so that it finds a job that runs each minute. */
const aimMsMax = 10_000;
const requiredAimMsMax = 65_000;

/** Resolves with the time after which the leases that the fault has doomed will have expired. */
export async function injectFault(turn: Turn, context: FaultContext): Promise<number> {
  if (!isHolderFault(turn.fault)) return await injectIntoMembers(turn, context);
  const { plan, observer } = context;
  const target = await findTarget(turn, context);
  if (target === undefined) return 0;
  const isHit = await injectIntoHolder(turn, target, context);
  const kind = target.request && observer.kinds.of(target.request.subject);
  if (kind !== undefined) plan.addAttempt(turn, kind);
  if (kind !== undefined && isHit) plan.addHit(turn, kind);
  return 0;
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

async function injectIntoMembers(turn: Turn, context: FaultContext): Promise<number> {
  const { fault, prng } = turn;
  const { cluster, observer, begin } = context;
  const leader = await waitForLeader(cluster.members);
  const follower = prng.pick(cluster.members.filter((member) => member !== leader));
  const member = prng.chance(0.6) ? leader : follower;
  const who = `${member.name}, ${member === leader ? 'the leader' : 'a follower'},`;
  const ms = prng.between(3_000, 6_000);
  const during = (): Promise<void> => countHitsFor(ms, turn, context);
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
      await countHitsFor(outageMs, turn, context);
      observer.locks.markOutage();
    });
    // The new leader restarts the TTLs of the leases that their holders have given up.
    return ttlMs;
  }
  return 0;
}

/** Waits during a fault of members. If no fault of holders is selected, it hits the kinds that are held meanwhile. */
async function countHitsFor(ms: number, turn: Turn, { plan, observer, stop }: FaultContext): Promise<void> {
  const { locks, kinds } = observer;
  const held = new Set<Kind | undefined>();
  for (const endMs = nowMs() + ms; nowMs() < endMs && !stop.aborted;) {
    await wait(plan.requiredFault === undefined ? 5 : ms, stop);
    if (plan.requiredFault === undefined) for (const { subject } of locks.holders) held.add(kinds.of(subject));
  }
  for (const kind of held) if (kind !== undefined) plan.addHit(turn, kind);
}

/** Suspends a copy. Unless the turn is required, it resorts to a holder of any kind, and then to a random copy. */
async function findTarget(turn: Turn, context: FaultContext): Promise<Target | undefined> {
  const { plan, observer, copies, remainingMs, stop, note } = context;
  const fallback = turn.prng.pick(copies);
  const targets = (): readonly Kind[] => plan.targets(turn);
  const aimMs = observer.locks.acquisitions === 0 && !turn.isRequired ? 0 : aimMsMax;
  let target = await aim(context, targets, aimMs);
  const longerMs = Math.min(requiredAimMsMax, remainingMs) - aimMs;
  if (target === undefined && turn.isRequired && longerMs > 0 && !stop.aborted) {
    note(`waiting for a holder of ${targets().slice(0, 3).map(describeKind).join(' or ')}`);
    target = await aim(context, targets, longerMs);
  }
  if (target !== undefined || stop.aborted) return target;
  for (const kind of targets()) plan.addAttempt(turn, kind);
  if (turn.isRequired) return undefined;
  target = await aim(context, () => observer.kinds.all, aimMs / 2);
  if (target !== undefined || stop.aborted) return target;
  fallback.suspend();
  return { copy: fallback, request: undefined, ttlMs: defaultTtlMs };
}

/**
 * Resolves to whether the fault has hit the lock. That is decided by its effect, because an overloaded machine can
 * deliver a release late that was sent before the fault.
 */
async function injectIntoHolder({ fault, prng }: Turn, target: Target, context: FaultContext): Promise<boolean> {
  const { observer, stop, begin } = context;
  const { copy, request, ttlMs } = target;
  const [extraMs, delayFactor] = [prng.between(1_000, 2_500), prng.between(50, 130) / 100];
  const lock = request && describeLock({ ...request.subject, token: String(request.token) });
  const who = `${copy.name}, which holds ${lock ?? 'no known lock'},`;
  const pastTtl = `past ${request === undefined ? 'an assumed' : 'its'} TTL of ${formatDuration(ttlMs)}`;
  if (fault === 'kill-holder') {
    begin(`${who} is killed and started again`, copy);
    await copy.stop(0);
    copy.heal();
    await wait(extraMs, stop);
    if (!stop.aborted) copy.start();
    return request !== undefined && (await waitForExpiry(fault, request, ttlMs, context));
  }
  if (fault === 'delay-holder') {
    const delayMs = Math.round(delayFactor * Math.min(ttlMs, ttlMsMax));
    begin(`${who} has its requests delayed by ${formatDuration(delayMs)}`, copy);
    copy.resume();
    for (const proxy of copy.proxies) proxy.delay('up', delayMs);
    await wait(delayMs / 2, stop);
    // No request that it has sent since the fault began has arrived yet.
    const isHit = request !== undefined && (request.isExpired || (await observer.stillHolds(request)));
    await wait(delayMs / 2 + extraMs, stop);
    copy.heal();
    // The requests on their way are still delayed.
    await wait(delayMs, stop);
    return isHit;
  }
  begin(`${who} is ${fault === 'pause-holder' ? 'paused' : 'cut off from the cluster'} ${pastTtl}`, copy);
  if (fault === 'isolate-holder') {
    copy.resume();
    copy.isolate();
  }
  const isHit = await waitForExpiry(fault, request, ttlMs, context);
  // The next holder works meanwhile.
  await wait(extraMs, stop);
  copy.heal();
  copy.resume();
  return isHit;
}

/** Resolves to whether the lock has expired. Without a known lock, it waits for the assumed TTL. */
async function waitForExpiry(
  fault: Turn['fault'],
  request: Request | undefined,
  ttlMs: number,
  { stop, note, warn }: FaultContext,
): Promise<boolean> {
  const hasEnded = await waitUntil(() => request?.isEnded === true, Math.min(ttlMs, ttlMsMax) + 2_000, stop);
  if (request === undefined || request.isExpired || stop.aborted) return request?.isExpired === true;
  if (hasEnded) note(`${fault} came too late: the lock was released`);
  else if (ttlMs > ttlMsMax) {
    warn(`a TTL of ${formatDuration(ttlMs)} outlasted a fault; use a shorter one for this test`);
  } else {
    warn(`a holder kept its lock through ${fault}; it must run outside containers, and use only the given endpoints`);
  }
  return false;
}

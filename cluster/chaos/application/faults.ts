/** Injects one fault into the members or into the copy that holds a lock, undoes it, and records what it has hit. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ProcessCluster } from '../../launcher/cluster.ts';
import { formatDuration } from '../chart.ts';
import { whileIsolated, whileKilled, whilePaused, whileSlow } from '../member-faults.ts';
import { nowMs } from '../now.ts';
import { waitForLeader } from '../roles.ts';
import { type AimContext, aim, aimAtSuccessor, type Target, type Wanted } from './aim.ts';
import { describeKind, type Kind, type PausePoint } from './kinds.ts';
import type { Request } from './locks.ts';
import { describeLock } from './losses.ts';
import { isHolderFault } from './options.ts';
import type { Plan, Turn } from './plan.ts';

export interface FaultContext extends AimContext {
  readonly cluster: ProcessCluster;
  readonly plan: Plan;
  /** Called when the fault begins. A required turn that finds no holder does not call it. */
  begin(text: string, target?: Target): void;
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
/** How long a turn that is not required looks for a holder at a point. */
const pointAimMsMax = 2_000;
/** A point that this many holds have not reached is in a branch that is seldom taken. */
const holdsWithoutPointMax = 10;
/** How long a pause at a point waits for the next holder of a lock, beyond its time to reach that point. */
const successorMsMax = 5_000;

/** Resolves with the time after which the leases that the fault has doomed will have expired. */
export async function injectFault(turn: Turn, context: FaultContext): Promise<number> {
  if (!isHolderFault(turn.fault)) return await injectIntoMembers(turn, context);
  const { plan, observer } = context;
  const target = await (turn.isRequired ? findRequiredTarget : findTarget)(turn, context);
  if (target === undefined) return 0;
  const isHit = await injectIntoHolder(turn, target, context);
  const kind = target.request && observer.kinds.of(target.request.subject);
  if (kind !== undefined) plan.addAttempt(turn, kind);
  if (kind !== undefined && isHit) plan.addHit(turn, kind, target);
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

/** Suspends a holder that the required fault has yet to hit. It waits long only for what may still come. */
async function findRequiredTarget(turn: Turn, context: FaultContext): Promise<Target | undefined> {
  const { plan, observer, stop, note } = context;
  const [before, earlierHolders] = [plan.targets(turn), observer.locks.holders];
  const earlierCounts = new Map([...before.keys()].map((kind) => [kind, kind.acquisitions]));
  let target = await aim(context, () => plan.targets(turn), aimMsMax);
  if (target !== undefined || stop.aborted) return target;
  const heldThroughout = earlierHolders
    .filter(({ isEnded }) => !isEnded)
    .map((each) => observer.kinds.of(each.subject));
  const giveUp = (kind: Kind, points: readonly PausePoint[], wait: 'briefly' | 'long'): void => {
    plan.addAbsence(turn, kind, points, wait);
    for (const { place } of points) note(`no holder of ${describeKind(kind)} has come to ${place} again`);
  };
  const awaited = new Map(before);
  for (const [kind, points] of before) {
    const holds = kind.acquisitions - (earlierCounts.get(kind) ?? 0);
    const isBusy = holds >= holdsWithoutPointMax || heldThroughout.includes(kind);
    const unlikely = points.filter(({ isRepeated }) => isBusy && !isRepeated);
    if (unlikely.length === 0) continue;
    giveUp(kind, unlikely, 'briefly');
    awaited.delete(kind);
  }
  // What has become required meanwhile, such as a hit at any time of those kinds, comes before a long wait.
  if (awaited.size < before.size) return undefined;
  note(`waiting for a holder of ${[...awaited.keys()].slice(0, 3).map(describeKind).join(' or ')}`);
  target = await aim(context, () => plan.targets(turn), requiredAimMsMax - aimMsMax);
  if (target === undefined && !stop.aborted) for (const [kind, points] of awaited) giveUp(kind, points, 'long');
  return target;
}

/** Suspends a copy. It resorts from a point to any time of a hold, to a holder of any kind, and to a random copy. */
async function findTarget(turn: Turn, context: FaultContext): Promise<Target | undefined> {
  const { plan, observer, copies, stop } = context;
  const fallback = turn.prng.pick(copies);
  const aimMs = observer.locks.acquisitions === 0 ? 0 : aimMsMax;
  const withPoints = [...plan.targets(turn).keys()].filter(({ points }) => points.length > 0);
  const atPoints: Wanted = new Map(withPoints.map((kind) => [kind, choosePoint(kind)]));
  let target = await aim(context, () => atPoints, atPoints.size > 0 ? pointAimMsMax : 0);
  target ??= await aim(context, () => plan.targets(turn), aimMs);
  if (target !== undefined || stop.aborted) return target;
  for (const kind of plan.targets(turn).keys()) plan.addAbsence(turn, kind, [], 'briefly');
  target = await aim(context, () => new Map(observer.kinds.all.map((kind) => [kind, []])), aimMs / 2);
  if (target !== undefined || stop.aborted) return target;
  fallback.suspend();
  return { copy: fallback, request: undefined, ttlMs: defaultTtlMs };
}

/** One at random, preferably one that is not hit. */
function choosePoint({ points }: Kind): readonly PausePoint[] {
  const fresh = points.filter(({ isHit, missed }) => !isHit && missed === undefined);
  const choices = fresh.length > 0 ? fresh : points;
  return [choices[randomInt(choices.length)] as PausePoint];
}

/**
 * Resolves to whether the fault has hit the lock. That is decided by its effect, because an overloaded machine can
 * deliver a release late that was sent before the fault.
 */
async function injectIntoHolder({ fault, prng }: Turn, target: Target, context: FaultContext): Promise<boolean> {
  const { observer, stop, begin } = context;
  const { copy, request, ttlMs, point } = target;
  const [extraMs, delayFactor] = [prng.between(1_000, 2_500), prng.between(50, 130) / 100];
  const lock = request && describeLock({ ...request.subject, token: String(request.token) });
  const who = `${copy.name}, which holds ${lock ?? 'no known lock'}${point ? ` at ${point.place}` : ''},`;
  const pastTtl = `past ${request === undefined ? 'an assumed' : 'its'} TTL of ${formatDuration(ttlMs)}`;
  if (fault === 'kill-holder') {
    begin(`${who} is killed and started again`, target);
    await copy.stop(0);
    copy.heal();
    await wait(extraMs, stop);
    if (!stop.aborted) copy.start();
    return request !== undefined && (await waitForExpiry(fault, request, ttlMs, context));
  }
  if (fault === 'delay-holder') {
    const delayMs = Math.round(delayFactor * Math.min(ttlMs, ttlMsMax));
    begin(`${who} has its requests delayed by ${formatDuration(delayMs)}`, target);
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
  begin(`${who} is ${fault === 'pause-holder' ? 'paused' : 'cut off from the cluster'} ${pastTtl}`, target);
  if (fault === 'pause-holder' && request !== undefined && point?.needsOverlap === true) {
    return await overlapWithSuccessor({ ...target, request, point }, extraMs, context);
  }
  if (fault === 'isolate-holder') {
    copy.resume();
    copy.isolate();
  }
  const isHit = await waitForExpiry(fault, request, ttlMs, context);
  // The next holder works meanwhile.
  if (isHit && request && point && fault === 'pause-holder') await waitForSuccessor(request, point, context);
  await wait(extraMs, stop);
  copy.heal();
  copy.resume();
  return isHit;
}

/**
 * Resumes the paused holder while the next one is paused at the same point, so that both have read before either
 * writes. That reveals a token that is stored only with the write.
 */
async function overlapWithSuccessor(
  { copy, request, point, ttlMs }: Target & { readonly request: Request; readonly point: PausePoint },
  overlapMs: number,
  context: FaultContext,
): Promise<boolean> {
  const ms = Math.min(ttlMs + point.afterMs, ttlMsMax) + successorMsMax;
  const [isHit, successor] = await Promise.all([
    waitForExpiry('pause-holder', request, ttlMs, context),
    aimAtSuccessor(context, request, point, ms),
  ]);
  if (successor !== undefined) {
    context.note(`${copy.name} resumes while ${successor.copy.name} is paused at that point`);
  }
  copy.resume();
  await wait(overlapMs / 2, context.stop);
  successor?.copy.resume();
  return isHit;
}

/** A late write does harm only after another holder's. That of a job comes with its next run. */
async function waitForSuccessor(
  { lock, subject }: Request,
  { afterMs }: PausePoint,
  { copies, stop }: FaultContext,
): Promise<void> {
  const isJob = subject.type === 'job';
  if (copies.length === 1 || !(isJob || lock.hadContenders)) return;
  const ms = Math.min(afterMs, ttlMsMax) + (isJob ? requiredAimMsMax : successorMsMax);
  await waitUntil(() => lock.lastEnd === 'released', ms, stop);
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

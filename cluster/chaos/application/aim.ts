/** Finds a copy that holds a lock of a wanted kind, and stops it before it can release the lock. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { nowMs } from '../now.ts';
import type { Copy } from './copy.ts';
import type { Kind, PausePoint } from './kinds.ts';
import type { Request } from './locks.ts';
import type { Observer } from './observer.ts';
import { holdEnd, type ProbedHold, type ProbeFiles } from './probe-files.ts';

export interface AimContext {
  readonly copies: readonly Copy[];
  readonly observer: Observer;
  readonly probe: ProbeFiles;
  readonly stop: AbortSignal;
}

/** The wanted kinds, each with its wanted points. If it has none, any time of a hold will do. */
export type Wanted = ReadonlyMap<Kind, readonly PausePoint[]>;

export interface Target {
  readonly copy: Copy;
  /** Undefined if the copy was chosen at random. */
  readonly request: Request | undefined;
  readonly ttlMs: number;
  /** Whether a probe reports the hold. */
  readonly isProbed?: boolean;
  readonly point?: PausePoint | undefined;
}

const pollMs = 5;
/** A release that the copy has already sent arrives within this time, unless the machine is overloaded. */
const settleMs = 30;
/** A shorter hold with a probe is stopped only at a point or at its end, by which it has shown all its points. */
const longHoldMs = 3_000;

/** The copy of the result is suspended. Undefined if no holder was found within `ms`. */
export async function aim(context: AimContext, getWanted: () => Wanted, ms: number): Promise<Target | undefined> {
  const { observer, probe, stop } = context;
  let written = '';
  try {
    for (const endMs = nowMs() + ms; nowMs() < endMs && !stop.aborted; await sleep(pollMs)) {
      const wanted = getWanted();
      const ids = [...wanted.values()].flatMap((points) => (points.length > 0 ? points.map(({ id }) => id) : holdEnd));
      if (written !== ids.join()) probe.write('flags', 'wanted', ids);
      written = ids.join();
      const pointsOf = ({ subject }: Request) => wanted.get(observer.kinds.of(subject) as Kind);
      const { holders } = observer.locks;
      for (const token of probe.list('waiting')) {
        const request = holders.find((each) => String(each.token) === token);
        const id = probe.read<string>('waiting', token);
        if (request === undefined || id === undefined) continue;
        const points = pointsOf(request);
        const point = points?.find((each) => each.id === id);
        const target = (point !== undefined || points?.length === 0) && (await suspendHolder(context, request, id));
        if (target) return { ...target, point };
        probe.remove('waiting', token);
      }
      const all = holders.filter((request) => pointsOf(request)?.length === 0);
      const contended = all.filter(({ lock }) => lock.hadContenders);
      const candidates = contended.length > 0 ? contended : all;
      const request = candidates[randomInt(candidates.length || 1)];
      const target = request && (await suspendHolder(context, request));
      if (target !== undefined) return target;
    }
    return undefined;
  } finally {
    probe.remove('flags', 'wanted');
  }
}

/** Suspends the next holder of the same lock at the point. Undefined if none has come there within `ms`. */
export async function aimAtSuccessor(
  context: AimContext,
  { subject, token }: Request,
  point: PausePoint,
  ms: number,
): Promise<Target | undefined> {
  const { observer, probe, stop } = context;
  probe.write('flags', 'wanted', [`${point.id} ${subject.lock}`]);
  try {
    for (const endMs = nowMs() + ms; nowMs() < endMs && !stop.aborted; await sleep(pollMs)) {
      const next = observer.locks.holders.find(
        (each) => each.subject.lock === subject.lock && each.token !== token && probe.has('waiting', each.token),
      );
      const target = next && (await suspendHolder(context, next, point.id));
      if (target !== undefined) return target;
    }
    return undefined;
  } finally {
    probe.remove('flags', 'wanted');
  }
}

/**
 * Undefined unless both the copy and the cluster agree that it holds the lock while it is suspended. With `waitsAt`,
 * its probe must also still wait there.
 */
async function suspendHolder(
  { copies, observer, probe }: AimContext,
  request: Request,
  waitsAt?: string,
): Promise<Target | undefined> {
  const { token, identity, lock } = request;
  const hold = probe.read<ProbedHold>('held', token);
  // Other clients write no process ID, and have no probe.
  const hasProbe = probe.has('flags', 'probed') && (identity.pid !== undefined || lock.isElection);
  if (hold === undefined ? hasProbe : waitsAt === undefined && Date.now() < hold.sinceMs + longHoldMs) return undefined;
  const copy = hold === undefined ? await observer.ownerOf(request) : copies[hold.copy - 1];
  if (copy === undefined) await sleep(100);
  if (copy === undefined || request.isEnded) return undefined;
  copy.suspend();
  await sleep(settleMs);
  const isInPlace = waitsAt === undefined || probe.read('waiting', token) === waitsAt;
  const isHeld = isInPlace && (hold === undefined || probe.has('held', token)) && (await observer.stillHolds(request));
  const ttlMs = isHeld ? await observer.ttlMs(request) : undefined;
  if (ttlMs !== undefined) return { copy, request, ttlMs, isProbed: hold !== undefined };
  copy.resume();
  return undefined;
}

/** Finds a copy that holds a lock of a wanted kind, and stops it before it can release the lock. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { nowMs } from '../now.ts';
import type { Copy } from './copy.ts';
import type { Kind } from './kinds.ts';
import type { Request } from './locks.ts';
import type { Observer } from './observer.ts';
import type { ProbedHold, ProbeFiles } from './probe-files.ts';

export interface AimContext {
  readonly copies: readonly Copy[];
  readonly observer: Observer;
  readonly probe: ProbeFiles;
  readonly stop: AbortSignal;
}

export interface Target {
  readonly copy: Copy;
  /** Undefined if the copy was chosen at random. */
  readonly request: Request | undefined;
  readonly ttlMs: number;
}

const pollMs = 5;
/** A release that the copy has already sent arrives within this time, unless the machine is overloaded. */
const settleMs = 30;

/** The copy of the result is suspended. Undefined if no holder was found within `ms`. */
export async function aim(context: AimContext, wanted: () => readonly Kind[], ms: number): Promise<Target | undefined> {
  const { observer, probe, stop } = context;
  probe.write('flags', 'aiming');
  try {
    for (const endMs = nowMs() + ms; nowMs() < endMs && !stop.aborted; await sleep(pollMs)) {
      const kinds = new Set<Kind | undefined>(wanted());
      const isWanted = ({ subject }: Request): boolean => kinds.has(observer.kinds.of(subject));
      const { holders } = observer.locks;
      const waiting = probe.tokens('waiting').flatMap((token) => holders.filter((each) => each.token === token));
      for (const request of waiting) if (!isWanted(request)) probe.remove('waiting', request.token);
      const candidates = [waiting, holders.filter(({ lock }) => lock.hadContenders), holders]
        .map((requests) => requests.filter(isWanted))
        .find((requests) => requests.length > 0);
      const request = candidates?.[randomInt(candidates.length)];
      const target = request && (await suspendHolder(context, request, waiting.includes(request)));
      if (target !== undefined) return target;
    }
    return undefined;
  } finally {
    probe.remove('flags', 'aiming');
  }
}

/** Undefined unless both the copy and the cluster agree that it holds the lock while it is suspended. */
async function suspendHolder(
  { copies, observer, probe }: AimContext,
  request: Request,
  isWaiting: boolean,
): Promise<Target | undefined> {
  const { token, identity, lock } = request;
  const hold = probe.read<ProbedHold>('held', token);
  // Other clients write no process ID, and have no probe.
  const isProbed = probe.has('flags', 'probed') && (identity.pid !== undefined || lock.isElection);
  if (hold === undefined ? isProbed : !isWaiting && Date.now() < hold.readyMs) return undefined;
  const copy = hold === undefined ? await observer.ownerOf(request) : copies[hold.copy - 1];
  if (copy === undefined) await sleep(100);
  if (copy === undefined || request.isEnded) return undefined;
  copy.suspend();
  await sleep(settleMs);
  const isHeld = (hold === undefined || probe.has('held', token)) && (await observer.stillHolds(request));
  const ttlMs = isHeld ? await observer.ttlMs(request) : undefined;
  if (ttlMs !== undefined) return { copy, request, ttlMs };
  probe.remove('waiting', token);
  copy.resume();
  return undefined;
}

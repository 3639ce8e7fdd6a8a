/** The faults that are injected into the leader while leases expire. */
import { setTimeout as pause } from 'node:timers/promises';
import type { ClusterObserver, ObservedMember } from './observer.ts';

export const faults = ['healthy', 'moved', 'killed', 'stopped'] as const;
export type Fault = (typeof faults)[number];

const repetitions = 3;
const stopMs = 900;
const resumeMs = 300;
const moveTriesMax = 50;

const titles: Readonly<Record<Fault, string>> = {
  healthy: 'none',
  moved: 'leader moved three times',
  killed: 'leader killed three times',
  stopped: 'leader stopped 0.9 s of every 1.2 s',
};

/** Title for tables. */
export function faultTitle({ fault, isPastHalfTtl }: Pick<LeaseGroup, 'fault' | 'isPastHalfTtl'>): string {
  return isPastHalfTtl ? `${titles[fault]}, past half the TTL` : titles[fault];
}

export interface FaultContext {
  readonly observer: ClusterObserver;
  /** Time between two faults. */
  readonly everyMs: number;
  /** True once all leases are gone or the wait has ended. */
  readonly isDone: () => boolean;
}

/** Resolves after the last fault. */
export async function injectFault(fault: Fault, context: FaultContext): Promise<void> {
  const { observer, everyMs, isDone } = context;
  if (fault === 'healthy') return;
  if (fault === 'stopped') {
    while (!isDone()) {
      const { member } = observer.leader;
      member.signal('SIGSTOP');
      await pause(stopMs);
      member.signal('SIGCONT');
      await pause(resumeMs);
    }
    return;
  }
  for (let round = 1; round <= repetitions; round++) {
    const leader = await observer.nextLeader();
    if (fault === 'moved') await moveLeader(observer, leader);
    else {
      await leader.member.stop('SIGKILL');
      leader.member.start();
    }
    if (round < repetitions) {
      await observer.nextLeader();
      await pause(everyMs);
    }
  }
}

/** Retries until another member leads, because a member may reject the request just after an election. */
async function moveLeader(observer: ClusterObserver, leader: ObservedMember): Promise<void> {
  let lastError = '';
  for (let tries = 0; tries < moveTriesMax; tries++) {
    await leader.connection.call('moveLeader', { targetID: observer.successor }).catch((error: Error) => {
      lastError = error.message;
    });
    if ((await observer.nextLeader()) !== leader) return;
    await pause(20);
  }
  throw new Error(`the leader cannot be moved: ${lastError}`);
}

/** A group of leases, and the fault it went through. */
export interface LeaseGroup {
  readonly fault: Fault;
  readonly ttlSeconds: number;
  /** True if they were older than half their TTL at the first fault, without renewal. */
  readonly isPastHalfTtl: boolean;
  readonly leaderlessSeconds: number;
}

/** Faults for the leader while leases expire. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Target as Cluster } from '../../../test/support/etcd-cluster.ts';
import { paths, requests } from '../load/messages.ts';
import type { Witness } from './witness.ts';

export const troubles = ['healthy', 'moved', 'killed', 'stopped'] as const;
export type Trouble = (typeof troubles)[number];

const times = 3;
const stopMs = 900;
const goOnMs = 300;
const moveTriesMax = 50;

const titles: Readonly<Record<Trouble, string>> = {
  healthy: 'none',
  moved: 'leader moved three times',
  killed: 'leader killed three times',
  stopped: 'leader stopped 0.9 s of every 1.2 s',
};

/** Title for tables. */
export function titleOf({ trouble, wasDue }: Pick<Met, 'trouble' | 'wasDue'>): string {
  return wasDue ? `${titles[trouble]}, past half the TTL` : titles[trouble];
}

export interface Scene {
  readonly cluster: Cluster;
  readonly witness: Witness;
  /** Time between two faults. */
  readonly everyMs: number;
  /** True once all leases are gone or the wait has ended. */
  readonly isOver: () => boolean;
}

/** Resolves after the last fault. */
export async function hurt(trouble: Trouble, scene: Scene): Promise<void> {
  const { cluster, witness, everyMs, isOver } = scene;
  if (trouble === 'healthy') return;
  if (trouble === 'stopped') {
    while (!isOver()) {
      const leader = witness.leader;
      cluster.freeze(leader);
      await pause(stopMs);
      cluster.thaw(leader);
      await pause(goOnMs);
    }
    return;
  }
  for (let blow = 1; blow <= times; blow++) {
    const leader = await witness.nextLeader();
    if (trouble === 'moved') await move(witness, leader);
    else {
      await cluster.kill(leader);
      // Not awaited: the end of the benchmark checks whether it serves again.
      cluster.restart(leader).catch(() => undefined);
    }
    if (blow < times) {
      await witness.nextLeader();
      await pause(everyMs);
    }
  }
}

/** Requests until another member leads: a member that has just begun to lead or to follow may refuse. */
async function move(witness: Witness, leader: number): Promise<void> {
  let refused = '';
  for (let tries = 0; tries < moveTriesMax; tries++) {
    const { code, text } = await witness.ask(leader, paths.moveLeader, requests.moveLeader(witness.successor));
    if (code !== 0) refused = `${code} ${text}`;
    if ((await witness.nextLeader()) !== leader) return;
    await pause(20);
  }
  throw new Error(`the leader cannot be moved: ${refused}`);
}

/** A group of leases, and the fault it went through. */
export interface Met {
  readonly trouble: Trouble;
  readonly ttlSeconds: number;
  /** True if they were older than half their TTL at the first fault, without renewal. */
  readonly wasDue: boolean;
  readonly unledSeconds: number;
}

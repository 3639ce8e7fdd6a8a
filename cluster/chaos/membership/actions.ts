/** The leader failure and the membership changes that `npm run members` and the soak scenario repeat. */
import { rmSync } from 'node:fs';
import type { Prng } from '../../../src/base/prng.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import type { DynamicCluster, Ports } from '../../launcher/dynamic-cluster.ts';
import type { MemberProcess } from '../../launcher/member-process.ts';

/** The kinds of rounds. */
export const steps = ['leaderKilled', 'replaced', 'exchanged'] as const;
export type Step = (typeof steps)[number];

export interface ActionContext {
  readonly cluster: DynamicCluster;
  /** From `allocatePorts`. */
  readonly ports: readonly Ports[];
  readonly prng: Prng;
  /** A member that is never removed. */
  readonly permanent?: MemberProcess;
}

/** Three of five pairs of ports are in use at a time, so that clients need not learn new addresses. */
export async function allocatePorts(cluster: DynamicCluster): Promise<readonly Ports[]> {
  const [a = 0, b = 0, c = 0, d = 0] = await freePorts(4);
  return [...cluster.members, { clientPort: a, peerPort: b }, { clientPort: c, peerPort: d }];
}

/** One round of each kind; all members serve before and after it. */
export const actions: Readonly<Record<Step, (context: ActionContext) => Promise<void>>> = {
  async leaderKilled({ cluster }) {
    const leader = await cluster.leader();
    await leader.stop('SIGKILL');
    await cluster.leader();
    leader.start();
    await waitUntilServing(cluster);
  },

  async replaced({ cluster, prng, permanent }) {
    const dead = prng.pick(cluster.members.filter((member) => member !== permanent));
    await dead.stop('SIGKILL');
    rmSync(dead.dataDir, { recursive: true });
    const via = pickRunningMember(cluster, [dead]);
    await cluster.shrink(via, dead);
    await cluster.grow(via, dead);
    await waitUntilServing(cluster);
  },

  async exchanged({ cluster, ports, permanent }) {
    const before = cluster.members;
    const free = ports.filter(({ clientPort }) => before.every((member) => member.clientPort !== clientPort));
    for (const freePair of free) await cluster.grow(pickRunningMember(cluster, []), freePair);
    const leader = await cluster.leader();
    const leaving = [leader, ...before.filter((member) => member !== leader)]
      .filter((member) => member !== permanent)
      .slice(0, 2);
    for (const member of leaving) {
      await cluster.shrink(pickRunningMember(cluster, leaving), member);
      rmSync(member.dataDir, { recursive: true });
    }
    await waitUntilServing(cluster);
  },
};

function pickRunningMember(cluster: DynamicCluster, excluded: readonly MemberProcess[]): MemberProcess {
  const found = cluster.members.find((member) => member.running && !excluded.includes(member));
  if (found === undefined) throw new Error('no other member runs');
  return found;
}

export async function waitUntilServing(cluster: DynamicCluster): Promise<void> {
  for (const member of cluster.members) await member.ready(60_000);
}

/**
 * Repeatedly changes the membership of a real cluster under load. It replaces members that lost their disks, and swaps two members,
 * including the leader, for new ones. It then checks that no acknowledged write or lease was lost. As a baseline for write pauses, it first
 * measures leader failures.
 */
import { rmSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { Etcd3 } from 'etcd3';
import { Prng } from '../../../src/base/prng.ts';
import { DynamicCluster, retryChange } from '../../launcher/dynamic-cluster.ts';
import { clientTarget, freePorts, type MemberSpec } from '../../launcher/layout.ts';
import { isReady, type MemberProcess } from '../../launcher/member-process.ts';
import { checkLeasedKeys, checkPuts, checkStates } from '../checks.ts';
import { createEtcd3Client, ExpiringLeases, KeyPoller, nowMs, PutStream, RenewedLeases } from '../workload.ts';

export interface ChangesOptions {
  /** Rounds of each kind. */
  readonly rounds: number;
  /** The number of leases that are kept alive. The same number is left to expire. */
  readonly leases: number;
  readonly seed: bigint;
  readonly log: (line: string) => void;
}

/** The kinds of rounds. */
export const steps = ['leaderKilled', 'replaced', 'exchanged'] as const;
export type Step = (typeof steps)[number];

export interface ChangesReport {
  readonly seed: string;
  readonly seconds: number;
  readonly renewals: number;
  /** The number of unrenewed leases that expired. */
  readonly silentEnded: number;
  readonly putsAcknowledged: number;
  readonly putsWatched: number;
  /** The longest time without an acknowledged put in each round, in milliseconds. */
  readonly pausesMs: Readonly<Record<Step, readonly number[]>>;
  readonly violations: readonly string[];
}

type Ports = Pick<MemberSpec, 'clientPort' | 'peerPort'>;

export async function runChanges({ rounds, leases, seed, log }: ChangesOptions): Promise<ChangesReport> {
  const startedMs = nowMs();
  const prng = new Prng(seed, 'changes');
  const violations: string[] = [];
  const pausesMs: Record<Step, number[]> = { leaderKilled: [], replaced: [], exchanged: [] };
  const cluster = await DynamicCluster.start();
  const [a = 0, b = 0, c = 0, d = 0] = await freePorts(4);
  // Three of five pairs of ports are in use at a time, so that clients need not learn new addresses.
  const ports: readonly Ports[] = [...cluster.members, { clientPort: a, peerPort: b }, { clientPort: c, peerPort: d }];
  const client = createEtcd3Client(ports.map(clientTarget));
  try {
    const renewed = new RenewedLeases();
    await renewed.start(client, leases, 15);
    const expiring = new ExpiringLeases(client, leases, () => prng.between(5, 30));
    await expiring.start();
    const poller = new KeyPoller(client, 'leased/', (keys, sentMs, receivedMs) =>
      checkLeasedKeys(keys, sentMs, receivedMs, renewed, expiring, violations),
    );
    const watched = await watchPuts(client);
    const puts = new PutStream();
    puts.start(client, 8);
    for (const step of steps) {
      for (let round = 1; round <= rounds; round++) {
        await pause(prng.between(500, 1_500));
        const pauseMs = await puts.longestPause(() => actions[step](cluster, ports, prng));
        pausesMs[step].push(pauseMs);
        log(`${step} ${round}/${rounds}: writes paused for ${pauseMs.toFixed(0)} ms at most`);
      }
    }
    await expiring.stop();
    await puts.stop();
    await poller.stop();
    for (const loss of renewed.losses) violations.push(`S1/L1: renewed lease lost: ${loss}`);
    await checkPuts(client, puts, violations);
    await checkStates(cluster.members, violations);
    const missed = (): string[] => puts.acknowledged.filter((key) => !watched.has(key));
    for (const endMs = nowMs() + 10_000; missed().length > 0 && nowMs() < endMs; ) await pause(50);
    if (missed().length > 0) violations.push(`W3: the watch missed ${missed().length} puts, such as ${missed()[0]}`);
    renewed.release();
    return {
      seed: `0x${seed.toString(16)}`,
      seconds: (nowMs() - startedMs) / 1_000,
      renewals: renewed.renewals,
      silentEnded: expiring.leases.length - expiring.live.length,
      putsAcknowledged: puts.acknowledged.length,
      putsWatched: watched.size,
      pausesMs,
      violations,
    };
  } catch (error) {
    for (const member of cluster.members) log(`${member.name}:\n${member.logTail(8)}`);
    throw error;
  } finally {
    client.close();
    await cluster.stop();
  }
}

/** One round of each kind; all members serve before and after it. */
const actions: Readonly<Record<Step, (cluster: DynamicCluster, ports: readonly Ports[], prng: Prng) => Promise<void>>> =
  {
    async leaderKilled(cluster) {
      const leader = await cluster.leader();
      await leader.stop('SIGKILL');
      await cluster.leader();
      leader.start();
      await waitUntilServing(cluster);
    },

    async replaced(cluster, _, prng) {
      const dead = prng.pick(cluster.members);
      await dead.stop('SIGKILL');
      rmSync(dead.dataDir, { recursive: true });
      const via = pickRunningMember(cluster, [dead]);
      await cluster.shrink(via, dead);
      await cluster.grow(via, dead);
      await waitUntilServing(cluster);
    },

    async exchanged(cluster, ports) {
      const before = cluster.members;
      const free = ports.filter(({ clientPort }) => before.every((member) => member.clientPort !== clientPort));
      for (const freePair of free) await cluster.grow(pickRunningMember(cluster, []), freePair);
      const leader = await cluster.leader();
      const leaving = [leader, ...before.filter((member) => member !== leader)].slice(0, 2);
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

async function waitUntilServing(cluster: DynamicCluster): Promise<void> {
  for (const member of cluster.members)
    await retryChange(async () => {
      if (!(await isReady(member))) throw new Error(`${member.name} does not serve:\n${member.logTail()}`);
    });
}

/** Returns a live set of the keys under `put/` that a watch has reported. */
async function watchPuts(client: Etcd3): Promise<ReadonlySet<string>> {
  const keys = new Set<string>();
  const watcher = await client.watch().prefix('put/').create();
  watcher.on('put', ({ key }) => keys.add(key.toString()));
  return keys;
}

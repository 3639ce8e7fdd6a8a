/** The faults and the heavy clients of a run. Each lasts for a given time, and then undoes itself. */
import type { Prng } from '../../../src/base/prng.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import { applyMs, type Cluster } from './cluster.ts';
import type { History } from './history.ts';
import { Stub } from './stub.ts';

export interface FaultContext {
  readonly cluster: Cluster;
  readonly random: Prng;
  readonly history: History;
  readonly stubs: readonly Stub[];
  readonly member: TestMember;
}

const scannedKeys = 160;
const scanned = { key: Buffer.from('scanned/'), rangeEnd: Buffer.from('scanned0') };

/** Writes the keys that the expensive transactions compare. */
export async function writeScannedKeys(stub: Stub): Promise<void> {
  const puts = Array.from({ length: scannedKeys }, (_, n) => ({ requestPut: { key: Buffer.from(`scanned/${n}`) } }));
  for (let at = 0; at < puts.length; at += 128) await stub.callUntilDone('txn', { success: puts.slice(at, at + 128) });
}

/**
 * Keeps several transactions in flight on the member that each compare many keys, so that every member is always
 * applying one.
 */
async function expensiveRequests({ cluster, random, history, member }: FaultContext, ms: number): Promise<void> {
  const stub = new Stub(cluster, random.fork(`transactions ${cluster.nowMs}`));
  const inFlight = random.pick([2, 8, 16]);
  history.workMsMax = Math.max(history.workMsMax, inFlight * applyMs(scannedKeys));
  const compare = [{ ...scanned, target: 0, result: 1, version: 0 }];
  const request = { compare, success: [{ requestPut: { key: Buffer.from('result') } }] };
  const through = cluster.members.indexOf(member);
  const endMs = cluster.nowMs + ms;
  const repeat = async (): Promise<void> => {
    while (cluster.nowMs < endMs) {
      const { error } = await stub.call('txn', request, { member: through, timeoutMs: 30_000 });
      if (error !== undefined) await cluster.sleep(1_000);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, repeat));
}

/**
 * Limits the member's peer links to 0.5 to 2 Mbit/s, while one client writes up to three times as much, one value at a
 * time.
 */
async function limitedBandwidth({ cluster, random, member }: FaultContext, ms: number): Promise<void> {
  const stub = new Stub(cluster, random.fork(`writes ${cluster.nowMs}`));
  const bytesPerMs = random.pick([60, 125, 250]);
  const value = Buffer.alloc(random.pick([20_000, 60_000, 140_000]));
  const periodMs = value.length / (bytesPerMs * random.pick([0.8, 1.5, 3]));
  const through = random.below(cluster.members.length);
  cluster.setBandwidth(member, bytesPerMs);
  for (const endMs = cluster.nowMs + ms; cluster.nowMs < endMs;) {
    await Promise.all([
      stub.call('put', { key: Buffer.from('large'), value }, { member: through, timeoutMs: 10_000 }),
      cluster.sleep(periodMs),
    ]);
  }
  cluster.setBandwidth(member, Number.POSITIVE_INFINITY);
}

async function cutLinks({ cluster, member }: FaultContext, others: readonly TestMember[], ms: number): Promise<void> {
  for (const other of others) cluster.setCut(member, other, true);
  await cluster.sleep(ms);
  for (const other of others) cluster.setCut(member, other, false);
}

export const faults = {
  'expensive-requests': expensiveRequests,
  'limited-bandwidth': limitedBandwidth,
  isolate: (context, ms) => cutLinks(context, context.cluster.others(context.member), ms),
  cut: (context, ms) => cutLinks(context, [context.random.pick(context.cluster.others(context.member))], ms),
  async crash({ cluster, member }, ms) {
    cluster.kill(member);
    await cluster.sleep(ms);
    cluster.start(member);
  },
  async pause({ cluster, member }, ms) {
    cluster.setPaused(member, true);
    await cluster.sleep(ms);
    cluster.setPaused(member, false);
  },
  /** Messages are held back for a moment, and then lost with their connections. */
  async reset(context, ms) {
    const { cluster, member } = context;
    await cutLinks(context, cluster.others(member), ms / 20);
    cluster.resetConnections(member);
  },
  async 'slow-clients'({ cluster, random, stubs, member }, ms) {
    const index = cluster.members.indexOf(member);
    for (const { process } of stubs) process.slow(index, random.between(0, 600));
    await cluster.sleep(ms);
    for (const { process } of stubs) process.heal(index);
  },
  async 'client-disconnects'({ cluster, random, stubs }, ms) {
    for (const endMs = cluster.nowMs + ms; cluster.nowMs < endMs; await cluster.sleep(random.between(0, 500))) {
      random.pick(stubs).process.disconnect();
    }
  },
} satisfies Record<string, (context: FaultContext, ms: number) => Promise<void>>;

export type FaultKind = keyof typeof faults;

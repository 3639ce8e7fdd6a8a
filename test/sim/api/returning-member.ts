/**
 * A member returns after a restart or a partition, and needs six seconds or more for the entries that it missed. A
 * client reads from it.
 */
import { Prng } from '../../../src/base/prng.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import { Violation } from '../violation.ts';
import { Cluster } from './cluster.ts';
import { Stub } from './stub.ts';

const key = Buffer.from('missed');
const bytesPerMs = 125;

type Absence = 'restart' | 'partition';

/** Reads a key that was written while the member was absent, until the member responds. */
async function readAfterReturn(cluster: Cluster, absence: Absence): Promise<void> {
  const stub = new Stub(cluster, new Prng(1n));
  const large = { key: Buffer.from('large'), value: Buffer.alloc(25_000) };
  await stub.callUntilDone('put', large);
  await cluster.sleep(2_000);
  const member = cluster.others(cluster.primary as TestMember)[0] as TestMember;
  const setCut = (isCut: boolean): void => {
    for (const other of cluster.others(member)) cluster.setCut(member, other, isCut);
  };
  if (absence === 'restart') cluster.kill(member);
  else setCut(true);
  for (let count = 0; count < 30; count++) await stub.callUntilDone('put', large);
  await stub.callUntilDone('put', { key });
  cluster.setBandwidth(member, bytesPerMs);
  if (absence === 'restart') cluster.start(member);
  else {
    await cluster.sleep(3_000);
    cluster.resetConnections(member);
    setCut(false);
    cluster.delay(member, 300);
    // Until it has exchanged messages with the leader, the member serves as one without a quorum.
    await cluster.sleep(1_000);
  }
  const startMs = cluster.nowMs;
  const options = { member: cluster.members.indexOf(member) };
  for (; cluster.nowMs < startMs + 30_000; await cluster.sleep(100)) {
    const { response } = await stub.call<{ kvs: unknown[] }>('range', { key, serializable: true }, options);
    if (response === undefined) continue;
    const elapsedMs = cluster.nowMs - startMs;
    if (response.kvs.length === 0) {
      throw new Violation('K5', `a member that is catching up serves a read ${elapsedMs} ms after its return`);
    }
    if (elapsedMs < 4_000) throw new Error('invalid scenario: the member was not far behind');
    return;
  }
  throw new Violation('V1', 'a member serves no reads 30 s after its return');
}

/** Throws if the member serves the read before it has caught up (K5), or never (V1). */
export async function checkReturningMember(seed: number, absence: Absence = 'restart'): Promise<void> {
  const cluster = new Cluster(BigInt(seed), 3);
  try {
    await cluster.driver.until(readAfterReturn(cluster, absence), 120_000);
  } finally {
    cluster.stop();
  }
}

/** A member restarts and needs about six seconds to receive the entries that it missed, while a client reads from it. */
import { Prng } from '../../../src/base/prng.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import { Violation } from '../violation.ts';
import { Cluster } from './cluster.ts';
import { Stub } from './stub.ts';

const key = Buffer.from('missed');
const bytesPerMs = 125;

/** Reads a key that was written while the member was down, until the member responds. */
async function readAfterRestart(cluster: Cluster): Promise<void> {
  const stub = new Stub(cluster, new Prng(1n));
  const large = { key: Buffer.from('large'), value: Buffer.alloc(25_000) };
  await stub.callUntilDone('put', large);
  const member = cluster.others(cluster.primary as TestMember)[0] as TestMember;
  cluster.kill(member);
  for (let count = 0; count < 30; count++) await stub.callUntilDone('put', large);
  await stub.callUntilDone('put', { key });
  cluster.setBandwidth(member, bytesPerMs);
  cluster.start(member);
  const startMs = cluster.nowMs;
  const options = { member: cluster.members.indexOf(member) };
  for (; cluster.nowMs < startMs + 30_000; await cluster.sleep(100)) {
    const { response } = await stub.call<{ kvs: unknown[] }>('range', { key, serializable: true }, options);
    if (response === undefined) continue;
    const elapsedMs = cluster.nowMs - startMs;
    if (response.kvs.length === 0)
      throw new Violation('K5', `a member that is catching up serves a read ${elapsedMs} ms after its start`);
    if (elapsedMs < 4_000) throw new Error('invalid scenario: the member was not far behind');
    return;
  }
  throw new Violation('V1', 'a member serves no reads 30 s after its start');
}

/** Throws if the member serves the read before it has caught up (K5), or never (V1). */
export async function checkRestartedMember(seed: number): Promise<void> {
  const cluster = new Cluster(BigInt(seed), 3);
  try {
    await cluster.driver.until(readAfterRestart(cluster), 120_000);
  } finally {
    cluster.stop();
  }
}

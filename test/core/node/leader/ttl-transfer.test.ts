/** Tests the transfer of remaining TTLs to a new leader: its races and its encoding. */
import { expect, test } from 'vitest';
import { emptyBytes } from '../../../../src/base/bytes.ts';
import { Lessor } from '../../../../src/core/lessor/lessor.ts';
import { decodeTtls, encodeTtls } from '../../../../src/core/node/leader/ttl-transfer.ts';
import { KeyTable } from '../../../../src/core/store/mvcc/memory/key-table.ts';
import { grant as grantLease, renewal, startWithLeader } from '../../../sim/scenarios/steps.ts';
import { commandEntry, NodeHarness } from '../harness.ts';

test('renewals resume after a transfer to a dead member is aborted and restarted in one turn', () => {
  const harness = new NodeHarness().lead().ack();
  harness.propose({ type: 'grant', id: 7n, ttlMs: 60_000 }).ack();
  const { node } = harness;
  const transfer = () => node.enqueue({ type: 'transfer', target: 2n, reply: () => undefined });
  // Member 2 lags by one entry, and acknowledges it just as the transfer is aborted.
  harness.propose({ type: 'grant', id: 8n, ttlMs: 60_000 }).ack(undefined, 3n);
  transfer();
  for (let i = 0; i < 9; i++) harness.turn().tick().ack(undefined, 3n);
  harness.nowMs += 20;
  const { term, lastIndex: match } = node.raft;
  const reply = { from: 2n, to: 1n, term, accepted: true, match, hintIndex: 0, hintTerm: 0, needsSnapshot: false };
  node.enqueue({ type: 'message', message: { type: 'appendReply', ...reply, round: 0 } });
  node.enqueue({ type: 'tick' });
  transfer();
  harness.turn().ack(undefined, 3n);
  for (let i = 0; i < 20; i++) harness.tick().ack(undefined, 3n);
  expect(node.raft.leadTransferee).toBe(0n);
  harness.takeResponses();
  harness.query('keepAlive', 7n);
  for (let i = 0; i < 20; i++) {
    const round = Math.max(0, ...harness.sent.map((sent) => (sent.type === 'heartbeat' ? sent.round : 0)));
    harness.receive({ type: 'heartbeatReply', from: 3n, to: 1n, term, round, needsSnapshot: false }).tick();
  }
  expect(harness.takeResponses()).toEqual(['alive']);
});

test('TTLs that arrive between the election and the promotion are used', () => {
  const harness = new NodeHarness().follow(
    2,
    [
      { index: 2, term: 2, kind: 'empty', payload: emptyBytes },
      commandEntry(3, 2, { type: 'grant', id: 7n, ttlMs: 60_000 }, 2n, 1),
    ],
    3,
  );
  harness.lead();
  const leases = Buffer.alloc(20);
  leases.writeBigInt64BE(7n, 0);
  leases.writeUIntBE(1, 8, 6);
  leases.writeUIntBE(5_000, 14, 6);
  harness.receive({ type: 'ttlTransfer', from: 2n, to: 1n, term: 2, index: 3, entryTerm: 2, leases }).ack().turn();
  for (let ms = 0; ms < 4_900; ms += 20) harness.tick().ack();
  expect(harness.node.machine.leases()).toEqual([7n]);
  for (let ms = 0; ms < 400; ms += 20) harness.tick().ack();
  expect(harness.node.machine.leases()).toEqual([]);
});

test('a renewal that reaches the old leader in time survives a leadership transfer', { tags: ['slow'] }, () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { sim, leader } = startWithLeader(seed, 3, { inOrder: true });
    const [far, near] = sim.members.filter((member) => member !== leader);
    if (far === undefined || near === undefined) throw new Error('three members');
    for (const other of [leader, near]) {
      for (const link of [sim.network.link(far.index, other.index), sim.network.link(other.index, far.index)]) {
        link.quality = { loss: 0, duplicate: 0, delayMsMax: 100 };
      }
    }
    const grantedMs = sim.nowMs;
    grantLease(sim, leader, 7n, 5_000);
    sim.run(grantedMs + 4_885 - sim.nowMs);
    leader.enqueue({ type: 'transfer', target: near.id, reply: () => undefined });
    sim.run(5);
    const record = sim.clients.call(0, far, renewal(7n), 4_000);
    sim.run(4_000);
    expect(record.result, `seed ${seed}`).toMatchObject({ response: { type: 'alive' } });
  }
});

test.each([
  [0, []],
  [50_000, [1_000_000]],
  [50_001, [1_000_000, 20]],
])('the TTLs of %i leases are encoded in chunks of at most 1 MB, and decoded unchanged', (count, sizes) => {
  const lessor = new Lessor(new KeyTable());
  const ttls = Array.from({ length: count }, (_, i) => {
    const slot = lessor.grant(BigInt(i + 1), 60_000);
    return { slot, stamp: lessor.stampAt(slot), remainingMs: i + 1 };
  });
  const chunks = encodeTtls(lessor, ttls);
  expect(chunks.map(({ length }) => length)).toEqual(sizes);
  expect(chunks.flatMap((chunk) => [...decodeTtls(lessor, chunk)])).toEqual(ttls);
});

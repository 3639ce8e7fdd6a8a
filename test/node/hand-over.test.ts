/** Hand-overs of the time that leases have left, where things go wrong around them. */
import { expect, test } from 'vitest';
import { emptyBytes } from '../../src/base/bytes.ts';
import { grant as grantLease, ledWorld, renewal } from '../sim/script-steps.ts';
import { commandEntry, LoneNode } from './lone-node.ts';

test('a hand-over given up and asked for again in one turn, to a member that is gone, does not silence the leader', () => {
  const lone = new LoneNode().lead().ack();
  lone.propose({ type: 'grant', id: 7n, ttlMs: 60_000 }).ack();
  const { node } = lone;
  const transfer = () => node.enqueue({ type: 'transfer', target: 2n, reply: () => undefined });
  // Member 2 is behind by one entry; its answer comes as the hand-over is given up.
  lone.propose({ type: 'grant', id: 8n, ttlMs: 60_000 }).ack(undefined, 3n);
  transfer();
  for (let i = 0; i < 9; i++) lone.turn().tick().ack(undefined, 3n);
  lone.nowMs += 20;
  const { term, lastIndex: match } = node.raft;
  const reply = { from: 2n, to: 1n, term, accepted: true, match, hintIndex: 0, hintTerm: 0, needsSnapshot: false };
  node.enqueue({ type: 'message', message: { type: 'appendReply', ...reply, round: 0 } });
  node.enqueue({ type: 'tick' });
  transfer();
  lone.turn().ack(undefined, 3n);
  for (let i = 0; i < 20; i++) lone.tick().ack(undefined, 3n);
  expect(node.raft.transferTarget).toBe(0n);
  lone.said();
  lone.ask('keepAlive', 7n);
  for (let i = 0; i < 20; i++) {
    const round = Math.max(0, ...lone.sent.map((sent) => (sent.type === 'heartbeat' ? sent.round : 0)));
    lone.hear({ type: 'heartbeatReply', from: 3n, to: 1n, term, round, needsSnapshot: false }).tick();
  }
  expect(lone.said()).toEqual(['alive']);
});

test('times that arrive between the election and the first own entry count', () => {
  const lone = new LoneNode().follow(
    2,
    [
      { index: 2, term: 2, kind: 'empty', payload: emptyBytes },
      commandEntry(3, 2, { type: 'grant', id: 7n, ttlMs: 60_000 }, 2n, 1),
    ],
    3,
  );
  lone.lead();
  const leases = Buffer.alloc(20);
  leases.writeBigInt64BE(7n, 0);
  leases.writeUIntBE(1, 8, 6);
  leases.writeUIntBE(5_000, 14, 6);
  lone.hear({ type: 'handOver', from: 2n, to: 1n, term: 2, index: 3, entryTerm: 2, leases }).ack().turn();
  for (let ms = 0; ms < 4_900; ms += 20) lone.tick().ack();
  expect(lone.node.machine.leases()).toEqual([7n]);
  for (let ms = 0; ms < 400; ms += 20) lone.tick().ack();
  expect(lone.node.machine.leases()).toEqual([]);
});

test('a renewal that reaches the old leader in time is not lost to a hand-over', { tags: ['slow'] }, () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { world, leader } = ledWorld(seed, 3, { inOrder: true });
    const [far, near] = world.members.filter((member) => member !== leader);
    if (far === undefined || near === undefined) throw new Error('three members');
    for (const other of [leader, near])
      for (const link of [world.network.link(far.index, other.index), world.network.link(other.index, far.index)])
        link.quality = { loss: 0, duplicate: 0, delayMsMax: 100 };
    const grantedMs = world.nowMs;
    grantLease(world, leader, 7n, 5_000);
    world.run(grantedMs + 4_885 - world.nowMs);
    leader.enqueue({ type: 'transfer', target: near.id, reply: () => undefined });
    world.run(5);
    const record = world.clients.call(0, far, renewal(7n), 4_000);
    world.run(4_000);
    expect(record.result, `seed ${seed}`).toMatchObject({ answer: { type: 'alive' } });
  }
});

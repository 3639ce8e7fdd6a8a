import { createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import {
  peerConnectingBytesMax,
  peerQueueBytesMax,
  peerReassembledBytesMax,
  peerSocketBytesMax,
} from '../../../src/base/limits.ts';
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import { startPair, TestMember, unreachableUrl, until } from './member.ts';
import { encodePeerMessage } from './messages.ts';
import { startSilentMember } from './silent-member.ts';

function append(from: bigint, to: bigint, payload: Uint8Array): PeerMessage {
  const entries = [{ index: 1, term: 1, kind: 'commands' as const, payload }];
  return { type: 'append', from, to, term: 1, prevIndex: 0, prevTerm: 0, entries, commit: 0, round: 0 };
}

test('100,000 messages each way arrive in order, once', { tags: ['slow'] }, async () => {
  const { a, b } = await startPair();
  const count = 100_000;
  let sent = 0;
  await new Promise<void>((resolve) => {
    const turn = (): void => {
      for (let i = 0; i < 500 && sent < count; i++, sent++) {
        a.sendNumber(2n, sent);
        b.sendNumber(1n, sent);
      }
      if (sent < count) setImmediate(turn);
      else resolve();
    };
    turn();
  });
  await until('all messages', () => a.messages.length >= count && b.messages.length >= count);
  for (const member of [a, b]) {
    const received = member.receivedNumbers();
    expect(received.length).toBe(count);
    expect(received.every((context, i) => context === i)).toBe(true);
  }
  expect(a.outgoing(2n)).toMatchObject({ droppedMessages: 0, queuedBytes: 0, reconnects: 0 });
  expect(b.peers.counters()[0]!.incoming).toMatchObject({ up: true });
});

test('messages queued together are sent in one write', async () => {
  const quiet = { timings: { pingMs: 60_000 } };
  const { a, b, ab } = await startPair({ a: quiet, b: quiet });
  const before = ab.reads('up');
  for (let i = 0; i < 200; i++) a.sendNumber(2n, i);
  await until('all messages', () => b.messages.length === 200);
  expect(ab.reads('up') - before).toBe(1);
});

test('a member is steady once it has been connected for long enough', async () => {
  const { a, b } = await startPair({ a: { overrides: { steadyMs: 20 } }, b: { overrides: { steadyMs: 3_600_000 } } });
  await until('the time has passed', () => a.peers.isSteady(2n));
  expect([b.peers.isSteady(1n), a.peers.isSteady(3n)]).toEqual([false, false]);
});

test('an append with a maximum-size entry arrives intact', async () => {
  const { a, b } = await startPair();
  const payload = Buffer.alloc(1_572_864);
  for (let i = 0; i < payload.length; i += 4096) payload[i] = i >> 12;
  a.peers.send(2n, append(1n, 2n, payload));
  await until('the append', () => b.messages.length === 1);
  const received = b.messages[0]!;
  expect(received.type === 'append' && Buffer.compare(received.entries[0]!.payload, payload)).toBe(0);
});

test('an event loop iteration fills the socket at most three times, and the rest follows', async () => {
  const { a, b } = await startPair();
  await new Promise(setImmediate);
  const payload = Buffer.alloc(peerSocketBytesMax);
  const queuedAtItsEnd = new Promise((resolve) => setImmediate(() => resolve(a.outgoing(2n).queuedBytes)));
  for (let i = 0; i < 6; i++) a.peers.send(2n, append(1n, 2n, payload));
  expect(await queuedAtItsEnd).toBeGreaterThan(3 * payload.length);
  await until('all appends', () => b.messages.length === 6);
});

test('a heartbeat overtakes appends that wait', async () => {
  const { a, b, ab } = await startPair();
  ab.stall('up');
  for (let i = 0; i < 24; i++) a.peers.send(2n, append(1n, 2n, Buffer.alloc(1024 * 1024)));
  await until('the outbox fills', () => a.outgoing(2n).queuedBytes > 4 * 1024 * 1024);
  a.peers.send(2n, { type: 'heartbeat', from: 1n, to: 2n, term: 1, commit: 0, round: 9 });
  ab.heal();
  await until('all messages', () => b.messages.length === 25);
  const heartbeatIndex = b.messages.findIndex((message) => message.type === 'heartbeat');
  expect(heartbeatIndex).toBeLessThan(24);
  expect(b.messages.filter((message) => message.type === 'append').length).toBe(24);
});

test('replication waits for pongs', async () => {
  const { url, frames } = await startSilentMember();
  const a = await TestMember.listening(1n, [{ member: 2n, url }], { timings: { idleTimeoutMs: 60_000 } });
  a.peers.start(1);
  await until('the link', () => a.outgoing(2n).up);
  const bytes = 32 * 1024;
  for (let i = 0; i < 4; i++) a.peers.send(2n, append(1n, 2n, Buffer.alloc(bytes)));
  await until('a fragment', () => frames.some(({ type }) => type === 'part'));
  expect(a.outgoing(2n).queuedBytes).toBeGreaterThan(3 * bytes);
});

test('a health report does not wait for a connection, as other messages do', async () => {
  const { url, frames } = await startSilentMember();
  const a = await TestMember.listening(1n, [{ member: 2n, url }]);
  a.peers.start(1);
  const times = { sentMs: 1, echoMs: 0, echoDelayMs: 0, diskMs: 0, diskPendingMs: 0, linkMs: 0 };
  const flags = { isCoolingDown: false, wantsResponse: false };
  a.peers.send(2n, { type: 'health', from: 1n, to: 2n, term: 7, leader: 2n, ...times, ...flags });
  const heartbeat = { type: 'heartbeat', from: 1n, to: 2n, term: 7, commit: 0, round: 9 } as const;
  a.peers.send(2n, heartbeat);
  const first = () => frames.find(({ type }) => type === 'message');
  await until('a message', () => first() !== undefined);
  expect(first()?.body).toEqual(encodePeerMessage(heartbeat));
});

test('a full queue drops and counts new messages, and keeps the rest in order', { tags: ['slow'] }, async () => {
  const { a, b, ab } = await startPair({
    a: { timings: { idleTimeoutMs: 60_000 } },
    b: { timings: { idleTimeoutMs: 60_000 } },
  });
  ab.stall('up');
  const payload = Buffer.alloc(1024 * 1024);
  for (let i = 0; i < 100; i++) a.peers.send(2n, append(1n, 2n, Buffer.from(payload.fill(i).subarray(0, 1024 * 1024))));
  await until('drops', () => a.outgoing(2n).droppedMessages > 0);
  const { queuedBytes, droppedMessages } = a.outgoing(2n);
  expect(queuedBytes).toBeLessThanOrEqual(peerQueueBytesMax);
  expect(queuedBytes).toBeGreaterThan(peerQueueBytesMax - 2 * 1024 * 1024);
  ab.heal();
  await until('the rest', () => b.messages.length === 100 - droppedMessages);
  const firstBytes = b.messages.map((message) => (message.type === 'append' ? message.entries[0]!.payload[0] : -1));
  expect(firstBytes).toEqual([...firstBytes].sort((x, y) => x! - y!));
});

test('while disconnected, the queue is small and is dropped when an attempt fails', async () => {
  const a = await TestMember.listening(1n, [{ member: 2n, url: unreachableUrl }]);
  a.peers.start(1);
  for (let i = 0; i < 100; i++) a.peers.send(2n, append(1n, 2n, Buffer.alloc(64 * 1024)));
  const { queuedBytes, droppedMessages } = a.outgoing(2n);
  expect(queuedBytes).toBeLessThanOrEqual(peerConnectingBytesMax);
  expect(droppedMessages).toBeGreaterThan(80);
  await until('all dropped', () => a.outgoing(2n).droppedMessages === 100);
  expect(a.outgoing(2n).queuedBytes).toBe(0);
});

test('an oversized message is dropped and counted', async () => {
  const { a, b } = await startPair();
  const command = new Uint8Array(1024 * 1024);
  const commands = Array.from({ length: peerReassembledBytesMax / command.length + 1 }, () => command);
  a.peers.send(2n, { type: 'forwardCommands', from: 1n, to: 2n, term: 1, boot: 1, batch: 1, commands });
  a.sendNumber(2n, 5);
  await until('the next message', () => b.messages.length === 1);
  expect(a.outgoing(2n).droppedMessages).toBe(1);
  expect(b.receivedNumbers()).toEqual([5]);
});

test('both ends detect a reset, and the link reconnects', async () => {
  const { a, b, ab } = await startPair();
  a.sendNumber(2n, 1);
  await until('first', () => b.messages.length === 1);
  ab.reset();
  await until('link lost', () => b.lost.length === 1);
  expect(b.lost).toEqual([1n]);
  await until('reconnected', () => a.outgoing(2n).reconnects === 1 && a.outgoing(2n).up);
  a.sendNumber(2n, 2);
  await until('second', () => b.messages.length === 2);
  expect(b.receivedNumbers()).toEqual([1, 2]);
  expect(a.lost).toEqual([]);
});

test('a connection cut inside a message delivers no part of it; later ones arrive', async () => {
  const { a, b, ab } = await startPair();
  for (let bytes = 1; bytes < 60; bytes += 7) {
    const lostBefore = b.lost.length;
    const received = b.messages.length;
    const { reconnects } = a.outgoing(2n);
    ab.cutAfter('up', 20_000 + bytes);
    a.peers.send(2n, append(1n, 2n, Buffer.alloc(100_000, bytes)));
    await until('link lost', () => b.lost.length > lostBefore);
    expect(b.messages.length).toBe(received);
    await until('reconnected', () => a.outgoing(2n).reconnects > reconnects && a.outgoing(2n).up);
    a.sendNumber(2n, bytes);
    await until('the next message', () => b.messages.length === received + 1);
    expect(b.receivedNumbers().at(-1)).toBe(bytes);
  }
});

test('a peer that is cut off comes back when the network heals', async () => {
  const { a, b, ab, ba } = await startPair();
  ab.cut();
  ba.cut();
  await until('both lost', () => a.lost.length === 1 && b.lost.length === 1);
  expect(a.outgoing(2n).up).toBe(false);
  ab.heal();
  ba.heal();
  await until('both up', () => a.outgoing(2n).up && b.outgoing(1n).up);
  a.sendNumber(2n, 1);
  b.sendNumber(1n, 2);
  await until('both messages arrive', () => a.messages.length === 1 && b.messages.length === 1);
});

test('a connection stalled in either direction times out', async () => {
  for (const direction of ['up', 'down'] as const) {
    const { a, b, ab } = await startPair();
    ab.stall(direction);
    await until('the acceptor sees it end', () => b.lost.length === 1);
    await until('the dialer sees it end', () => !a.outgoing(2n).up);
    ab.heal();
    await until('reconnected', () => a.outgoing(2n).up);
    a.sendNumber(2n, 7);
    await until('received', () => b.receivedNumbers().at(-1) === 7);
  }
});

test('a half-open connection times out', async () => {
  const { a, ab } = await startPair();
  ab.halfOpen('target');
  await until('the dialer dials anew', () => a.outgoing(2n).reconnects === 1 && a.outgoing(2n).up);
});

test('a slow link does not time out while data is flowing', { tags: ['slow'] }, async () => {
  const { a, b, ab } = await startPair();
  const roundTripsMs: number[] = [];
  a.peers.onRoundTrip = (_, ms) => roundTripsMs.push(ms);
  ab.delay('up', 150);
  ab.delay('down', 150);
  for (let i = 0; i < 20; i++) a.peers.send(2n, append(1n, 2n, Buffer.alloc(512 * 1024)));
  await until('all', () => b.messages.length === 20);
  await until('a round trip', () => roundTripsMs.some((ms) => ms >= 300));
  expect(a.outgoing(2n).reconnects).toBe(0);
});

test('reconnection attempts back off', async () => {
  let attempts = 0;
  const server = createServer((socket: Socket) => {
    attempts++;
    socket.destroy();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  const port = (server.address() as { port: number }).port;
  const a = await TestMember.listening(1n, [{ member: 2n, url: `http://127.0.0.1:${port}` }], {
    timings: { backoffMsMin: 20, backoffMsMax: 1_000 },
  });
  const startMs = performance.now();
  a.peers.start(1);
  await until('five attempts', () => attempts >= 5);
  // Jitter leaves at least half of 20 + 40 + 80 + 160 ms.
  expect(performance.now() - startMs).toBeGreaterThanOrEqual(150);
});

test('close sends what is queued and leaves nothing open', async () => {
  const { a, b, ab } = await startPair();
  for (let i = 0; i < 1_000; i++) a.sendNumber(2n, i);
  await a.peers.close();
  await until('all', () => b.messages.length === 1_000);
  await until('the link is lost', () => b.lost.length === 1);
  expect(a.peers.connections).toBe(0);
  expect(a.lost).toEqual([]);
  ab.heal();
  a.sendNumber(2n, 1);
  expect(a.peers.counters()).toEqual([]);
});

test('close does not wait for a peer that reads nothing', async () => {
  const { a, ab } = await startPair({ a: { timings: { idleTimeoutMs: 3_600_000 } } });
  ab.stall();
  for (let i = 0; i < 30; i++) a.peers.send(2n, append(1n, 2n, Buffer.alloc(1024 * 1024)));
  await expect(a.peers.close()).resolves.toBeUndefined();
});

test('a new boot replaces a silent one, whose remaining bytes are not read', async () => {
  const { a, b, ab } = await startPair({ b: { timings: { idleTimeoutMs: 60_000 } } });
  a.sendNumber(2n, 1);
  await until('first', () => b.messages.length === 1);
  ab.stall('up');
  const restarted = await TestMember.listening(1n, [b.address]);
  restarted.peers.start(2);
  b.peers.setPeers([restarted.address]);
  await until('link lost by the new boot', () => b.lost.length === 1);
  await until('the new boot is recorded', () => b.boots.highestBoot(1n) === 2);
  a.sendNumber(2n, 666);
  restarted.sendNumber(2n, 2);
  ab.heal();
  await until('second', () => b.receivedNumbers().includes(2));
  // The old process gets a fatal rejection.
  await until('fatal', () => a.rejections.some((event) => event.fatal));
  expect(a.rejections.at(-1)).toMatchObject({ rejectedSide: 'us', reason: 'emptyReturn', member: 2n });
  expect(b.receivedNumbers()).toEqual([1, 2]);
});

test('a peer list that changes opens and closes links', async () => {
  const { a, b } = await startPair();
  const c = await TestMember.listening(3n, [a.address]);
  c.peers.start(1);
  await until('the unknown member is rejected', () => c.rejections.some((event) => event.reason === 'unknownMember'));
  a.peers.setPeers([b.address, c.address]);
  await until('now a member', () => c.outgoing(1n).up && a.outgoing(3n).up);
  a.peers.setPeers([c.address]);
  await until('removed: both connections end', () => b.lost.includes(1n) && a.lost.includes(2n));
  expect(a.peers.counters().map((counters) => counters.member)).toEqual([3n]);
  a.sendNumber(2n, 1);
  expect(() => a.peers.setPeers([{ member: 4n, url: 'ftp://127.0.0.1:1' }])).toThrow(/use http/);
});

test('a removed peer is reported once, and its byte count is forgotten', async () => {
  const { a, b } = await startPair();
  const removed: bigint[] = [];
  a.peers.onPeerRemoved = (member) => removed.push(member);
  await until('bytes have arrived', () => a.peers.counters()[0]!.incoming.receivedBytes > 0 && b.outgoing(1n).up);
  a.peers.setPeers([]);
  await until('its connection has ended', () => a.lost.includes(2n));
  a.peers.setPeers([b.address]);
  expect(a.peers.counters()[0]!.incoming.receivedBytes).toBe(0);
  expect(removed).toEqual([2n]);
});

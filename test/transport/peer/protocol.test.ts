import { createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { newestDataFormat } from '../../../src/base/data-format.ts';
import { type Hello, readHello, release01 } from '../../../src/transport/peer/handshake/hello.ts';
import { newRejection, writeRejection } from '../../../src/transport/peer/handshake/rejection.ts';
import { FrameParser } from '../../../src/transport/peer/wire/frame.ts';
import { fastTimings, startPair, TestMember, testCluster, unreachableUrl, until } from './member.ts';
import { encodePeerMessage } from './messages.ts';
import { startOlderMember } from './older-member.ts';
import { encodeFrame, encodeHello, RawPeer } from './raw.ts';

// Treats `timeoutNow` as a message that requires data format 2.
vi.mock(import('../../../src/transport/peer/wire/message-types.ts'), async (importOriginal) => {
  const { messageTypes } = await importOriginal();
  return { messageTypes: { ...messageTypes, timeoutNow: { ...messageTypes.timeoutNow, dataFormat: 2 } } };
});

const format2Message = { type: 'timeoutNow', from: 1n, to: 2n, term: 1 } as const;

/** Decodes the hello that a raw peer received. */
function receivedHello(raw: RawPeer): Hello {
  const hello = readHello(raw.frames[0]!.body);
  if ('reason' in hello) throw new Error(hello.text);
  return hello;
}

/** Emulates member 2 of release 0.1, which rejects protocol 2. */
async function startRelease01Member() {
  const messages: Buffer[] = [];
  const protocols: number[] = [];
  const server = createServer((socket: Socket) => {
    const parser = new FrameParser(4096);
    socket.on('error', () => {});
    socket.on('data', (chunk: Buffer) => {
      parser.push(chunk);
      for (let frame = parser.next(); frame !== undefined && typeof frame !== 'string'; frame = parser.next()) {
        if (frame.type !== 'hello') {
          if (frame.type === 'message') messages.push(frame.body);
          continue;
        }
        const protocol = frame.body[8] as number;
        protocols.push(protocol);
        const rejection = newRejection('protocolVersion', `peer protocol ${protocol} is not ours (1)`);
        if (protocol !== 1) socket.end(encodeFrame('refusal', (to) => writeRejection(to, rejection)));
        else socket.write(encodeHello({ protocol: 1, member: 2n, target: 1n, boot: 3 }));
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  const { port } = server.address() as { port: number };
  return { messages, protocols, address: { member: 2n, url: `http://127.0.0.1:${port}` } };
}

test('current members advertise their formats and receive every message', async () => {
  const { a, b } = await startPair({ a: { overrides: { url: 'http://n1:2380' } } });
  a.peers.send(2n, format2Message);
  await until('the message', () => b.messages.length === 1);
  const probe = new RawPeer(b.port).send(encodeHello({ purpose: 'ask' }));
  await probe.whenResponded();
  expect(receivedHello(probe)).toMatchObject({
    protocol: 2,
    oldestFormat: 1,
    newestFormat: newestDataFormat,
    dataFormat: 1,
  });
});

test('a health report has the applied term only for a member that reads it', async () => {
  const times = { sentMs: 1, echoMs: 0, echoDelayMs: 0, diskMs: 0, diskPendingMs: 0, linkMs: 0 };
  const flags = { isCoolingDown: false, wantsResponse: false };
  const report = { type: 'health', from: 1n, to: 2n, term: 7, leader: 2n, ...times, ...flags } as const;
  const current = await startPair();
  await until('the link', () => current.a.outgoing(2n).up);
  current.a.peers.send(2n, { ...report, appliedTerm: 6 });
  await until('the report', () => current.b.messages.length === 1);
  expect(current.b.messages).toMatchObject([{ appliedTerm: 6 }]);

  const old = await startOlderMember({ reportsHealth: true });
  const a = await TestMember.listening(1n, [{ member: 2n, url: old.url }]);
  a.peers.start(1);
  await until('the link', () => a.outgoing(2n).up);
  a.peers.send(2n, { ...report, appliedTerm: 6 });
  const received = () => old.frames.find(({ type }) => type === 'message');
  await until('the report', () => received() !== undefined);
  expect(received()?.body).toEqual(encodePeerMessage(report));
});

test('only a connected member that says so reads durable indexes', async () => {
  const current = await startPair();
  await until('the link', () => current.a.outgoing(2n).up);
  expect(current.a.peers.readsDurableIndex(2n)).toBe(true);

  const old = await startOlderMember({ reportsHealth: true });
  const a = await TestMember.listening(1n, [{ member: 2n, url: old.url }]);
  a.peers.start(1);
  expect(a.peers.readsDurableIndex(2n)).toBe(false);
  await until('the link', () => a.outgoing(2n).up);
  expect(a.peers.readsDurableIndex(2n)).toBe(false);
});

test('a protocol 1 hello gets a protocol 1 response', async () => {
  const { b } = await startPair();
  const probe = new RawPeer(b.port).send(encodeHello({ purpose: 'ask', protocol: 1 }));
  await probe.whenResponded();
  expect(receivedHello(probe)).toMatchObject({ protocol: 1, ...release01, clusterId: testCluster, member: 2n });
});

test('the dialer falls back to protocol 1 in the same attempt, and skips unsupported messages', async () => {
  const old = await startRelease01Member();
  const a = await TestMember.listening(1n, [old.address], { timings: { backoffMsMin: 60_000, backoffMsMax: 60_000 } });
  a.peers.start(1);
  await until('the link', () => a.outgoing(2n).up);
  expect(old.protocols).toEqual([2, 1]);
  a.peers.send(2n, format2Message);
  a.sendNumber(2n, 1);
  await until('the other message', () => old.messages.length > 0);
  expect(old.messages).toEqual([encodePeerMessage({ ...format2Message, type: 'roundRequest', boot: 1, context: 1 })]);
  expect(a.outgoing(2n)).toMatchObject({ queuedBytes: 0, droppedMessages: 0 });
  expect(a.rejections).toEqual([]);
});

test('a newer data format rejects release 0.1 in both directions, with a reason that it knows', async () => {
  const old = await startRelease01Member();
  const options = { overrides: { dataFormat: () => 2 }, timings: { logIntervalMs: 0 } };
  const a = await TestMember.listening(1n, [old.address], options);
  a.peers.start(1);
  await until('a rejection', () => a.rejections.length > 0);
  const needs = /^this cluster's data need leasehold 0\.2\.0 or newer; member 2 runs 0\.1\.0: upgrade it$/;
  expect(a.rejections[0]).toMatchObject({ who: 'them', reason: 'dataFormat', member: 2n, fatal: false });
  expect(a.rejections[0]?.text).toMatch(needs);
  expect(old.protocols).not.toContain(1);
  for (const protocol of [1, 2] as const) {
    const incoming = new RawPeer(a.port).send(
      encodeHello({ member: 2n, target: 1n, protocol, newestFormat: 1, release: '0.1.0' }),
    );
    await incoming.whenClosed();
    expect(incoming.rejection?.reason).toBe(protocol === 1 ? 'protocolVersion' : 'dataFormat');
    expect(incoming.rejection?.text).toMatch(needs);
  }
  const later = new RawPeer(a.port).send(
    encodeHello({ member: 2n, target: 1n, oldestFormat: 3, newestFormat: 9, release: '0.9.0' }),
  );
  await later.whenClosed();
  expect(later.rejection?.text).toMatch(/leasehold 0\.9\.0 no longer reads this cluster's data \(format 2\)/);
});

test('raising the data format disconnects members that do not support it', async () => {
  const old = await startRelease01Member();
  let dataFormat = 1;
  const a = await TestMember.listening(1n, [old.address], { overrides: { dataFormat: () => dataFormat } });
  a.peers.start(1);
  const incoming = new RawPeer(a.port).send(encodeHello({ member: 2n, target: 1n, boot: 3, protocol: 1 }));
  await until('both ways', () => a.outgoing(2n).up && incoming.lastFrameType === 'hello');
  dataFormat = 2;
  incoming.send(
    encodeFrame('message', (to) => to.raw(encodePeerMessage({ type: 'timeoutNow', from: 2n, to: 1n, term: 1 }))),
  );
  await incoming.whenClosed();
  expect(incoming.rejection).toMatchObject({
    reason: 'protocolVersion',
    text: expect.stringMatching(/need leasehold 0\.2\.0/),
  });
  a.sendNumber(2n, 1);
  await until('a local rejection', () => a.rejections.some(({ address }) => address === old.address.url));
  expect(a.outgoing(2n).up).toBe(false);
  expect([a.messages, old.messages]).toEqual([[], []]);
});

test('release 0.1 gets wrongTarget instead of clusterMismatch, which would stop it', async () => {
  const b = await TestMember.listening(2n, [{ member: 1n, url: unreachableUrl }], { timings: fastTimings });
  b.peers.start(1);
  for (const [purpose, reason] of [['messages', 'wrongTarget'] as const, ['ask', 'clusterMismatch'] as const]) {
    const incoming = new RawPeer(b.port).send(encodeHello({ clusterId: 5n, protocol: 1, purpose }));
    await incoming.whenClosed();
    expect(incoming.rejection?.reason).toBe(reason);
    expect(incoming.rejection?.text).toMatch(/cluster id mismatch/);
  }
});

test('unknown trailing hello fields are ignored', async () => {
  const { b } = await startPair();
  const body = encodeHello({ purpose: 'ask', boot: 0 }).subarray(9);
  const longer = encodeFrame('hello', (to) => to.raw(Buffer.concat([body, Buffer.from('a later field')])));
  const probe = new RawPeer(b.port).send(longer);
  await probe.whenResponded();
  expect(probe.frames.map(({ type }) => type)).toEqual(['hello', 'askAnswer']);
});

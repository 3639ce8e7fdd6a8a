/** S9: no frame from an unauthenticated peer stops a member or changes its disk. */

import { createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { peerFirstFrameBytesMax } from '../../../../src/base/limits.ts';
import { type Hello, localPeerInfo, readHello, writeHello } from '../../../../src/transport/peer/handshake/hello.ts';
import {
  newRejection,
  type RejectionReason,
  writeRejection,
} from '../../../../src/transport/peer/handshake/rejection.ts';
import {
  checkProof,
  computeProof,
  isAuthenticRejection,
  readSecrets,
  type SecretMap,
} from '../../../../src/transport/peer/handshake/secrets.ts';
import type { PeersOptions } from '../../../../src/transport/peer/peers.ts';
import { ByteReader } from '../../../../src/transport/peer/wire/byte-reader.ts';
import { type Frame, FrameParser } from '../../../../src/transport/peer/wire/frame.ts';
import { forgedBoot, forgedRemoval } from '../impostor-scripts.ts';
import { fastTimings, MemoryBoots, MemorySecrets, TestMember, testSecret, unreachableUrl, until } from '../member.ts';
import { encodePeerMessage } from '../messages.ts';
import { encodeFrame, encodeHello, encodeSecrets, RawPeer, validHello } from '../raw.ts';

const secretsFor = (...members: bigint[]): SecretMap => new Map(members.map((member) => [member, testSecret(member)]));
const messageFrame = (from: bigint): Buffer =>
  encodeFrame('message', (writer) =>
    writer.raw(encodePeerMessage({ type: 'roundRequest', from, to: 2n, term: 1, boot: 1, context: 1 })),
  );

/** Starts boot 5 of member 2. It knows the secrets of members 1 and 3, and member 4 is new. */
async function startMember2(urls: Readonly<Record<string, string>> = {}, overrides: Partial<PeersOptions> = {}) {
  const secrets = new MemorySecrets(2n, secretsFor(1n, 3n));
  const boots = new MemoryBoots();
  boots.boots.set(1n, 3);
  const peers = [1n, 3n, 4n].map((member) => ({ member, url: urls[`${member}`] ?? unreachableUrl }));
  const options = { secrets: () => secrets, membershipVersion: () => 2, ...overrides };
  const member = await TestMember.listening(2n, peers, { boots, timings: { logIntervalMs: 0 }, overrides: options });
  member.peers.start(5, 5n);
  return { member, secrets, boots };
}

const impostors: readonly [string, Partial<Hello>, SecretMap][] = [
  ['a known member, without secrets', { member: 1n }, secretsFor()],
  ['a new member, without a secret of its own', { member: 4n }, secretsFor(3n)],
  ['a known member, with a wrong secret', { member: 1n }, new Map([[1n, testSecret(9n)]])],
  ['a known member, with the secret of another member', { member: 1n }, secretsFor(3n)],
];
test.each(impostors)('a dialer that claims to be %s changes nothing', async (_, overrides, presented) => {
  const { member, secrets, boots } = await startMember2();
  const before = secrets.known;
  const hello = encodeHello({ boot: 1_000_000, url: 'http://127.0.0.1:9', ...overrides });
  const raw = new RawPeer(member.port);
  raw.send(Buffer.concat([hello, encodeSecrets(presented), messageFrame(overrides.member ?? 0n)]));
  await raw.whenClosed();
  expect(raw.rejection?.reason).toBe('mark');
  expect(member.rejections.at(-1)?.text).toMatch(/failed authentication; if it is that member, its MARKS file is lost/);
  expect([boots.recorded, member.messages, secrets.known]).toEqual([[], [], before]);
});

test.each([1n, 4n])('member %s is not heard if it skips the secrets', async (id) => {
  const { member, boots } = await startMember2();
  const hello = encodeHello({ member: id, boot: 3, challenge: undefined });
  const raw = new RawPeer(member.port).send(Buffer.concat([hello, messageFrame(id)]));
  await raw.whenClosed();
  expect([raw.rejection?.text, boots.recorded, member.messages]).toEqual(['no marks came', [], []]);
});

test('a member of a newer list with only its own secret is asked to wait, and changes nothing', async () => {
  const { member, secrets, boots } = await startMember2();
  const before = secrets.known;
  const hello = encodeHello({ member: 9n, membershipVersion: 7, url: unreachableUrl });
  const raw = new RawPeer(member.port);
  raw.send(Buffer.concat([hello, encodeSecrets(secretsFor(9n)), messageFrame(9n)]));
  await raw.whenClosed();
  expect(raw.rejection).toMatchObject({
    reason: 'notReady',
    text: 'member 9 is not yet in the member list of member 2; it is accepted once that list is up to date',
  });
  expect([boots.recorded, member.messages, secrets.known]).toEqual([[], [], before]);
});

test('a new member is accepted once a peer has heard of it, and is not advised to leave until then', async () => {
  const { member } = await startMember2();
  const secrets = new MemorySecrets(9n);
  const overrides = { secrets: () => secrets, membershipVersion: () => 3 };
  const joiner = await TestMember.listening(9n, [member.address], { overrides });
  joiner.peers.start(1, 9n);
  await until('a rejection', () => joiner.rejections.length > 0);
  member.peers.setPeers([joiner.address]);
  await until('a message', () => {
    joiner.sendNumber(2n, 1);
    return member.messages.length > 0;
  });
  expect(new Set([...joiner.rejections, ...member.rejections].map(({ reason }) => reason))).toEqual(
    new Set(['notReady']),
  );
});

const members: readonly [string, Partial<Hello>, SecretMap][] = [
  ['a member with its secret', { member: 1n, boot: 4 }, secretsFor(1n)],
  ['a new member', { member: 4n }, secretsFor(4n)],
  ['an unlisted member that shares a secret', { member: 9n, membershipVersion: 7 }, secretsFor(9n, 3n)],
];
test.each(members)('%s is accepted, and its secret is stored', async (_, overrides, presented) => {
  const { member, secrets } = await startMember2({}, { timings: { ...fastTimings, pingMs: 5_000 } });
  const id = overrides.member ?? 0n;
  const { url } = await startFakeAcceptor(acceptWith({ boot: 1, ...overrides }, testSecret(id)));
  const hello = encodeHello({ challenge: 1n, url, ...overrides });
  new RawPeer(member.port).send(Buffer.concat([hello, encodeSecrets(presented), messageFrame(id)]));
  await until('the message', () => member.messages.length === 1);
  expect(secrets.known.get(id)).toBe(testSecret(id));
  expect(member.boots.recorded).toEqual([[id, overrides.boot ?? 1]]);
});

test('secrets of unlisted members are not stored, and a stored one never changes', async () => {
  const { member, secrets } = await startMember2();
  const presented = new Map([...secretsFor(4n, 77n), [3n, testSecret(5n)]]);
  const dialer = new RawPeer(member.port).send(encodeHello({ member: 4n, challenge: 1n }));
  dialer.send(Buffer.concat([encodeSecrets(presented), messageFrame(4n)]));
  await until('the new secret', () => secrets.known.has(4n));
  expect(secrets.known).toEqual(secretsFor(2n, 1n, 3n, 4n));
});

/** Starts a server that responds to each hello with the result of `respond`. */
async function startFakeAcceptor(
  respond: (hello: Hello) => Buffer,
): Promise<{ url: string; hellos: Hello[]; received: Frame[] }> {
  const hellos: Hello[] = [];
  const received: Frame[] = [];
  const server = createServer((socket: Socket) => {
    const parser = new FrameParser(peerFirstFrameBytesMax);
    socket.on('error', () => {});
    socket.on('data', (chunk) => {
      parser.push(Buffer.from(chunk));
      for (let frame = parser.next(); frame !== undefined; frame = parser.next()) {
        if (typeof frame === 'string') throw new Error(frame);
        const hello = frame.type === 'hello' ? readHello(frame.body) : undefined;
        if (hello === undefined || 'reason' in hello) received.push(frame);
        else {
          hellos.push(hello);
          socket.write(respond(hello));
        }
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  return { url: `http://127.0.0.1:${(server.address() as { port: number }).port}`, hellos, received };
}

const rejectWith = (reason: RejectionReason, secret?: string) => (dialerHello: Hello) =>
  encodeFrame('refusal', (writer) => {
    const proof = secret === undefined ? undefined : computeProof(secret, dialerHello, reason);
    writeRejection(writer, { ...newRejection(reason, 'you are out'), proof });
  });

const rejections: readonly [RejectionReason, string | undefined, boolean][] = [
  ['removed', undefined, false],
  ['staleBoot', undefined, false],
  ['removed', testSecret(9n), false],
  ['removed', testSecret(2n), false],
  ['removed', testSecret(1n), true],
  ['staleBoot', testSecret(1n), true],
];
test.each(rejections)('the rejection %s, signed with secret %s, is fatal: %s', async (reason, secret, isFatal) => {
  const { url, hellos } = await startFakeAcceptor(rejectWith(reason, secret));
  const { member } = await startMember2({ 1: url });
  await until('three dial attempts', () => hellos.length >= 3);
  expect(member.rejections.map(({ fatal }) => fatal)).toContain(isFatal);
  expect(member.rejections.map(({ fatal }) => fatal)).not.toContain(!isFatal);
  expect(member.rejections[0]?.text).toMatch(isFatal ? /^you are out$/ : /^you are out; ignored, .* as member 1$/);
  expect(new Set(hellos.map(({ challenge }) => challenge)).size).toBe(hellos.length);
});

test('a proof with non-ASCII characters fails authentication without throwing', () => {
  const secrets = new MemorySecrets(1n, secretsFor(2n));
  const proof = 'é'.repeat(32);
  expect(checkProof(validHello, { ...validHello, proof }, secrets)?.reason).toBe('mark');
  expect(isAuthenticRejection(validHello, { reason: 'removed', text: '', proof }, secrets)).toBe(false);
});

test('a proof is bound to one hello and one reason', () => {
  const dialerHello: Hello = { ...validHello, challenge: 5n };
  const proofs = [
    computeProof(testSecret(1n), dialerHello),
    computeProof(testSecret(1n), dialerHello, 'removed'),
    computeProof(testSecret(1n), dialerHello, 'staleBoot'),
    computeProof(testSecret(1n), { ...dialerHello, challenge: 7n }, 'removed'),
    computeProof(testSecret(1n), { ...dialerHello, boot: 2 }, 'removed'),
    computeProof(testSecret(3n), dialerHello, 'removed'),
  ];
  expect(new Set(proofs).size).toBe(proofs.length);
});

const acceptWith = (overrides: Partial<Hello>, secret?: string) => (dialerHello: Hello) =>
  encodeFrame('hello', (writer) => {
    const proof = secret === undefined ? undefined : computeProof(secret, dialerHello);
    writeHello(writer, {
      ...validHello,
      member: dialerHello.target,
      target: dialerHello.member,
      boot: 1_000_000,
      proof,
      ...overrides,
    });
  });

test('an acceptor without a valid proof gets no secrets, and its boot is not recorded', async () => {
  const without = await startFakeAcceptor(acceptWith({}));
  const other = await startFakeAcceptor(acceptWith({}, testSecret(9n)));
  const { member, boots } = await startMember2({ 1: without.url, 3: other.url });
  await until('both handshakes', () => without.hellos.length > 1 && other.hellos.length > 1);
  expect([member.outgoing(1n).up, member.outgoing(3n).up]).toEqual([false, false]);
  expect([...without.received, ...other.received].filter(({ type }) => type === 'marks')).toEqual([]);
  expect(boots.recorded).toEqual([]);
});

test('secrets round-trip, and a long list is trimmed to the own and the newest', () => {
  const many = secretsFor(...Array.from({ length: 100 }, (_, i) => BigInt(i + 1)));
  const frame = encodeSecrets(many);
  expect(frame.length).toBeLessThanOrEqual(peerFirstFrameBytesMax);
  const presented = readSecrets(new ByteReader(frame.subarray(9)));
  expect([...(presented?.keys() ?? [])]).toEqual([1n, ...Array.from({ length: 31 }, (_, i) => BigInt(i + 70))]);
  expect(readSecrets(new ByteReader(encodeSecrets(secretsFor(1n, 2n)).subarray(9)))).toEqual(secretsFor(1n, 2n));
  expect(readSecrets(new ByteReader(frame.subarray(9, -1)))).toBeUndefined();
});

test.each([forgedRemoval, forgedBoot])('%o', (script) => script());

test('the proof of a staleBoot rejection covers the earlier tokens', () => {
  const ids = { clusterId: 1n, member: 2n, target: 3n, boot: 7, token: 4n, earlierTokens: [5n] };
  const sent: Hello = { purpose: 'messages', ...ids, ...localPeerInfo() };
  expect(computeProof('mark', { ...sent, earlierTokens: [6n] }, 'staleBoot')).not.toBe(
    computeProof('mark', sent, 'staleBoot'),
  );
});

test('the longest hello fits into a first frame', () => {
  const large = Number.MAX_SAFE_INTEGER;
  const info = { ...localPeerInfo('u'.repeat(512), large), release: 'r'.repeat(64) };
  const hello = encodeHello({ ...info, boot: large, proof: 'p'.repeat(64), earlierTokens: Array(32).fill(1n) });
  expect(hello.length).toBeGreaterThan(900);
  expect(hello.length).toBeLessThanOrEqual(peerFirstFrameBytesMax);
});

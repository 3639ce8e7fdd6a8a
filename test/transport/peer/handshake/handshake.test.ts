/** @module-tag slow */
import { createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import {
  peerConnectionsMax,
  peerFirstFrameBytesMax,
  unauthenticatedPeersPerAddressMax,
} from '../../../../src/base/limits.ts';
import { Prng } from '../../../../src/base/prng.ts';
import { type Hello, localPeerInfo, readHello, writeHello } from '../../../../src/transport/peer/handshake/hello.ts';
import {
  type RejectionReason,
  readRejection,
  writeRejection,
} from '../../../../src/transport/peer/handshake/rejection.ts';
import {
  checkAcceptor,
  checkDialer,
  type HandshakeContext,
  isFinalReason,
} from '../../../../src/transport/peer/handshake/validate.ts';
import { Peers } from '../../../../src/transport/peer/peers.ts';
import type { PeerTimings } from '../../../../src/transport/peer/timings.ts';
import { FrameParser } from '../../../../src/transport/peer/wire/frame.ts';
import {
  fastTimings,
  MemoryBoots,
  MemoryReceiver,
  MemorySecrets,
  startPair,
  TestMember,
  testCluster,
  unreachableUrl,
  until,
} from '../member.ts';
import { anyBytes, encodePeerMessage } from '../messages.ts';
import { encodeFrame, encodeHandshake, encodeHello, RawPeer, validHello } from '../raw.ts';
import { startSilentMember } from '../silent-member.ts';

const seed = Number(process.env['SEED'] ?? 1);

/** Starts member 2, which has seen boot 5 of member 1 and no boot of member 3. */
async function startAcceptor(timings: Partial<PeerTimings> = {}): Promise<TestMember> {
  const boots = new MemoryBoots();
  boots.boots.set(1n, 5);
  boots.tokens.set(1n, 0xaan);
  const peers = [
    { member: 1n, url: unreachableUrl },
    { member: 3n, url: unreachableUrl },
  ];
  const member = await TestMember.listening(2n, peers, {
    boots,
    timings: { handshakeMs: 300, logIntervalMs: 0, ...timings },
  });
  member.peers.start(1);
  return member;
}

/** The body of a hello frame, edited. */
function editedHello(edit: (body: Buffer) => Buffer): Buffer {
  const parser = new FrameParser(4096);
  parser.push(encodeHello({ boot: 5 }));
  const frame = parser.next();
  if (frame === undefined || typeof frame === 'string') throw new Error('a hello');
  const body = edit(Buffer.from(frame.body));
  return encodeFrame('hello', (writer) => writer.raw(body));
}

const message = encodeFrame('message', (writer) =>
  writer.raw(encodePeerMessage({ type: 'roundRequest', from: 1n, to: 2n, term: 1, boot: 1, context: 1 })),
);

const matrix: readonly [string, () => Buffer, RejectionReason, RegExp][] = [
  ['another cluster', () => encodeHello({ clusterId: 99n, boot: 5 }), 'clusterMismatch', /cluster id mismatch/],
  ['another target', () => encodeHello({ target: 3n, boot: 5 }), 'wrongTarget', /looking for member 3, this is 2/],
  ['itself', () => encodeHello({ member: 2n, boot: 5 }), 'selfDial', /talks to itself/],
  [
    'an unknown member',
    () => encodeHello({ member: 77n, boot: 5 }),
    'unknownMember',
    /member 4d is not in the cluster/,
  ],
  ['member 0', () => encodeHello({ member: 0n, boot: 5 }), 'malformed', /malformed/],
  ['an older copy', () => encodeHello({ boot: 4 }), 'staleBoot', /seen at start 5 and comes with start 4.*older copy/],
  [
    'an emptied directory',
    () => encodeHello({ boot: 1 }),
    'emptyReturn',
    /data directory is new, or a clone has run in its place/,
  ],
  ['no start at all', () => encodeHello({ boot: 0 }), 'emptyReturn', /comes with start 0/],
  [
    'a copy started beside it',
    () => encodeHello({ boot: 5, token: 0xbbn }),
    'staleBoot',
    /another start of that number/,
  ],
  [
    'a copy that has started since',
    () => encodeHello({ boot: 7, earlierTokens: [0xaan, 0xbbn] }),
    'staleBoot',
    /start 7, after another/,
  ],
  ['an older copy with a snapshot', () => encodeHello({ boot: 4, purpose: 'snapshot' }), 'staleBoot', /older copy/],
  [
    'another magic',
    () => editedHello((body) => Buffer.concat([Buffer.of(0), body.subarray(1)])),
    'notAPeer',
    /members/,
  ],
  [
    'another version',
    () => editedHello((body) => body.fill(9, 8, 9)),
    'release',
    /peer protocol 9.*upgrade the latter/,
  ],
  ['a version and nothing else', () => editedHello((body) => body.fill(9, 8, 9).subarray(0, 9)), 'release', /9/],
  ['another purpose', () => editedHello((body) => body.fill(7, 42, 43)), 'malformed', /malformed/],
  ['a hello without its clock', () => editedHello((body) => body.subarray(0, -2)), 'malformed', /malformed/],
  ['an endless URL', () => encodeHello({ boot: 5, url: `http://${'n'.repeat(512)}` }), 'malformed', /malformed/],
  ['an empty hello', () => editedHello((body) => body.subarray(0, 0)), 'notAPeer', /members/],
  ['a message before any hello', () => message, 'notAPeer', /no hello/],
];

test.each(matrix)('%s is rejected with a reason, and nothing after it is read', async (_, bytes, reason, text) => {
  const member = await startAcceptor();
  const recorded = member.boots.recorded.length;
  const raw = new RawPeer(member.port).send(Buffer.concat([bytes(), message, message]));
  await raw.whenClosed();
  expect(raw.rejection?.reason).toBe(reason);
  expect(raw.rejection?.text).toMatch(text);
  expect(member.rejections.filter((event) => event.rejectedSide === 'them' && event.reason === reason).length).toBe(1);
  expect(member.messages).toEqual([]);
  expect(member.lost).toEqual([]);
  expect(member.boots.recorded.length).toBe(recorded);
});

test('a valid dialer is accepted, and a new boot is persisted before any message is processed', async () => {
  const member = await startAcceptor();
  const before = new RawPeer(member.port).send(encodeHandshake({ boot: 5, token: 0xaan }));
  await before.whenResponded();
  expect(before.lastFrameType).toBe('hello');
  // A member that restarts has closed its connections.
  before.socket.destroy();
  await until('lost', () => member.lost.length === 1);
  let open = (): void => {};
  member.boots.gate = new Promise((resolve) => {
    open = resolve;
  });
  const raw = new RawPeer(member.port).send(Buffer.concat([encodeHandshake({ boot: 6 }), message]));
  const { url } = await startSilentMember({ boot: 6 });
  member.peers.setPeers([{ member: 1n, url }]);
  await until('the boot is being recorded', () => member.boots.highestBoot(1n) === 6);
  // The boot is not on disk yet, so a second connection of that boot waits too.
  const second = new RawPeer(member.port).send(Buffer.concat([encodeHandshake({ boot: 6 }), message]));
  await second.whenResponded();
  const older = new RawPeer(member.port).send(encodeHello({ boot: 5 }));
  await older.whenClosed();
  expect(older.rejection?.reason).toBe('staleBoot');
  expect(member.messages).toEqual([]);
  open();
  await until('the message', () => member.messages.length > 0);
  expect([raw.lastFrameType, second.lastFrameType]).toEqual(['hello', 'hello']);
  expect(member.boots.recorded).toContainEqual([1n, 6]);
  expect(member.lost).toEqual([1n]);
});

test('a dialer is rejected if its boot cannot be persisted', async () => {
  const member = await startAcceptor();
  member.boots.record = () => Promise.reject(new Error('disk full'));
  const raw = new RawPeer(member.port).send(encodeHandshake({ boot: 5 }));
  await raw.whenClosed();
  expect(raw.rejection?.reason).toBe('busy');
});

test('garbage, HTTP, TLS and gRPC on the peer port are closed without a message', async () => {
  const member = await startAcceptor();
  const inputs = [
    Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n'),
    Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
    Buffer.from('160301020001000001fc0303', 'hex'),
    Buffer.alloc(100_000, 0xff),
    Buffer.alloc(5_000),
    encodeHello({ boot: 5 }).subarray(4),
  ];
  for (const input of inputs) await new RawPeer(member.port).send(input).whenClosed();
  expect(member.messages).toEqual([]);
  expect(member.rejections.filter((event) => event.reason === 'notAPeer').length).toBe(inputs.length);
});

test('random first bytes never do more than close the connection', async () => {
  const member = await startAcceptor();
  const prng = new Prng(seed, 'handshake fuzz');
  const good = encodeHello({ boot: 5 });
  for (let batch = 0; batch < 20; batch++) {
    const dialers = Array.from({ length: 20 }, () => {
      const bytes = prng.chance(0.5) ? Buffer.from(anyBytes(prng, 300)) : Buffer.from(good);
      if (bytes.length > 0) bytes[prng.below(bytes.length)]! ^= 1 << prng.below(8);
      const raw = new RawPeer(member.port).send(bytes);
      raw.socket.end();
      return raw;
    });
    for (const raw of dialers) await raw.whenClosed();
    expect(
      dialers.every((raw) => raw.lastFrameType !== 'hello'),
      `seed ${seed} batch ${batch}`,
    ).toBe(true);
  }
  expect(member.messages).toEqual([]);
});

test('a first frame of more than 1 KiB is rejected by its length', async () => {
  const member = await startAcceptor();
  const raw = new RawPeer(member.port);
  raw.send(encodeFrame('hello', (writer) => writer.raw(Buffer.alloc(peerFirstFrameBytesMax))));
  await raw.whenClosed();
  expect(member.rejections.at(-1)?.text).toBe('frame too large');
});

test('a silent or incomplete handshake times out', async () => {
  const member = await startAcceptor();
  const silent = new RawPeer(member.port);
  const slow = new RawPeer(member.port).send(encodeHello({ boot: 5 }).subarray(0, 1));
  await silent.whenClosed();
  await slow.whenClosed();
  expect(silent.frames).toEqual([]);
  // Only the connection that sent something is logged.
  expect(member.rejections.map((event) => event.text)).toContain('handshake timed out');
  expect(member.peers.connections).toBe(0);
});

test('a hello may arrive one byte at a time', async () => {
  const member = await startAcceptor();
  const raw = new RawPeer(member.port);
  for (const byte of encodeHello({ boot: 5 })) {
    raw.send(Buffer.of(byte));
    await new Promise((resolve) => setImmediate(resolve));
  }
  await raw.whenResponded();
  expect(raw.lastFrameType).toBe('hello');
});

test('new connections evict unauthenticated ones, but not members', { tags: ['linux'] }, async () => {
  const { a, b } = await startPair({ b: { timings: { handshakeMs: 60_000 } } });
  const silent: RawPeer[] = [];
  for (let i = 0; i < peerConnectionsMax + 20; i++) {
    silent.push(new RawPeer(b.port, `127.0.0.${2 + Math.floor(i / 30)}`));
    if (i % 32 === 31) await until('connected', () => b.peers.connections > Math.min(i - 16, peerConnectionsMax - 2));
  }
  await until('the oldest are closed', () => silent.filter((raw) => raw.closed).length >= 21);
  expect(b.peers.connections).toBeLessThanOrEqual(peerConnectionsMax);
  expect(silent.at(-1)!.closed).toBe(false);
  a.sendNumber(2n, 1);
  await until('the message arrives', () => b.receivedNumbers().length === 1);
  const late = new RawPeer(b.port).send(encodeHello({ purpose: 'ask' }));
  await late.whenResponded();
  expect(late.frames[0]?.type).toBe('hello');
});

test('an address is limited to 32 unauthenticated connections, without affecting others', {
  tags: ['linux'],
}, async () => {
  const member = await startAcceptor({ handshakeMs: 60_000 });
  const other = new RawPeer(member.port, '127.0.0.2');
  await until('connected', () => member.peers.connections === 1);
  const crowd = Array.from({ length: unauthenticatedPeersPerAddressMax + 3 }, () => new RawPeer(member.port));
  await until('the oldest are closed', () => crowd.filter(({ closed }) => closed).length === 3);
  expect(member.peers.connections).toBe(1 + unauthenticatedPeersPerAddressMax);
  expect(other.closed).toBe(false);
});

test('a copy of a connected member is rejected as busy, and its boot is not recorded', async () => {
  const { a, b } = await startPair({ b: { timings: { logIntervalMs: 0 } } });
  const copy = new RawPeer(b.port).send(encodeHello({ boot: 9, token: 4n }));
  await copy.whenClosed();
  expect(copy.rejection).toMatchObject({ reason: 'busy' });
  expect(copy.rejection?.text).toMatch(
    /is here from 127\.0\.0\.1:\d+ at start 1 and comes with start 9 too.*copies of one data directory/,
  );
  expect(b.boots.highestBoot(1n)).toBe(1);
  a.sendNumber(2n, 1);
  await until('the original delivers a message', () => b.receivedNumbers().length === 1);
  expect(b.lost).toEqual([]);
});

const misbehaviour: readonly [string, Buffer, RegExp][] = [
  [
    'forges the sender',
    encodeFrame('message', (to) =>
      to.raw(encodePeerMessage({ type: 'heartbeat', from: 3n, to: 2n, term: 1, commit: 0, round: 0 })),
    ),
    /in the name of another member/,
  ],
  [
    'addresses another member',
    encodeFrame('message', (to) =>
      to.raw(encodePeerMessage({ type: 'heartbeat', from: 1n, to: 3n, term: 1, commit: 0, round: 0 })),
    ),
    /for another member/,
  ],
  ['sends no message', encodeFrame('message', (to) => to.raw(Buffer.of(99, 1, 2))), /unknown message type/],
  ['sends a hello again', encodeHello({ boot: 5 }), /unexpected hello frame/],
  ['sends a malformed message', encodeFrame('message', (to) => to.raw(Buffer.of(7, 1))), /malformed heartbeat/],
];

test.each(misbehaviour)('a member that %s is rejected', async (_, bytes, text) => {
  const member = await startAcceptor();
  const raw = new RawPeer(member.port).send(Buffer.concat([encodeHandshake({ boot: 5 }), message, bytes, message]));
  await raw.whenClosed();
  expect(member.messages.length).toBe(1);
  expect(raw.rejection).toMatchObject({ reason: 'badMessage' });
  expect(raw.rejection?.text).toMatch(text);
  expect(member.lost).toEqual([1n]);
});

test('a corrupt frame after the handshake closes the connection', async () => {
  const member = await startAcceptor();
  const bad = Buffer.from(message);
  bad[bad.length - 1]! ^= 1;
  const raw = new RawPeer(member.port).send(Buffer.concat([encodeHandshake({ boot: 5 }), message, bad, message]));
  await raw.whenClosed();
  expect(member.messages.length).toBe(1);
});

test('before start, only boot queries are served', async () => {
  const member = await TestMember.listening(2n, [{ member: 1n, url: unreachableUrl }], { fresh: true });
  const early = new RawPeer(member.port).send(encodeHello());
  await early.whenClosed();
  expect(early.rejection?.reason).toBe('notReady');
  const query = new RawPeer(member.port).send(encodeHello({ purpose: 'ask', boot: 0 }));
  await query.whenClosed();
  expect(query.frames.map((frame) => frame.type)).toEqual(['hello', 'askAnswer']);
  expect(member.boots.recorded).toEqual([]);
});

/** A fake member 2 that responds to every hello with `bytes`. */
async function impostor(bytes: Buffer): Promise<number> {
  const server = createServer((socket: Socket) => {
    socket.on('error', () => {});
    socket.once('data', () => socket.write(bytes));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  return (server.address() as { port: number }).port;
}

const responses: readonly [string, Buffer, RejectionReason][] = [
  ['of another cluster', encodeHello({ member: 2n, target: 1n, clusterId: 5n }), 'clusterMismatch'],
  ['of another member', encodeHello({ member: 3n, target: 1n }), 'wrongTarget'],
  ['to another member', encodeHello({ member: 2n, target: 3n }), 'wrongTarget'],
  ['of ourselves', encodeHello({ member: 1n, target: 1n }), 'selfDial'],
  ['of an older boot', encodeHello({ member: 2n, target: 1n, boot: 3 }), 'staleBoot'],
  ['for another purpose', encodeHello({ member: 2n, target: 1n, boot: 9, purpose: 'snapshot' }), 'malformed'],
  ['that is not a hello', encodeFrame('message', (to) => to.raw(Buffer.of(1))), 'notAPeer'],
];

test.each(responses)('the dialer rejects a response %s', async (_, bytes, reason) => {
  const port = await impostor(bytes);
  const boots = new MemoryBoots();
  boots.boots.set(2n, 4);
  const peers = [
    { member: 2n, url: `http://127.0.0.1:${port}` },
    { member: 3n, url: unreachableUrl },
  ];
  const member = await TestMember.listening(1n, peers, { boots });
  member.peers.start(1);
  await until('rejected', () => member.rejections.length > 0);
  expect(member.rejections[0]).toMatchObject({ rejectedSide: 'them', reason, fatal: false, member: 2n });
  expect(member.outgoing(2n).up).toBe(false);
});

test('a cluster id mismatch is not fatal: it is reported once, and the dialer retries', async () => {
  const other = await TestMember.listening(2n, [{ member: 1n, url: unreachableUrl }], {
    clusterId: 5n,
    timings: { logIntervalMs: 0 },
  });
  other.peers.start(1);
  const member = await TestMember.listening(1n, [other.address]);
  member.peers.start(1);
  await until('tried again', () => other.rejections.filter((event) => event.member === 1n).length >= 3);
  expect(member.rejections).toMatchObject([
    { rejectedSide: 'us', reason: 'clusterMismatch', fatal: false, member: 2n, address: other.address.url },
  ]);
  const [expected] = member.rejections;
  const ids = `member 1 is of cluster ${testCluster.toString(16)}, member 2 of cluster 5`;
  expect(expected?.text).toBe(
    `cluster id mismatch: ${ids}; stop the one that does not belong there, or correct its peer URL or --initial-cluster-token`,
  );
});

test('the dialer records the boot of the acceptor', async () => {
  const { a, b } = await startPair();
  expect(a.boots.highestBoot(2n)).toBe(1);
  expect(b.boots.highestBoot(1n)).toBe(1);
});

test('the link stays down until the dialer can persist the boot of the acceptor', async () => {
  const b = await TestMember.listening(2n, [{ member: 1n, url: unreachableUrl }]);
  b.peers.start(1);
  const boots = new MemoryBoots();
  const record = boots.record.bind(boots);
  let attempts = 0;
  boots.record = () => {
    attempts++;
    return Promise.reject(new Error('disk full'));
  };
  const a = await TestMember.listening(1n, [b.address], { boots });
  a.peers.start(1);
  await until('tried again', () => attempts >= 2);
  expect(a.outgoing(2n).up).toBe(false);
  const sent = await a.peers.sendSnapshot(
    { from: 1n, to: 2n, term: 1, meta: { index: 1, term: 1, configuration: { voters: [1n, 2n], learners: [] } } },
    (async function* () {})(),
  );
  expect(sent).toMatchObject({ ok: false, reason: 'cannot remember the start of member 2: disk full' });
  boots.record = record;
  await until('the link', () => a.outgoing(2n).up);
});

test('hellos and rejections round-trip', () => {
  const prng = new Prng(seed, 'hello');
  const body = (bytes: Buffer): Buffer => bytes.subarray(9);
  for (let i = 0; i < 500; i++) {
    const hello: Hello = {
      clusterId: prng.uint64(),
      member: prng.uint64() | 1n,
      target: prng.uint64(),
      boot: prng.uint32(),
      token: prng.uint64(),
      purpose: prng.pick(['messages', 'snapshot', 'ask'] as const),
      ...localPeerInfo(`http://n${prng.below(99)}:1`),
    };
    expect(readHello(body(encodeFrame('hello', (to) => writeHello(to, hello))))).toEqual(hello);
  }
  // The longest hello fits the first frame; a URL that would not is left out.
  for (const [bytes, expected] of [
    [512, 512],
    [513, 0],
  ] as const) {
    const longest = encodeHello({ boot: Number.MAX_SAFE_INTEGER, ...localPeerInfo('u'.repeat(bytes)) });
    expect(longest.length).toBeLessThanOrEqual(peerFirstFrameBytesMax);
    expect(readHello(body(longest))).toMatchObject({ url: 'u'.repeat(expected) });
  }
  const expected = { reason: 'staleBoot' as const, text: 'older, ü' };
  expect(readRejection(body(encodeFrame('refusal', (to) => writeRejection(to, expected))))).toEqual(expected);
  expect(readRejection(Buffer.of(200, 0))).toBeUndefined();
  // A rejection fits the first frame however long its text is.
  const long = encodeFrame('refusal', (to) => writeRejection(to, { reason: 'busy', text: 'ü€'.repeat(5_000) }));
  expect(long.length).toBeLessThanOrEqual(peerFirstFrameBytesMax);
});

test('dialer and acceptor apply the same validation', () => {
  const boots = new MemoryBoots();
  boots.boots.set(1n, 4);
  const own = { clusterId: 1n, self: 2n, boot: 3, token: 0n };
  const check = (member: bigint, boot: number, token: bigint) => boots.check(member, boot, token);
  const connectedBoot = (): undefined => undefined;
  const info = localPeerInfo();
  const local: HandshakeContext = {
    ...own,
    dataFormat: 1,
    info,
    isMember: (id: bigint) => id < 3n,
    highestBoot: () => 4,
    compareBoot: check,
    connectedBoot,
  };
  const hello: Hello = { ...validHello, clusterId: 1n, boot: 4, token: 7n };
  expect(checkDialer(hello, local)).toBeUndefined();
  expect(checkDialer({ ...hello, boot: 3 }, local)?.reason).toBe('staleBoot');
  expect(checkDialer({ ...hello, boot: 0, purpose: 'ask' }, { ...local, boot: 0 })).toBeUndefined();
  const dialerHello: Hello = { ...validHello, clusterId: 1n, member: 2n, target: 1n, boot: 3 };
  expect(checkAcceptor(hello, dialerHello, local)).toBeUndefined();
  expect(checkAcceptor({ ...hello, boot: 3 }, dialerHello, local)?.reason).toBe('staleBoot');
  const raw = { ...hello, member: 9n };
  const withMembershipVersion = (membershipVersion: number) => ({
    ...local,
    info: localPeerInfo('', membershipVersion),
  });
  expect(checkDialer({ ...raw, membershipVersion: 3 }, withMembershipVersion(3))?.reason).toBe('unknownMember');
  expect(checkDialer({ ...raw, membershipVersion: 2 }, withMembershipVersion(3))?.reason).toBe('removed');
  expect(checkDialer({ ...raw, membershipVersion: 4 }, withMembershipVersion(3))).toBeUndefined();
  expect(isFinalReason('removed', 9)).toBe(true);
  expect([isFinalReason('staleBoot', 9), isFinalReason('emptyReturn', 1), isFinalReason('emptyReturn', 2)]).toEqual([
    true,
    true,
    false,
  ]);
  const others = ['clusterMismatch', 'wrongTarget', 'notAPeer', 'busy', 'unknownMember', 'release'] as const;
  expect(others.some((reason) => isFinalReason(reason, 1))).toBe(false);
});

test('without a recorded token only the boot number is compared', async () => {
  const knownBoots = new MemoryBoots();
  await knownBoots.record(1n, 5, 0n);
  const secrets = new MemorySecrets(2n);
  const member = new Peers({
    getAddresses: () => [],
    clusterId: testCluster,
    member: 2n,
    peers: [{ member: 1n, url: unreachableUrl }],
    knownBoots,
    secrets: () => secrets,
    isNew: false,
    snapshots: new MemoryReceiver(),
    events: { onMessage: () => {}, onLinkLost: () => {}, onRejected: () => {} },
    timings: fastTimings,
  });
  onTestFinished(() => member.close());
  // Two addresses, one member.
  const ports = [await member.listen('127.0.0.1', 0), await member.listen('127.0.0.1', 0)];
  member.start(1, 9n);
  const responses = new Map<number, string | undefined>();
  for (const boot of [4, 5, 6]) {
    const raw = new RawPeer(ports[boot % 2]!).send(encodeHello({ boot, token: 3n }));
    await raw.whenResponded();
    responses.set(boot, raw.lastFrameType);
    raw.socket.destroy();
    await until('gone', () => member.connections === 0);
  }
  expect([...responses]).toEqual([
    [4, 'refusal'],
    [5, 'hello'],
    [6, 'hello'],
  ]);
});

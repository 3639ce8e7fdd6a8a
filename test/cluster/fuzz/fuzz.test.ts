/**
 * Sends random requests and peer messages to real members, and decoded random messages to an in-process node. Nothing
 * may crash. S2, R1, R3, D1: assertions cover only local state; invalid peer input is rejected without throwing. FUZZ
 * sets the number of in-process messages (a tenth of it, at most 100,000, goes over the network), and SEED the seed.
 * @module-tag slow
 */
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { metric } from '../../../cluster/launcher/member-process.ts';
import { retry, until } from '../../../cluster/launcher/poll.ts';
import { Prng } from '../../../src/base/prng.ts';
import { computeMemberId, initialMembership } from '../../../src/core/raft/confchange/bootstrap.ts';
import { decodeMembership } from '../../../src/core/raft/confchange/membership.ts';
import { decodeCommand } from '../../../src/core/store/commands/codec.ts';
import { declaredMethods, methodTypes } from '../../../src/server/api/wire/codec.ts';
import { errorText } from '../../../src/server/api/wire/errors.ts';
import { dataPaths, memberPaths } from '../../../src/storage/datadir/paths.ts';
import { PeerSecretsFile } from '../../../src/storage/datadir/peer-secrets.ts';
import { readBootQueryResponse } from '../../../src/transport/peer/boot-query.ts';
import { type Hello, localPeerInfo, readHello, writeHello } from '../../../src/transport/peer/handshake/hello.ts';
import { readRejection } from '../../../src/transport/peer/handshake/rejection.ts';
import { writeSecrets } from '../../../src/transport/peer/handshake/secrets.ts';
import type { ByteWriter } from '../../../src/transport/peer/wire/byte-writer.ts';
import { FrameParser, type FrameType, FrameWriter } from '../../../src/transport/peer/wire/frame.ts';
import { decodePeerMessage } from '../../../src/transport/peer/wire/message-codec.ts';
import {
  readSnapshotEnd,
  readSnapshotHeader,
  readSnapshotRecords,
} from '../../../src/transport/peer/wire/snapshot-codec.ts';
import { randomRequest } from '../../server/api/random-requests.ts';
import { mutateBytes } from '../../support/mutate-bytes.ts';
import { encodePeerMessage } from '../../transport/peer/messages.ts';
import {
  type GrpcConnection,
  http2Preface,
  http2PrefaceAndPing,
  openConnection,
  RawSocket,
  residentBytes,
  TestClient,
} from '../support/helpers.ts';
import { FuzzedNode, plausibleMessage } from './fuzzed-node.ts';
import { randomFrame } from './http2-frames.ts';

const inProcess = Number(process.env['FUZZ'] ?? 100_000);
const overWire = Math.min(100_000, Math.floor(inProcess / 10));
const seed = Number(process.env['SEED'] ?? 20_261_122);
const residentBytesMax = 600 * 1024 * 1024;
const limitMs = 120_000 + inProcess;
const blockingMethods = /^\/v3(lock|election)pb\./;

const open: ProcessCluster[] = [];
const openConnections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of openConnections.splice(0)) connection.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

test(`${overWire} requests to a live member`, { timeout: limitMs }, async () => {
  const random = new Prng(seed, 'requests');
  const cluster = await ProcessCluster.start({ members: 1, proxied: false, flags: ['--log-level=error'] });
  open.push(cluster);
  await cluster.ready(60_000);
  const [member] = cluster.members;
  if (member === undefined) throw new Error('a cluster of one has one member');
  openConnections.push(...Array.from({ length: 4 }, () => openConnection(member.endpoint)));
  const methods = [...declaredMethods()];
  // An alarm would block other requests. test/server/api/fuzz.test.ts fuzzes alarms and disarms them.
  const unary = methods
    .filter(([name, kind]) => kind === 'unary' && name !== '/etcdserverpb.Maintenance/Alarm')
    .map(([name]) => name);
  const streams = methods.filter(([, kind]) => kind === 'bidi_stream').map(([name]) => name);
  const counts = new Map<number, number>();
  let sent = 0;
  await Promise.all(
    Array.from({ length: 64 }, async (_, lane) => {
      const { client } = openConnections[lane % openConnections.length] as GrpcConnection;
      while (sent++ < overWire) {
        if (random.chance(0.02)) {
          const name = random.pick(streams);
          const stream = client.bidi(name);
          for (let left = random.below(5); left > 0; left--) {
            stream.write(randomRequest(methodTypes(name).request, random));
          }
          // Only the client ends a watch.
          stream.cancel();
          await stream.status;
          continue;
        }
        const name = random.pick(unary);
        // Locks and elections may block forever, and all their errors are Unknown, as in etcd.
        const mayBlock = blockingMethods.test(name);
        const timeoutMs = mayBlock ? 50 : 30_000;
        const response = await client.raw(name, randomRequest(methodTypes(name).request, random), {}, timeoutMs);
        const code = 'code' in response ? response.code : 0;
        counts.set(code, (counts.get(code) ?? 0) + 1);
        // An invalid action returns Unknown, as in etcd.
        if ('text' in response && response.text === errorText('unknownAction')) continue;
        // A bad request must not cause Unknown, Unavailable, DeadlineExceeded or DataLoss.
        if ([14, 15].includes(code) || (!mayBlock && [2, 4].includes(code))) {
          expect.fail(
            `seed ${seed}: ${name} → ${code} ${'text' in response ? response.text : ''}\n${member.logTail()}`,
          );
        }
      }
    }),
  );
  for (const code of [0, 3, 5, 11, 13]) expect(counts.get(code) ?? 0, `responses with code ${code}`).toBeGreaterThan(0);
  await retry(() => new TestClient((openConnections[0] as GrpcConnection).client).put('after'));
  expect(member.exits).toEqual([]);
  expect(residentBytes(member.pid)).toBeLessThan(residentBytesMax);
});

test(`${overWire} random HTTP/2 frames on the client port of a live member`, { timeout: limitMs }, async () => {
  const random = new Prng(seed, 'frames');
  const cluster = await ProcessCluster.start({ members: 1, proxied: false, flags: ['--log-level=error'] });
  open.push(cluster);
  await cluster.ready(60_000);
  const [member] = cluster.members;
  if (member === undefined) throw new Error('a cluster of one has one member');
  const paths = [...declaredMethods().keys(), '/', '/no.Such/Method'];
  for (let sent = 0, connections = 0; sent < overWire; connections++) {
    const plain = await RawSocket.connected(member.clientPort).catch((error: unknown) => {
      throw new Error(`seed ${seed}, connection ${connections}: ${String(error)}\n${member.logTail()}`);
    });
    plain.send(random.chance(0.7) ? http2PrefaceAndPing : http2Preface);
    const streams: number[] = [];
    for (let left = random.between(1, 200); left > 0 && !plain.closed; left--, sent++) {
      const burst = Array.from({ length: random.between(1, 6) }, () => randomFrame(random, streams, paths));
      const bytes = Buffer.concat(burst);
      plain.send(random.chance(0.05) ? mutateBytes(random, bytes) : bytes);
      if (random.chance(0.1)) await new Promise((resolve) => setImmediate(resolve));
    }
    if (random.chance(0.5)) plain.socket.end();
    else plain.destroy();
    expect(member.exits, `seed ${seed}, connection ${connections}: ${member.logTail()}`).toEqual([]);
  }
  openConnections.push(openConnection(member.endpoint));
  await retry(() => new TestClient((openConnections[0] as GrpcConnection).client).put('after'));
  expect(member.exits, member.logTail()).toEqual([]);
  expect(residentBytes(member.pid)).toBeLessThan(residentBytesMax);
});

test('unauthenticated and impersonating peers on the peer ports of a live cluster', {
  timeout: limitMs,
}, async () => {
  const random = new Prng(seed, 'peers');
  const cluster = await ProcessCluster.start({ proxied: false, flags: ['--log-level=error'] });
  open.push(cluster);
  await cluster.ready(60_000);
  const [first, second, third] = cluster.members;
  if (first === undefined || second === undefined || third === undefined) throw new Error('three members');
  const members = cluster.members.map(({ name, peerPort }) => {
    const peerUrls = [`http://127.0.0.1:${peerPort}`];
    return { id: computeMemberId(cluster.directory, name, peerUrls), name, peerUrls };
  });
  const { clusterId } = initialMembership(cluster.directory, members);
  const idOf = (name: string): bigint => members.find((member) => member.name === name)?.id ?? 0n;
  await third.stop('SIGKILL');
  const leaderChanges = () =>
    until(() => metric(first, 'etcd_server_leader_changes_seen_total'), 'the member serves its metrics');
  await cluster.leader();
  openConnections.push(openConnection(first.endpoint));
  const testClient = new TestClient((openConnections[0] as GrpcConnection).client);
  await retry(() => testClient.put('before'));

  // 1. Unauthenticated peers send corrupt hellos, corrupt frames or another cluster's ID. All are rejected without
  //    effect.
  const before = await leaderChanges();
  const hello = (overrides: Partial<Hello>): Buffer => {
    const good: Hello = {
      ...localPeerInfo(),
      clusterId,
      member: idOf('n3'),
      target: idOf('n1'),
      boot: 1_000,
      token: 7n,
      purpose: 'messages',
    };
    return frame('hello', (writer) => writeHello(writer, { ...good, ...overrides }));
  };
  const message = (to: bigint): Buffer => {
    const plain = encodePeerMessage(plausibleMessage(random, idOf('n3'), to, 4, 40));
    return frame('message', (writer) => writer.raw(random.chance(0.7) ? mutateBytes(random, plain) : plain));
  };
  for (let attempt = 0; attempt < 300; attempt++) {
    const socket = await RawSocket.connected(first.peerPort);
    const opening = random.pick([
      hello({ clusterId: random.uint64() }),
      hello({ member: random.uint64() }),
      hello({ target: random.uint64() }),
      hello({ boot: 0 }),
      hello({ boot: 1 }),
      mutateBytes(random, hello({ boot: 0 })),
      message(idOf('n1')),
    ]);
    socket.send(Buffer.concat([opening, message(idOf('n1')), message(idOf('n1'))]));
    if (random.chance(0.2)) socket.socket.end();
    expect(await socket.closedWithin(15_000), `seed ${seed}: unauthenticated peer ${attempt}`).toBe(true);
  }
  expect(await leaderChanges()).toBe(before);
  await retry(() => testClient.put('between'));

  // 2. A peer with a member's ID and secret sends all kinds of messages, many corrupt, and reconnects when it is
  //    dropped.
  const secrets = await PeerSecretsFile.open(memberPaths(dataPaths(third.dataDir).member).secrets, idOf('n3'));
  const secretsFrame = frame('marks', (writer) => writeSecrets(writer, secrets));
  let accepted = 0;
  for (let sent = 0, boot = 1_000; sent < overWire / 10; boot++) {
    const target = random.pick(['n1', 'n2']);
    const impostor = await RawSocket.connected(target === 'n1' ? first.peerPort : second.peerPort);
    impostor.send(Buffer.concat([hello({ target: idOf(target), boot, challenge: 9n }), secretsFrame]));
    for (let left = random.between(1, 40); left > 0 && !impostor.closed; left--, sent++) {
      impostor.send(message(idOf(target)));
      if (random.chance(0.05)) await new Promise((resolve) => setImmediate(resolve));
    }
    impostor.socket.end();
    await impostor.closedWithin(15_000);
    if (impostor.received[8] === 1) accepted++;
  }
  expect(accepted).toBeGreaterThan(0);
  for (const member of [first, second]) {
    expect(member.exits, member.logTail()).toEqual([]);
    expect(residentBytes(member.pid)).toBeLessThan(residentBytesMax);
  }
  // A leader is elected even if the terms were driven up.
  await retry(() => testClient.put('after'), 60_000);
});

test(`${inProcess} messages and frames, in process`, { timeout: limitMs }, () => {
  const random = new Prng(seed, 'messages');
  const readers: readonly ((bytes: Buffer) => unknown)[] = [
    (bytes) => readHello(bytes),
    (bytes) => readRejection(bytes),
    (bytes) => readBootQueryResponse(bytes),
    (bytes) => readSnapshotHeader(bytes),
    (bytes) => readSnapshotRecords(bytes, false),
    (bytes) => readSnapshotEnd(bytes),
    (bytes) => decodeMembership(bytes),
    (bytes) => decodeCommand(bytes),
    (bytes) => decodePeerMessage(bytes, true),
  ];
  let node = new FuzzedNode(random);
  let delivered = 0;
  const counts = new Map<string, number>();
  for (let sent = 0; sent < inProcess; sent++) {
    const from = random.pick([2n, 3n]);
    // Well-formed messages from a faulty member, with either nearly correct or arbitrary content.
    const original = random.chance(0.5)
      ? node.nearlyValidMessage(random, from)
      : plausibleMessage(random, from, 1n, node.term + 2, node.lastIndex + 3);
    let raw = encodePeerMessage(original);
    if (random.chance(0.4)) raw = mutateBytes(random, raw);
    const what = `seed ${seed}, message ${sent}: ${raw.toString('hex')}`;
    try {
      const decoded = decodePeerMessage(raw, true);
      if (decoded.ok && decoded.message.from === from && decoded.message.to === 1n) {
        delivered++;
        counts.set(decoded.message.type, (counts.get(decoded.message.type) ?? 0) + 1);
        node.receive(decoded.message);
      }
      random.pick(readers)(raw);
      if (sent % 16 === 0) fuzzFrameParser(random, raw);
    } catch (error) {
      expect.fail(`${what}\n${JSON.stringify(original, printable)}\n${error instanceof Error ? error.stack : error}`);
    }
    // Start over, because a huge term or a long log adds no coverage.
    if (sent % 1_000 === 999) node = new FuzzedNode(random);
  }
  expect(delivered).toBeGreaterThan(inProcess / 3);
  expect(counts.size).toBe(21);
});

/** Feeds the parser a stream of frames that is corrupted and split at random offsets. */
function fuzzFrameParser(random: Prng, body: Buffer): void {
  const parser = new FrameParser(1024 * 1024);
  let bytes: Buffer = Buffer.concat([
    frame('message', (writer) => writer.raw(body)),
    frame('ping', (writer) => writer.f64(1)),
  ]);
  if (random.chance(0.8)) bytes = mutateBytes(random, bytes);
  for (let at = 0; at < bytes.length;) {
    const end = at + random.between(1, 64);
    parser.push(bytes.subarray(at, end));
    at = end;
    for (let next = parser.next(); next !== undefined && typeof next !== 'string'; next = parser.next()) {
      expect(next.body.length).toBeLessThanOrEqual(bytes.length);
    }
  }
}

function frame(type: FrameType, fill: (writer: ByteWriter) => void): Buffer {
  const encoded = new FrameWriter().frame(type, fill);
  if (encoded === undefined) throw new Error('a frame of the fuzzer is too large');
  return Buffer.concat([...encoded.pieces]);
}

const printable = (_key: string, value: unknown): unknown => (typeof value === 'bigint' ? `${value}` : value);

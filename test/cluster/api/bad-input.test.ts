/**
 * Invalid input sent to a real member. Each case gets its expected response, the member survives with bounded memory,
 * and other clients are unaffected. CONNECTIONS sets the number of idle connections.
 * @module-tag slow
 */
import { connect as connectHttp2 } from 'node:http2';
import { setTimeout as pause } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { type MemberProcess, metric } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { watchersPerStreamMax } from '../../../src/base/limits.ts';
import type { Sparse, WireType } from '../../../src/server/api/wire/codec.ts';
import { toInt64, toNumber } from '../../../src/server/api/wire/int64.ts';
import { type RequestOp, type TxnRequest, wire } from '../../../src/server/api/wire/messages.ts';
import { bytes, type Status } from '../../server/api/wire-client.ts';
import {
  type GrpcConnection,
  http2Frame,
  http2Preface,
  http2PrefaceAndPing,
  openConnection,
  RawSocket,
  residentBytes,
  TestClient,
} from '../support/helpers.ts';

const idleConnections = Number(process.env['CONNECTIONS'] ?? 1_000);
const mebibyte = 1024 * 1024;
const residentBytesMax = 700 * mebibyte;
const int64Max = 2n ** 63n - 1n;

let cluster: ProcessCluster;
let member: MemberProcess;
let connection: GrpcConnection;
let client: TestClient;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ members: 1, proxied: false });
  member = cluster.members[0] as MemberProcess;
  await cluster.ready(60_000);
  connection = openConnection(member.endpoint);
  client = new TestClient(connection.client);
});
afterAll(async () => {
  connection.close();
  await cluster.stop();
});

/** Asserts that the member is running, still the leader, serving, and within its memory limit. */
async function expectHealthy(): Promise<void> {
  expect(member.exits, member.logTail()).toEqual([]);
  await retry(() => client.put('alive'), 10_000);
  await expect.poll(() => metric(member, 'etcd_server_leader_changes_seen_total')).toBe(1);
  expect(residentBytes(member.pid)).toBeLessThan(residentBytesMax);
}

async function statusOf(path: string, request: Uint8Array): Promise<Status> {
  const response = await connection.client.raw(path, request, {}, 30_000);
  return 'code' in response ? response : { code: 0, text: '' };
}

const encodeTxn = (message: Sparse<TxnRequest>): Uint8Array => wire.TxnRequest.encode(message);
const putOp = (key: string): Sparse<RequestOp> => ({ requestPut: { key: bytes(key), value: bytes('v') } });
const encode = <T>(type: WireType<T>, message: Sparse<T>): Uint8Array => type.encode(message);

/** Encodes nested transactions from the inside out, to avoid recursion. */
function encodeNestedTxn(depth: number): Uint8Array {
  let inner: Buffer = Buffer.alloc(0);
  for (let i = 0; i < depth; i++) {
    const op = Buffer.concat([Buffer.of(0x22), varint(inner.length), inner]);
    inner = Buffer.concat([Buffer.of(0x12), varint(op.length), op]);
  }
  return inner;
}

function varint(value: number): Buffer {
  const out: number[] = [];
  let left = value;
  for (; left >= 0x80; left = Math.floor(left / 128)) out.push((left % 128) | 0x80);
  out.push(left);
  return Buffer.from(out);
}

const kv = '/etcdserverpb.KV';
const lease = '/etcdserverpb.Lease';

describe('invalid requests fail with etcd’s code and message', () => {
  const rows: readonly (readonly [string, string, () => Uint8Array, number, string | RegExp])[] = [
    [
      'empty key',
      `${kv}/Put`,
      () => encode(wire.PutRequest, { value: bytes('v') }),
      3,
      'etcdserver: key is not provided',
    ],
    ['empty key in a range', `${kv}/Range`, () => encode(wire.RangeRequest, {}), 3, 'etcdserver: key is not provided'],
    [
      'unknown lease',
      `${kv}/Put`,
      () => encode(wire.PutRequest, { key: bytes('k'), lease: 77 }),
      5,
      'etcdserver: requested lease not found',
    ],
    [
      'revoke of an unknown lease',
      `${lease}/LeaseRevoke`,
      () => encode(wire.LeaseRevokeRequest, { ID: 77 }),
      5,
      'etcdserver: requested lease not found',
    ],
    [
      'TTL above 9e9',
      `${lease}/LeaseGrant`,
      () => encode(wire.LeaseGrantRequest, { TTL: 9_000_000_001 }),
      11,
      'etcdserver: too large lease TTL',
    ],
    [
      'the largest int64 as TTL',
      `${lease}/LeaseGrant`,
      () => encode(wire.LeaseGrantRequest, { TTL: toInt64(int64Max) }),
      11,
      'etcdserver: too large lease TTL',
    ],
    [
      '129 operations',
      `${kv}/Txn`,
      () => encodeTxn({ success: Array.from({ length: 129 }, (_, i) => putOp(`k${i}`)) }),
      3,
      'etcdserver: too many operations in txn request',
    ],
    [
      'a key put twice',
      `${kv}/Txn`,
      () => encodeTxn({ success: [putOp('k'), putOp('k')] }),
      3,
      'etcdserver: duplicate key given in txn request',
    ],
    ['txns 130 deep', `${kv}/Txn`, () => encodeNestedTxn(130), 3, 'etcdserver: too many operations in txn request'],
    ['txns 1,000 deep', `${kv}/Txn`, () => encodeNestedTxn(1_000), 3, 'etcdserver: too many operations in txn request'],
    [
      'txns 20,000 deep',
      `${kv}/Txn`,
      () => encodeNestedTxn(20_000),
      3,
      'etcdserver: too many operations in txn request',
    ],
    [
      'unknown sort',
      `${kv}/Range`,
      () => encode(wire.RangeRequest, { key: bytes('k'), sortOrder: -1 }),
      3,
      'etcdserver: invalid sort option',
    ],
    [
      'a future revision',
      `${kv}/Range`,
      () => encode(wire.RangeRequest, { key: bytes('k'), revision: 2 ** 53 - 1 }),
      11,
      'etcdserver: mvcc: required revision is a future revision',
    ],
    [
      'just over 1.5 MiB',
      `${kv}/Put`,
      () => encode(wire.PutRequest, { key: bytes('k'), value: Buffer.alloc(1_572_865) }),
      3,
      'etcdserver: request is too large',
    ],
    [
      '8 MiB',
      `${kv}/Put`,
      () => encode(wire.PutRequest, { key: bytes('k'), value: Buffer.alloc(8 * mebibyte) }),
      8,
      /larger than max/,
    ],
    [
      'half a message',
      `${kv}/Put`,
      () => encode(wire.PutRequest, { key: bytes('a key of some length') }).subarray(0, 9),
      13,
      'grpc: error unmarshalling request',
    ],
    [
      'a wrong wire type: no such field',
      `${kv}/Put`,
      () => Buffer.from([0x0d, 1, 2, 3, 4]),
      3,
      'etcdserver: key is not provided',
    ],
    [
      'a length of 2 GB',
      `${kv}/Put`,
      () => Buffer.from([0x0a, 0xff, 0xff, 0xff, 0xff, 0x07, 0x61]),
      13,
      'grpc: error unmarshalling request',
    ],
    ['a varint that never ends', `${kv}/Put`, () => Buffer.alloc(64, 0xff), 13, 'grpc: error unmarshalling request'],
    ['no such method', `${kv}/Nothing`, () => Buffer.alloc(0), 12, /./],
  ];
  for (const [name, path, request, code, text] of rows) {
    test(name, async () => {
      const status = await statusOf(path, request());
      expect(status.code, status.text).toBe(code);
      if (typeof text === 'string') expect(status.text).toBe(text);
      else expect(status.text).toMatch(text);
      expect(await client.count('k', 'l'), 'no partial effect').toBe(0);
    });
  }
  test('the member is still healthy afterwards', expectHealthy);
});

describe('unusual requests that are accepted', () => {
  test('zero and negative TTLs are raised to the minimum, and TTLs beyond setTimeout’s range work', async () => {
    for (const ttl of [0, -1, -(2 ** 53) + 1]) {
      const id = await client.grant(ttl);
      const { granted, ttl: left } = await client.timeToLive(id);
      expect(granted).toBe(2);
      expect(left).toBeGreaterThanOrEqual(0);
    }
    for (const ttl of [2_147_484, 30 * 86_400, 9_000_000_000]) {
      const id = await client.grant(ttl);
      const found = await client.timeToLive(id);
      expect(found.granted).toBe(ttl);
      expect(found.ttl).toBeGreaterThan(ttl - 100);
      expect(found.ttl).toBeLessThanOrEqual(Math.ceil(ttl * 1.002));
    }
  });

  test('lease IDs at both ends of the int64 range can be granted once', async () => {
    for (const id of [1n, -1n, int64Max, -(2n ** 63n)]) {
      expect(await client.grant(60, id)).toBe(id);
      const again = await statusOf(`${lease}/LeaseGrant`, encode(wire.LeaseGrantRequest, { TTL: 60, ID: toInt64(id) }));
      expect(again).toEqual({ code: 9, text: 'etcdserver: lease already exists' });
      await client.put(`by/${id}`, 'x', id);
      expect((await client.timeToLive(id)).keys).toEqual([`by/${id}`]);
      await client.revoke(id);
    }
    expect(await client.count('by/', 'by0')).toBe(0);
  });

  test('a keep-alive of an unknown lease is TTL 0 on a stream that stays open', async () => {
    const stream = connection.client.keepAlive();
    stream.send({ ID: 4711 });
    expect(toNumber((await stream.next()).TTL)).toBe(0);
    const id = await client.grant(60);
    stream.send({ ID: toInt64(id) });
    expect(toNumber((await stream.next()).TTL)).toBe(60);
    stream.raw.end();
    expect((await stream.raw.status).code).toBe(0);
  });

  test('unknown fields, a oneof twice, range_end below key, a negative limit', async () => {
    const unknown = Buffer.concat([encode(wire.PutRequest, { key: bytes('u/1') }), Buffer.from([0xfa, 0x3f, 2, 1, 2])]);
    expect((await statusOf(`${kv}/Put`, unknown)).code).toBe(0);
    const twice = Buffer.concat([
      Buffer.from([0x12, 7, 0x0a, 5, 0x0a, 3]),
      bytes('u/9'),
      encodeTxn({ success: [putOp('u/2')] }),
    ]);
    expect((await statusOf(`${kv}/Txn`, twice)).code).toBe(0);
    expect(await client.count('u/', 'u0')).toBe(2);
    expect(await client.count('u0', 'u/')).toBe(0);
    const negative = encode(wire.RangeRequest, { key: bytes('u/'), rangeEnd: bytes('u0'), limit: -5 });
    expect((await statusOf(`${kv}/Range`, negative)).code).toBe(0);
  });

  test('keys are bytes: not UTF-8, NUL, 1 MiB long, and sorted as bytes', async () => {
    // As UTF-16 the second sorts before the first.
    const keys = [Buffer.from('b/\u{ff61}'), Buffer.from('b/\u{1f600}'), Buffer.from([0x62, 0x2f, 0xff, 0xfe, 0])];
    const long = Buffer.concat([Buffer.from('b/'), Buffer.alloc(mebibyte, 'z')]);
    for (const key of [...keys, long]) {
      expect((await statusOf(`${kv}/Put`, encode(wire.PutRequest, { key, value: key.subarray(0, 9) }))).code).toBe(0);
    }
    const request = { key: bytes('b/'), rangeEnd: bytes('b0'), keysOnly: true };
    const found = await connection.client.call(`${kv}/Range`, wire.RangeRequest, wire.RangeResponse, request);
    const sorted = [...keys, long].sort(Buffer.compare);
    expect(found.kvs.map(({ key }) => Buffer.from(key).equals(sorted.shift() as Buffer))).toEqual([
      true,
      true,
      true,
      true,
    ]);
  });

  test('a request with an expired deadline fails immediately and is not applied', async () => {
    for (const timeout of ['0n', '0m', '0S', '1n', '999u']) {
      const session = connectHttp2(`http://${member.endpoint}`);
      const request = session.request({
        ':method': 'POST',
        ':path': `${kv}/Put`,
        'content-type': 'application/grpc',
        te: 'trailers',
        'grpc-timeout': timeout,
      });
      const body = encode(wire.PutRequest, { key: bytes(`d/${timeout}`) });
      request.end(Buffer.concat([Buffer.from([0, 0, 0, 0, body.length]), body]));
      const status = await new Promise((resolve) => {
        for (const event of ['response', 'trailers'] as const) {
          request.on(
            event,
            (header: Record<string, unknown>) => header['grpc-status'] && resolve(header['grpc-status']),
          );
        }
        request.resume();
      });
      expect(status, timeout).toBe('4');
      session.destroy();
      expect(await client.count(`d/${timeout}`)).toBe(0);
    }
    const noDeadline = await connection.client.raw(
      `${kv}/Put`,
      encode(wire.PutRequest, { key: bytes('d/') }),
      {},
      Infinity,
    );
    expect('code' in noDeadline).toBe(false);
    await expectHealthy();
  });

  test('requests with deadlines of a few milliseconds are applied at most once', async () => {
    await Promise.all(
      Array.from({ length: 300 }, async (_, i) => {
        await connection.client.raw(`${kv}/Put`, encode(wire.PutRequest, { key: bytes(`c/${i}`) }), {}, i % 6);
      }),
    );
    const response = await connection.client.call(`${kv}/Range`, wire.RangeRequest, wire.RangeResponse, {
      key: bytes('c/'),
      rangeEnd: bytes('c0'),
    });
    for (const found of response.kvs) expect(toNumber(found.version)).toBe(1);
    await expectHealthy();
  });
});

describe('malformed message framing', () => {
  /** Sends a raw RPC on a new connection. Returns its gRPC status, or how the stream ended. */
  function rawCall(body: Uint8Array, headers: Record<string, string> = {}, ends = true): Promise<string> {
    const session = connectHttp2(`http://${member.endpoint}`);
    session.on('error', () => {});
    return new Promise<string>((resolve) => {
      const stream = session.request({
        ':method': 'POST',
        ':path': `${kv}/Put`,
        'content-type': 'application/grpc',
        te: 'trailers',
        ...headers,
      });
      stream.on('response', (header) => {
        if (header['grpc-status'] !== undefined) resolve(String(header['grpc-status']));
      });
      stream.on('trailers', (trailers) => resolve(String(trailers['grpc-status'])));
      stream.on('error', () => resolve('reset'));
      stream.on('close', () => resolve('closed'));
      stream.resume();
      if (ends) stream.end(body);
      else stream.write(body);
      setTimeout(() => resolve('waiting'), 3_000).unref();
    }).finally(() => session.destroy());
  }
  const framed = (compressed: number, length: number, body: Uint8Array): Buffer => {
    const header = Buffer.alloc(5);
    header[0] = compressed;
    header.writeUInt32BE(length, 1);
    return Buffer.concat([header, body]);
  };

  test('a declared length of 4 GiB is rejected without allocating it', async () => {
    const before = residentBytes(member.pid);
    const ends = await Promise.all(
      Array.from({ length: 20 }, () => rawCall(framed(0, 0xffff_ffff, Buffer.from('abc')), {}, false)),
    );
    expect(new Set(ends)).toEqual(new Set(['8']));
    expect(residentBytes(member.pid) - before).toBeLessThan(100 * mebibyte);
    await expectHealthy();
  });

  test('a 1000:1 gzip bomb is decompressed only up to the message limit, and rejected', async () => {
    const bomb = gzipSync(Buffer.alloc(256 * mebibyte), { level: 9 });
    expect(bomb.length).toBeLessThan(mebibyte);
    const before = residentBytes(member.pid);
    const ends = await Promise.all(
      Array.from({ length: 4 }, () => rawCall(framed(1, bomb.length, bomb), { 'grpc-encoding': 'gzip' })),
    );
    expect(new Set(ends)).toEqual(new Set(['8']));
    expect(residentBytes(member.pid) - before).toBeLessThan(100 * mebibyte);
    await expectHealthy();
  });

  test('no frame, half a frame, a wrong content type, a wrong path', async () => {
    expect(await rawCall(Buffer.alloc(0))).not.toBe('0');
    expect(await rawCall(framed(0, 10, Buffer.from('abc')))).not.toBe('0');
    expect(await rawCall(framed(0, 0, Buffer.alloc(0)), { 'content-type': 'text/html' })).not.toBe('0');
    expect(await rawCall(framed(0, 0, Buffer.alloc(0)), { ':path': '/\0/%00' })).not.toBe('0');
    await expectHealthy();
  });
});

describe('connections that do not speak gRPC', () => {
  const openings: readonly (readonly [string, Uint8Array | string])[] = [
    ['TLS', Buffer.from([22, 3, 1, 0, 200, 1, 0, 0, 196, 3, 3, ...new Array<number>(196).fill(7)])],
    ['garbage', Buffer.alloc(200, 0xee)],
    ['HTTP/1.1 with a malformed header', 'GET / HTTP/1.1\r\nno colon here\r\n\r\n'],
    ['a header of 64 KiB', `GET / HTTP/1.1\r\nx: ${'y'.repeat(65_536)}\r\n\r\n`],
    ['a corrupt preface', 'PRI * HTTP/2.0\r\n\r\nSX\r\n\r\n'],
    [
      'a preface, then no settings',
      Buffer.concat([http2Preface.subarray(0, 24), http2Frame(6, 0, 0, Buffer.alloc(8))]),
    ],
  ];
  for (const [name, opening] of openings) {
    test(`${name}: closed at once`, async () => {
      const socket = await RawSocket.connected(member.clientPort);
      socket.send(opening);
      expect(await socket.closedWithin(10_000)).toBe(true);
    });
  }

  test('silent and very slow connections are closed after about 10 s', async () => {
    const silent = await RawSocket.connected(member.clientPort);
    const preface = await RawSocket.connected(member.clientPort);
    preface.send(http2Preface.subarray(0, 24));
    const slow = await RawSocket.connected(member.clientPort);
    const header = 'GET /health HTTP/1.1\r\nHost: a\r\n\r\n';
    let at = 0;
    const drip = setInterval(() => slow.send(header.charAt(at++ % 20)), 1_000);
    const peer = await RawSocket.connected(member.peerPort);
    for (const each of [silent, preface, slow, peer]) expect(await each.closedWithin(20_000)).toBe(true);
    clearInterval(drip);
  });

  test(`${idleConnections} idle connections use little memory and do not block other clients`, async () => {
    const before = residentBytes(member.pid);
    const idle = await Promise.all(
      Array.from({ length: idleConnections }, () => RawSocket.connected(member.clientPort)),
    );
    await expectHealthy();
    expect(residentBytes(member.pid) - before).toBeLessThan(idleConnections * 64 * 1024 + 50 * mebibyte);
    for (const each of idle) each.destroy();
  });

  test('the peer port closes connections that send HTTP, garbage or an oversized frame', async () => {
    for (const opening of [
      'GET / HTTP/1.1\r\n\r\n',
      Buffer.alloc(2_000, 1),
      http2Preface,
      Buffer.from([0, 0, 0, 0, 255, 255, 255, 127, 1]),
    ]) {
      const socket = await RawSocket.connected(member.peerPort);
      socket.send(opening);
      expect(await socket.closedWithin(10_000)).toBe(true);
    }
    await expectHealthy();
  });
});

describe('HTTP/2 frame floods', () => {
  const headers = Buffer.from([0x83, 0x86, 0x84, 0x41, 0x01, 0x61]);
  const openStream = (stream: number): Buffer => http2Frame(1, 4, stream, headers);
  const floods: readonly (readonly [string, (i: number) => Buffer])[] = [
    [
      'rapid reset',
      (i) => Buffer.concat([openStream(2 * i + 1), http2Frame(3, 0, 2 * i + 1, Buffer.from([0, 0, 0, 8]))]),
    ],
    ['endless CONTINUATION', (i) => http2Frame(i === 0 ? 1 : 9, 0, 1, Buffer.alloc(8_000, 0x40))],
    ['PING', (i) => http2Frame(6, 0, 0, Buffer.alloc(8, i))],
    ['SETTINGS', () => http2Frame(4, 0, 0, Buffer.from([0, 4, 0, 0, 255, 255]))],
    ['WINDOW_UPDATE of 0', (i) => Buffer.concat([openStream(2 * i + 1), http2Frame(8, 0, 2 * i + 1, Buffer.alloc(4))])],
    ['malformed HEADERS', (i) => http2Frame(1, 4, 2 * i + 1, Buffer.from([0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]))],
    [
      'HPACK bomb',
      (i) =>
        http2Frame(
          1,
          4,
          2 * i + 1,
          Buffer.concat([
            Buffer.from([0x40, 1, 0x61, 0x7f, 0xa1, 0x1e]),
            Buffer.alloc(4_000, 0x62),
            Buffer.alloc(4_000, 0xbe),
          ]),
        ),
    ],
  ];
  /** Sends frames for `forMs` or until the member disconnects, and checks that another client is still served. */
  async function flood(
    port: number,
    makeFrame: (i: number) => Buffer,
    forMs: number,
    otherClient: TestClient,
  ): Promise<void> {
    const socket = await RawSocket.connected(port);
    socket.send(http2PrefaceAndPing);
    const endMs = performance.now() + forMs;
    for (let i = 0; performance.now() < endMs && !socket.closed && i < 50_000;) {
      const burst = Array.from({ length: 100 }, () => makeFrame(i++));
      socket.send(Buffer.concat(burst));
      if (i % 5_000 === 0) await retry(() => otherClient.put('alive'), 10_000);
      await new Promise((resolve) => setImmediate(resolve));
    }
    socket.destroy();
  }

  for (const [name, makeFrame] of floods) {
    test(name, async () => {
      await flood(member.clientPort, makeFrame, 1_000, client);
      await expectHealthy();
    });
  }

  test('repeated floods at the leader cause no election', async () => {
    const three = await ProcessCluster.start({ proxied: false });
    try {
      await three.ready(60_000);
      const leader = await three.leader();
      const elections = (): Promise<unknown[]> =>
        Promise.all(three.members.map((each) => metric(each, 'etcd_server_leader_changes_seen_total')));
      const leaderConnection = openConnection(leader.endpoint);
      const otherClient = new TestClient(leaderConnection.client);
      await retry(() => otherClient.put('alive'));
      const before = await elections();
      const endMs = performance.now() + 5_000;
      const again = async (makeFrame: (i: number) => Buffer): Promise<void> => {
        while (performance.now() < endMs) {
          await flood(leader.clientPort, makeFrame, endMs - performance.now(), otherClient);
        }
      };
      await Promise.all(floods.map(([, makeFrame]) => again(makeFrame)));
      expect(await elections()).toEqual(before);
      expect(await three.leader()).toBe(leader);
      leaderConnection.close();
    } finally {
      await three.stop();
    }
  });
});

describe('watches', () => {
  test(`watcher ${watchersPerStreamMax + 1} on a stream is rejected, and the others keep working`, async () => {
    const stream = connection.client.watch();
    for (let i = 0; i <= watchersPerStreamMax; i++) stream.send({ createRequest: { key: bytes(`w/${i}`) } });
    let created = 0;
    for (;;) {
      const response = await stream.next();
      if (response.canceled) {
        expect(response.cancelReason).toBe('etcdserver: too many watchers');
        break;
      }
      if (response.created) created++;
    }
    expect(created).toBe(watchersPerStreamMax);
    await client.put('w/17');
    let response = await stream.next();
    while (response.events.length === 0) response = await stream.next();
    expect(Buffer.from(response.events[0]?.kv?.key ?? []).toString()).toBe('w/17');
    stream.raw.cancel();
    await expectHealthy();
  });

  test('a watcher that never reads neither blocks others nor exhausts memory', async () => {
    const stalled = openConnection(member.endpoint);
    const stream = stalled.client.watch();
    stream.send({ createRequest: { key: bytes('f/'), rangeEnd: bytes('f0') } });
    expect((await stream.next()).created).toBe(true);
    stream.raw.stream.pause();
    const before = residentBytes(member.pid);
    const value = Buffer.alloc(512 * 1024, 7);
    for (let i = 0; i < 60; i++) await client.put('f/1', value);
    // The history itself holds 30 MiB; a second copy of all of it would show.
    expect(residentBytes(member.pid) - before).toBeLessThan(200 * mebibyte);
    stream.raw.cancel();
    stalled.close();
    await expectHealthy();
  });
});

test('two SIGTERMs under load: a clean exit', async () => {
  let stopped = false;
  const load = Promise.all(
    Array.from({ length: 8 }, async (_, i) => {
      while (!stopped) await client.put(`end/${i}`).catch(() => {});
    }),
  );
  await pause(200);
  member.signal('SIGTERM');
  await pause(20);
  await member.stop('SIGTERM');
  stopped = true;
  await load;
  expect(member.exits).toEqual(['0']);
});

/**
 * Tests protocol detection, resource limits and malformed input on the client port.
 * @module-tag slow
 */

import { get } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { createCountingScheduler } from '../../../../src/testing/scheduler.ts';
import { ClientListener } from '../../../../src/transport/grpc/listener/client-listener.ts';
import type { AcceptedConnection, ProtocolServer } from '../../../../src/transport/grpc/listener/protocol-server.ts';
import { FakeMember } from '../../../server/api/fake-member.ts';
import { Fixture, type FixtureOptions, until } from '../../../server/api/wire-client.ts';

const http2Preface = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
const emptySettings = '\0\0\0\x04\0\0\0\0\0';

let fixture: Fixture;
const start = async (options: FixtureOptions = {}): Promise<void> => {
  fixture = await Fixture.start(options);
};
afterEach(async () => {
  await fixture.stop();
  await until(() => fixture.listener.count === 0, 'all sockets are closed');
  expect(fixture.bugs).toEqual([]);
});

/** Records the bytes received and whether the connection closed. */
class RawClient {
  readonly socket: Socket;
  received = '';
  closed = false;

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1');
    this.socket.on('data', (chunk) => {
      this.received += chunk.toString('latin1');
    });
    this.socket.on('error', () => {});
    this.socket.on('close', () => {
      this.closed = true;
    });
  }

  static async connected(port: number): Promise<RawClient> {
    const raw = new RawClient(port);
    await new Promise<void>((resolve) => raw.socket.once('connect', resolve));
    return raw;
  }

  send(text: string): void {
    this.socket.write(Buffer.from(text, 'latin1'));
  }
}

const expectServing = async (): Promise<void> => {
  const response = await fixture
    .client()
    .call('/etcdserverpb.Maintenance/Status', wire.StatusRequest, wire.StatusResponse, {});
  expect(response.version).not.toBe('');
};

const fetchVersion = (): Promise<string> =>
  new Promise((resolve, reject) => {
    get({ port: fixture.port, path: '/version' }, (response) => {
      let body = '';
      response.on('data', (chunk) => {
        body += chunk;
      });
      response.on('end', () => resolve(body));
    }).on('error', reject);
  });

describe('one port', () => {
  test('serves gRPC and HTTP/1.1', async () => {
    await start();
    await expectServing();
    expect(await fetchVersion()).toContain('"etcdserver"');
  });

  test('detects the protocol when bytes arrive one at a time', async () => {
    await start();
    const http = await RawClient.connected(fixture.port);
    const grpc = await RawClient.connected(fixture.port);
    for (const [raw, opening] of [
      [http, 'GET /version HTTP/1.1\r\nHost: x\r\n\r\n'],
      [grpc, http2Preface + emptySettings],
    ] as const) {
      for (const letter of opening) {
        raw.send(letter);
        await new Promise((resolve) => setImmediate(resolve));
      }
    }
    await until(() => http.received.includes('leasehold'), 'HTTP/1.1 is answered');
    await until(() => grpc.received.length >= 9, 'HTTP/2 sends its settings');
    http.socket.destroy();
    grpc.socket.destroy();
  });

  test('closes a connection whose method starts like the HTTP/2 preface', async () => {
    await start({ accept: { firstRequestMs: 100 } });
    const raw = await RawClient.connected(fixture.port);
    raw.send('PRIVET / HTTP/1.1\r\n\r\n');
    await until(() => raw.closed, 'it is closed');
    await expectServing();
  });
});

describe('the ProtocolServer interface', () => {
  /** Echoes its input and records the calls that it receives. */
  class Echo implements ProtocolServer {
    readonly calls: string[] = [];
    readonly connections: AcceptedConnection[] = [];

    serve(connection: AcceptedConnection): void {
      this.calls.push('serve');
      this.connections.push(connection);
      connection.socket.pipe(connection.socket);
    }
    drain(): void {
      this.calls.push('drain');
    }
    close(): void {
      this.calls.push('close');
    }
  }

  test('a server gets every byte, controls the deadline, and is notified of shutdown', async () => {
    await start();
    const http1 = new Echo();
    const http2 = new Echo();
    const listener = new ClientListener({ scheduler: new Scheduler(), servers: { http1, http2 }, firstRequestMs: 200 });
    const { port } = await listener.listen('127.0.0.1', 0);
    const unlimited = await RawClient.connected(port);
    unlimited.send('GET ');
    await until(() => unlimited.received === 'GET ', 'all of it is echoed');
    http1.connections[0]?.setTimeout(Number.POSITIVE_INFINITY);
    const late = await RawClient.connected(port);
    late.send(http2Preface + emptySettings);
    await until(() => late.received === http2Preface + emptySettings, 'all of it is echoed');
    const events: string[] = [];
    http2.connections[0]?.onTimeout(() => {
      events.push('late');
      http2.connections[0]?.setTimeout(50);
    });
    await until(() => late.closed, 'the second timeout closes it');
    expect(events).toEqual(['late']);
    expect(unlimited.closed).toBe(false);
    await listener.close(20);
    await until(() => unlimited.closed, 'it is disconnected after the grace');
    for (const { calls } of [http1, http2]) expect(calls).toEqual(['serve', 'drain', 'close']);
  });

  test('connections that end at the same time are closed over several iterations', async () => {
    await start();
    const iterations: (() => void)[] = [];
    const scheduler = createCountingScheduler(4, (callback) => iterations.push(callback));
    const sockets: Socket[] = [];
    const server: ProtocolServer = { serve: ({ socket }) => sockets.push(socket.resume()), drain() {}, close() {} };
    const listener = new ClientListener({ scheduler, servers: { http1: server, http2: server } });
    onTestFinished(() => listener.close(0));
    const { port } = await listener.listen('127.0.0.1', 0);
    const clients = await Promise.all(Array.from({ length: 20 }, () => RawClient.connected(port)));
    for (const client of clients) client.socket.end(http2Preface + emptySettings);
    await until(() => sockets.filter((socket) => socket.readableEnded).length === 20, 'all clients have ended');
    for (let count = 1; count <= 20; count++) {
      expect(sockets.filter((socket) => socket.writableEnded).length).toBeLessThanOrEqual(4 * count);
      iterations.shift()?.();
    }
    await until(() => clients.every(({ closed }) => closed), 'all connections are closed');
  });
});

describe('HTTP/2 connection setup', () => {
  const settingsAck = '\0\0\0\x04\x01\0\0\0\0';
  const ping = '\0\0\x08\x06\0\0\0\0\0pingpong';

  test('accepts a full URL as :authority', async () => {
    await start();
    for (const authority of ['http://127.0.0.1:2379', 'http://[::1]:2379']) {
      const client = fixture.client({ 'grpc.default_authority': authority });
      const response = await client.call(
        '/etcdserverpb.Maintenance/Status',
        wire.StatusRequest,
        wire.StatusResponse,
        {},
      );
      expect(response.version).not.toBe('');
    }
  });

  test('serves 60 kB of requests sent before SETTINGS are acknowledged', async () => {
    await start();
    const session = connectHttp2(`http://127.0.0.1:${fixture.port}`);
    const bodies = Array.from({ length: 3 }, (_, i) => {
      const path = i === 1 ? '/etcdserverpb.KV/Put' : '/etcdserverpb.Maintenance/Status';
      const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' };
      const stream = session.request(headers);
      const body = i === 1 ? wire.PutRequest.encode({ key: Buffer.from('k'), value: Buffer.alloc(60_000) }) : [];
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(body.length, 1);
      stream.end(Buffer.concat([prefix, Buffer.from(body)]));
      return new Promise((resolve) => stream.on('trailers', (trailers) => resolve(trailers['grpc-status'])).resume());
    });
    expect(await Promise.all(bodies)).toEqual(['0', '0', '0']);
    session.destroy();
  });

  test('keeps a connection that sends its preface but no request yet', async () => {
    await start({ accept: { firstRequestMs: 100 } });
    const early = await RawClient.connected(fixture.port);
    early.send(http2Preface + emptySettings);
    await until(() => early.received.endsWith(settingsAck), 'SETTINGS are acknowledged');
    // Once a later, silent connection has timed out, the first-request deadline of this one has passed too.
    const silent = await RawClient.connected(fixture.port);
    await until(() => silent.closed, 'a silent one is disconnected');
    early.send(settingsAck + ping);
    await until(() => early.received.endsWith('pingpong'), 'HTTP/2 answers');
    expect(early.closed).toBe(false);
    early.socket.destroy();
  });
});

describe('limits', () => {
  test('connections over the limit are rejected with a reason', async () => {
    const warnings: unknown[] = [];
    await start({ accept: { connectionsMax: 3 }, log: { warn: (_, fields) => warnings.push(fields) } });
    const three = await Promise.all([1, 2, 3].map(() => RawClient.connected(fixture.port)));
    await until(() => fixture.listener.count === 3, 'three are accepted');
    const fourth = await RawClient.connected(fixture.port);
    fourth.send('GET /health HTTP/1.1\r\nHost: x\r\n\r\n');
    await until(() => fourth.closed, 'the fourth is rejected');
    expect(fourth.received).toMatch(/^HTTP\/1.1 503 .*\r\n\r\nleasehold: too many connections: this member takes 3 /s);
    // The GOAWAY is delayed, because a gRPC client reconnects as soon as it arrives.
    const fifth = await RawClient.connected(fixture.port);
    const fromMs = performance.now();
    fifth.send(http2Preface + emptySettings);
    await until(() => fifth.closed, 'the fifth is rejected');
    expect(fifth.received).toMatch(/too many connections: this member takes 3 connections$/);
    expect(performance.now() - fromMs).toBeGreaterThan(900);
    expect(await fixture.metrics.registry.metrics()).toContain('\nclient_connections_refused_total 2\n');
    expect(warnings).toEqual([{ limit: 'connections', client: '127.0.0.1' }]);
    three[0]?.socket.destroy();
    await until(() => fixture.listener.count === 2, 'one has left');
    await expectServing();
    for (const raw of three) raw.socket.destroy();
  });

  test('one address cannot take the last tenth of the connections', async () => {
    await start({ accept: { connectionsMax: 10 } });
    const nine = await Promise.all(Array.from({ length: 9 }, () => RawClient.connected(fixture.port)));
    await until(() => fixture.listener.count === 9, 'nine are accepted');
    const tenth = await RawClient.connected(fixture.port);
    tenth.send('GET /health HTTP/1.1\r\nHost: x\r\n\r\n');
    await until(() => tenth.closed, 'the tenth is refused');
    expect(tenth.received).toContain('reserved for other addresses');
    for (const raw of nine) raw.socket.destroy();
    await until(() => fixture.listener.count === 0, 'all have left');
    await expectServing();
  });

  test('a stream over the per-connection limit waits for another to end', async () => {
    await start({ streamsPerConnection: 4 });
    const client = fixture.client();
    const streams = [1, 2, 3, 4].map(() => client.keepAlive());
    for (const stream of streams) {
      stream.send({ ID: 1 });
      await stream.next();
    }
    const fifth = client.keepAlive();
    fifth.send({ ID: 1 });
    await expectServing();
    expect(fifth.raw.messages).toHaveLength(0);
    streams[0]?.raw.end();
    await fifth.next();
    for (const stream of [...streams, fifth]) stream.raw.cancel();
  });

  test('the watcher limit applies across streams', async () => {
    await start({ capacities: { watchers: 3 } });
    const streams = [fixture.client().watch(), fixture.client().watch()];
    const create = { createRequest: { key: Buffer.from('k') } };
    for (const i of [0, 1, 0]) {
      streams[i]?.send(create);
      expect((await streams[i]?.next())?.canceled).toBe(false);
    }
    streams[1]?.send(create);
    expect(await streams[1]?.next()).toMatchObject({ canceled: true, cancelReason: 'etcdserver: too many watchers' });
    streams[0]?.raw.cancel();
    await until(() => fixture.member.hub.count === 1, 'a stream takes its watchers with it');
    streams[1]?.send(create);
    expect((await streams[1]?.next())?.canceled).toBe(false);
    streams[1]?.raw.cancel();
  });

  test('a keep-alive stream pauses at the in-flight limit and resumes afterwards', async () => {
    await start({ keepAlivesPerStream: 200 });
    const { member } = fixture;
    member.apply({ type: 'grant', id: 7n, ttlMs: 60_000 });
    member.held.set(7n, []);
    const stream = fixture.client().keepAlive();
    const sent = 1_000;
    for (let i = 0; i < sent; i++) stream.send({ ID: 7 });
    const held = member.held.get(7n) ?? [];
    await until(() => held.length >= 200, 'the cap is reached');
    await expectServing();
    await expectServing();
    // Allows for a few that were read before the stream paused.
    expect(held.length).toBeLessThan(300);
    member.held.delete(7n);
    for (const release of held) release();
    for (let i = 0; i < sent; i++) await stream.next();
    stream.raw.cancel();
  });

  /** Requests a 256 KiB value `calls` times, and counts the outcomes. */
  const requestLargeValue = (
    session: ReturnType<typeof connectHttp2>,
    calls: number,
  ): { rejected: number; succeeded: number } => {
    const outcomes = { rejected: 0, succeeded: 0 };
    const body = wire.RangeRequest.encode({ key: Buffer.from('big') });
    const framed = Buffer.concat([Buffer.from([0, 0, 0, 0, body.length]), body]);
    for (let call = 0; call < calls; call++) {
      const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc' };
      const stream = session.request({ ...headers, te: 'trailers' });
      stream.on('error', () => {});
      stream.on('response', (fields) => {
        if (fields['grpc-status'] === '8') outcomes.rejected++;
      });
      stream.on('trailers', ({ 'grpc-status': status }) => {
        if (status === '0') outcomes.succeeded++;
      });
      stream.resume().end(framed);
    }
    return outcomes;
  };
  const startWithBig = async (accept: FixtureOptions['accept'] = {}): Promise<void> => {
    await start({ accept });
    const rest = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    fixture.member.apply({ type: 'put', key: Buffer.from('big'), value: Buffer.alloc(256 * 1024), ...rest });
  };

  test('large responses wait for a closed window instead of being rejected', async () => {
    await startWithBig({ unreadBytesPerConnectionMax: 1024 * 1024 });
    const session = connectHttp2(`http://127.0.0.1:${fixture.port}`, { settings: { initialWindowSize: 0 } });
    const outcomes = requestLargeValue(session, 10);
    await expectServing();
    session.settings({ initialWindowSize: 1024 * 1024 });
    session.setLocalWindowSize(16 * 1024 * 1024);
    await until(() => outcomes.succeeded === 10, 'all are answered');
    expect(outcomes.rejected).toBe(0);
    session.destroy();
  });

  test('exceeding the total send budget closes the connection with the largest buffer', async () => {
    await startWithBig({ unreadBytesMax: 2 * 1024 * 1024 });
    const [modest, hog] = [1, 2].map(() => {
      const session = connectHttp2(`http://127.0.0.1:${fixture.port}`, { settings: { initialWindowSize: 0 } });
      session.on('error', () => {});
      return session;
    });
    if (modest === undefined || hog === undefined) throw new Error('two sessions');
    const few = requestLargeValue(modest, 2);
    requestLargeValue(hog, 40);
    await until(() => hog.destroyed, 'it is disconnected');
    await expectServing();
    expect(modest.destroyed).toBe(false);
    modest.settings({ initialWindowSize: 1024 * 1024 });
    await until(() => few.succeeded === 2, 'the other gets its answers');
    modest.destroy();
  });

  test('an oversized message is rejected by its length prefix', async () => {
    await start();
    const before = process.memoryUsage().arrayBuffers;
    const response = await fixture.client().raw('/etcdserverpb.KV/Put', new Uint8Array(2_200_000));
    expect(response).toMatchObject({ code: 8 });
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(64 * 1024 * 1024);
    await expectServing();
  });
});

describe('misbehaving clients', () => {
  const openings: [string, string][] = [
    ['nothing at all', ''],
    ['half a preface', 'PRI * HT'],
    ['one letter of one', 'P'],
    ['a preface, then silence', http2Preface],
    ['a preface and half a frame', `${http2Preface}\0\0`],
    ['partial HTTP headers', 'GET /health HTTP/1.1\r\nHos'],
    ['TLS', '\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03'],
    ['NULs', '\0'.repeat(200)],
    ['a preface and garbage', `${http2Preface}${'\xff'.repeat(64)}`],
    ['settings of 16 MiB', `${http2Preface}\xff\xff\xff\x04\0\0\0\0\0`],
    ['oversized headers', `GET / HTTP/1.1\r\nX: ${'a'.repeat(40_000)}`],
  ];

  test.each(openings)('%s: closed in time', async (_what, opening) => {
    await start({ accept: { firstRequestMs: 200 } });
    const raw = await RawClient.connected(fixture.port);
    if (opening !== '') raw.send(opening);
    await until(() => raw.closed, 'it is closed');
    await expectServing();
  });

  test('endlessly trickling headers time out', async () => {
    await start({ accept: { firstRequestMs: 200 } });
    const raw = await RawClient.connected(fixture.port);
    raw.send('GET / HTTP/1.1\r\nX: ');
    const dribble = setInterval(() => raw.send('a'), 10);
    await until(() => raw.closed, 'it is closed');
    clearInterval(dribble);
    await expectServing();
  });

  test('a kept-alive HTTP/1.1 connection is closed when it idles', async () => {
    await start({ accept: { firstRequestMs: 400 }, http: { idleMs: 200 } });
    const raw = await RawClient.connected(fixture.port);
    raw.send('GET /version HTTP/1.1\r\nHost: x\r\n\r\n');
    await until(() => raw.received.includes('leasehold'), 'it is answered');
    expect(raw.closed).toBe(false);
    await until(() => raw.closed, 'it is closed');
  });

  test('an HTTP/1.1 request times out if its handler never responds', async () => {
    const member = new FakeMember();
    member.barrier = () => new Promise(() => {});
    await start({ member, accept: { firstRequestMs: 400 }, http: { requestMs: 200 } });
    const raw = await RawClient.connected(fixture.port);
    raw.send('GET /health HTTP/1.1\r\nHost: x\r\n\r\n');
    await until(() => raw.closed, 'it is closed');
    expect(raw.received).toBe('');
  });

  test('a trickling body delays neither the response nor the idle timeout', async () => {
    await start({ accept: { firstRequestMs: 400 }, http: { idleMs: 200 } });
    const slow = await RawClient.connected(fixture.port);
    slow.send('POST /health HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n');
    const drip = setInterval(() => slow.send('a'), 10);
    await until(() => slow.received.startsWith('HTTP/1.1 405'), 'it is answered');
    await until(() => slow.closed, 'it is closed');
    clearInterval(drip);
    expect(await fetchVersion()).toContain('"etcdserver"');
  });

  test('a gRPC connection without a call is closed, one with a call is not', async () => {
    await start({ grpcIdleMs: 200 });
    const idle = await RawClient.connected(fixture.port);
    idle.send(`${http2Preface}${emptySettings}\0\0\x08\x06\0\0\0\0\0pingpong`);
    const stream = fixture.client().keepAlive();
    stream.send({ ID: 1 });
    await stream.next();
    await until(() => idle.closed, 'it is closed');
    const endMs = performance.now() + 400;
    while (performance.now() < endMs) {
      await new Promise((resolve) => setTimeout(resolve, 50));
      stream.send({ ID: 1 });
      await stream.next();
    }
    stream.raw.cancel();
  });

  test('a working gRPC connection outlives the first-request deadline', async () => {
    await start({ accept: { firstRequestMs: 100 } });
    const stream = fixture.client().keepAlive();
    const endMs = performance.now() + 400;
    while (performance.now() < endMs) {
      stream.send({ ID: 1 });
      await stream.next();
    }
    stream.raw.cancel();
  });

  test('survives 200 connections with random, truncated input', async () => {
    const seed = 20_261_122;
    const random = new Prng(seed, 'strangers');
    await start({ keepalive: { intervalMs: 100, timeoutMs: 300 }, accept: { firstRequestMs: 300 } });
    const clients: RawClient[] = [];
    for (let i = 0; i < 200; i++) {
      const raw = new RawClient(fixture.port);
      const start = random.pick(['', http2Preface, http2Preface + emptySettings, 'GET /health HTTP/1.1\r\n', 'POST ']);
      const tail = Array.from({ length: random.below(300) }, () => String.fromCharCode(random.below(256))).join('');
      raw.send(start.slice(0, random.below(start.length + 1)) + tail);
      if (random.chance(0.3)) raw.socket.destroy();
      clients.push(raw);
    }
    await until(() => clients.filter((one) => !one.closed).length < 60, `most are closed (seed ${seed})`);
    await expectServing();
    for (const raw of clients) raw.socket.destroy();
    // Keepalive closes any HTTP/2 connections that remain.
    await until(() => fixture.listener.count <= 1, 'all have left');
  });
});

describe('closing', () => {
  test('open RPCs may finish before all connections are closed', async () => {
    await start();
    const { member } = fixture;
    member.apply({ type: 'grant', id: 7n, ttlMs: 60_000 });
    member.held.set(7n, []);
    const stream = fixture.client().keepAlive();
    stream.send({ ID: 7 });
    await until(() => member.held.get(7n)?.length === 1, 'the renewal is pending');
    const idle = await RawClient.connected(fixture.port);
    const closing = fixture.listener.close(500);
    member.held.get(7n)?.[0]?.();
    await stream.next();
    stream.raw.cancel();
    await closing;
    await until(() => idle.closed, 'the idle one is disconnected');
  });
});

/**
 * Tests `GrpcServer` on real sockets, with stub services and Node's HTTP/2 client as an independent implementation.
 * @module-tag slow
 */

import { once } from 'node:events';
import { type ClientHttp2Session, connect, constants, type IncomingHttpHeaders } from 'node:http2';
import { type AddressInfo, connect as connectSocket, createServer, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import {
  clientSocketBytesMax,
  grpcGoawayMsMax,
  statusTextBytesMax,
  statusTextCongestedBytesMax,
  waitingMessageBytes,
} from '../../../src/base/limits.ts';
import { Prng } from '../../../src/base/prng.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import { transportErrors } from '../../../src/server/api/wire/errors.ts';
import { ClientListener, type ListenerOptions } from '../../../src/transport/grpc/listener/client-listener.ts';
import { GrpcServer, type GrpcServerOptions } from '../../../src/transport/grpc/server.ts';
import type { ConnectionLiveness, ServiceTable } from '../../../src/transport/rpc/service.ts';
import { RpcError } from '../../../src/transport/rpc/status.ts';
import { http2Frame, http2Preface } from '../../cluster/support/helpers.ts';
import { bytes, framed, text, until } from '../../server/api/wire-client.ts';
import { collectGarbage } from '../../support/collect-garbage.ts';
import { createUploadAccount } from '../../support/upload-account.ts';
import { data, headers, literals, ping, requestFields, reset } from '../http2/client.ts';

/** What the stub services observed. */
interface Observations {
  ran: number;
  aborted: number;
  metadata: (string | undefined)[];
  blocked: boolean;
}

const seen: Observations = { ran: 0, aborted: 0, metadata: [], blocked: false };
/** The connections of RPCs that respond only after they have ended. */
const lateConnections: WeakRef<object>[] = [];
/** The liveness records that those RPCs retain, as a lease grant does. */
const livenessRecords: (ConnectionLiveness | undefined)[] = [];
let lastLiveness: ConnectionLiveness | undefined;
const table: ServiceTable = {
  '/t/liveness': {
    kind: 'unary',
    call: (request, ctx, reply) => {
      lastLiveness = ctx.connection?.liveness;
      reply.done(request);
    },
  },
  '/t/echo': {
    kind: 'unary',
    call: (request, ctx, reply) => {
      seen.ran++;
      seen.metadata.push(ctx.metadata.get('x-word'));
      reply.done(request);
    },
  },
  '/t/echoes': {
    kind: 'bidi',
    call: (incoming, outgoing) => {
      let paused = false;
      incoming.listen({
        message: (message) => {
          if (outgoing.write(message) || paused) return;
          paused = true;
          incoming.pause();
          outgoing.whenWritable().then(() => {
            paused = false;
            incoming.resume();
          });
        },
        end: () => outgoing.end(),
      });
    },
  },
  '/t/waits': {
    kind: 'unary',
    call: (_request, ctx, reply) => {
      seen.ran++;
      ctx.signal.addEventListener('abort', () => {
        seen.aborted++;
        reply.failed(new RpcError('Canceled', 'cancelled'));
      });
    },
  },
  '/t/too-late': {
    kind: 'unary',
    call: (request, ctx, reply) => {
      lateConnections.push(new WeakRef(ctx.connection ?? {}));
      ctx.onEnd?.(() => {
        livenessRecords.push(ctx.connection?.liveness);
        reply.done(request);
        seen.aborted++;
      });
    },
  },
  '/t/one-by-one': {
    kind: 'bidi',
    call: (incoming, outgoing) => {
      let open = 0;
      incoming.listen({
        message: (message) => {
          expect(++open).toBe(1);
          incoming.pause();
          setImmediate(() => {
            open--;
            outgoing.write(message);
            incoming.resume();
          });
        },
        end: () => outgoing.end(),
      });
    },
  },
  '/t/fails': { kind: 'unary', call: (request, _ctx, reply) => reply.failed(new RpcError('Internal', text(request))) },
  '/t/much': {
    kind: 'serverStream',
    call: (request, outgoing) => {
      for (let left = Number(text(request)); left > 0; left--) outgoing.write(Buffer.alloc(64 * 1024, left));
      outgoing.end();
    },
  },
};

const open: { close(): unknown }[] = [];
/** The errors passed to `onBug`. */
const bugs: unknown[] = [];
afterEach(async () => {
  for (const each of open.splice(0).reverse()) await each.close();
  expect(bugs.splice(0)).toEqual([]);
});

const serve = async (
  options: Partial<GrpcServerOptions> = {},
  accept: Omit<ListenerOptions, 'servers'> = {},
): Promise<{ port: number; listener: ClientListener }> => {
  seen.ran = 0;
  seen.aborted = 0;
  seen.metadata = [];
  const limits = { receiveBytesMax: 4_000_000, streamBufferBytesMax: 256 * 1024, streamsPerConnectionMax: 100 };
  const http2 = new GrpcServer(table, {
    ...limits,
    scheduler: new Scheduler(),
    errors: transportErrors((error) => void bugs.push(error)),
    ...options,
  });
  const http1 = { serve: () => {}, drain: () => {}, close: () => {} };
  const listener = new ClientListener({ scheduler: new Scheduler(), ...accept, servers: { http1, http2 } });
  const { port } = await listener.listen('127.0.0.1', 0);
  open.push({ close: () => listener.close(20) });
  return { port, listener };
};
const session = (port: number, settings = {}): ClientHttp2Session => {
  const client = connect(`http://127.0.0.1:${port}`, { settings });
  client.on('error', () => {});
  open.push({ close: () => client.destroy() });
  return client;
};

interface CallResult {
  readonly body: Buffer;
  readonly status: string | undefined;
  readonly text: string | undefined;
}

/** Makes one RPC, sending one piece of the body per event loop iteration. */
const call = (
  client: ClientHttp2Session,
  path: string,
  pieces: readonly Uint8Array[],
  extraHeaders: Record<string, string> = {},
): Promise<CallResult> =>
  new Promise((resolve, reject) => {
    const stream = client.request({
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...extraHeaders,
    });
    const body: Buffer[] = [];
    let end: IncomingHttpHeaders = {};
    const recordStatus = (fields: IncomingHttpHeaders): void => {
      if (fields['grpc-status'] !== undefined) end = fields;
    };
    stream.on('response', recordStatus).on('trailers', recordStatus).on('error', reject);
    stream.on('data', (chunk: Buffer) => body.push(chunk));
    stream.on('close', () =>
      resolve({ body: Buffer.concat(body), status: end['grpc-status'] as string, text: end['grpc-message'] as string }),
    );
    const send = (i: number): void => {
      const piece = pieces[i];
      if (piece === undefined) stream.end();
      else {
        stream.write(piece);
        setImmediate(() => send(i + 1));
      }
    };
    send(0);
  });

test('a path without a service is a malformed method name, as in grpc-go', async () => {
  const { port } = await serve();
  expect(await call(session(port), '/echo', [])).toMatchObject({
    status: '12',
    text: 'malformed method name: "/echo"',
  });
});

test('echoes correctly with random windows, table sizes, headers, messages and splits', async () => {
  const seed = 20_261_125;
  const random = new Prng(seed, 'echo');
  const { port } = await serve();
  for (let round = 0; round < 12; round++) {
    const client = session(port, {
      initialWindowSize: random.pick([100, 5_000, 65_535, 1_000_000]),
      headerTableSize: random.pick([0, 64, 4_096, 65_536]),
      maxFrameSize: random.pick([16_384, 1_000_000]),
    });
    const calls = Array.from({ length: 1 + random.below(12) }, async () => {
      const size = random.pick([0, 1, 40, 3_000, 20_000]);
      const many = random.chance(0.5);
      const messages = Array.from({ length: many ? random.below(8) : 1 }, () =>
        Buffer.alloc(random.below(size + 1), random.below(256)),
      );
      const whole = framed(messages);
      const pieces: Buffer[] = [];
      for (let i = 0; i < whole.length;) {
        const end = i + 1 + random.below(random.chance(0.3) ? 10 : whole.length);
        pieces.push(whole.subarray(i, end));
        i = end;
      }
      const letters = 'abc XYZ-0123456789%~/:;"{}é';
      const word = `w${Array.from({ length: random.below(200) }, () => letters.charAt(random.below(letters.length))).join('')}w`;
      const response = await call(client, many ? '/t/echoes' : '/t/echo', pieces, { 'x-word': word });
      expect([response.status, response.text], `seed ${seed}, round ${round}`).toEqual(['0', '']);
      expect(response.body.equals(whole), `seed ${seed}, round ${round}`).toBe(true);
      return many ? [] : [word];
    });
    const words = (await Promise.all(calls)).flat();
    expect(seen.metadata.splice(0).sort()).toEqual(words.sort());
    client.destroy();
  }
});

test('a bidi call that pauses after each message receives them one at a time', async () => {
  const { port } = await serve();
  const messages = Array.from({ length: 500 }, (_, i) => bytes(`message ${i}`));
  const whole = framed(messages);
  const { body, status } = await call(session(port), '/t/one-by-one', [whole.subarray(0, 333), whole.subarray(333)]);
  expect([body.equals(whole), status]).toEqual([true, '0']);
});

test('a paused call buffers input that arrives in single bytes', async () => {
  const { port } = await serve();
  const messages = Array.from({ length: 300 }, (_, i) => bytes(`message ${i}`));
  const whole = framed(messages);
  const socket = connectSocket(port, '127.0.0.1');
  open.push({ close: () => socket.destroy() });
  const received: Buffer[] = [];
  socket.on('data', (chunk) => received.push(chunk));
  const block = literals(
    requestFields.map(([name, value]) => [name, name === ':path' ? '/t/one-by-one' : value] as const),
  );
  const pieces = [...whole].map((byte) => data(1, Buffer.of(byte)));
  socket.write(Buffer.concat([http2Preface, headers(1, false, block), ...pieces, data(1, Buffer.alloc(0), true)]));
  const all = (): Buffer => Buffer.concat(received);
  await until(() => all().includes('grpc-status'), 'it is answered');
  const text = all().toString('latin1');
  expect(messages.every((message) => text.includes(Buffer.from(message).toString('latin1')))).toBe(true);
});

// `deadlines.test.ts` checks in simulated time that they are not late.
test('deadlines end their RPCs, and never early', async () => {
  const { port } = await serve();
  const client = session(port);
  await call(client, '/t/echo', [framed([bytes('warm')])]);
  await Promise.all(
    [0, 1, 7, 40, 120, 300].map(async (timeoutMs) => {
      const fromMs = performance.now();
      const response = await call(client, '/t/waits', [framed([bytes('x')])], { 'grpc-timeout': `${timeoutMs}m` });
      const tookMs = performance.now() - fromMs;
      expect([response.status, response.text]).toEqual(['4', 'context deadline exceeded']);
      // The client's clock began before the server's.
      expect(tookMs).toBeGreaterThanOrEqual(timeoutMs);
    }),
  );
  // The RPC with a timeout of 0 had expired on arrival, and did not run.
  await until(() => seen.aborted === seen.ran - 1, 'all are aborted');
  expect(seen.aborted).toBeLessThanOrEqual(5);
});

test('an RPC that is reset in the same read does not run', async () => {
  const { port } = await serve();
  const socket = connectSocket(port, '127.0.0.1');
  open.push({ close: () => socket.destroy() });
  const block = literals(requestFields.map(([name, value]) => [name, name === ':path' ? '/t/echo' : value] as const));
  const body = framed([bytes('x')]);
  const calls = [1, 3, 5].flatMap((id) => [
    headers(id, false, block),
    data(id, body, true),
    ...(id === 3 ? [] : [reset(id)]),
  ]);
  socket.write(Buffer.concat([http2Preface, ...calls]));
  await until(() => seen.ran > 0, 'one is run');
  await call(session(port), '/t/echo', [body]);
  expect(seen.ran).toBe(2);
});

test('a late response retains only the liveness record of a closed connection', async () => {
  const { port } = await serve();
  const socket = connectSocket(port, '127.0.0.1');
  const fields = requestFields.map(([name, value]) => [name, name === ':path' ? '/t/too-late' : value] as const);
  socket.write(Buffer.concat([http2Preface, headers(1, false, literals(fields)), data(1, framed([bytes('x')]), true)]));
  await until(() => lateConnections.length === 1, 'the call runs');
  socket.resetAndDestroy();
  await until(() => seen.aborted === 1, 'it is answered');
  await new Promise(setImmediate);
  collectGarbage();
  expect(lateConnections.map((connection) => connection.deref() === undefined)).toEqual([true]);
  expect(livenessRecords.map((record) => record?.closedAtMs)).toEqual([expect.any(Number)]);
});

test('non-gRPC methods and content types get an HTTP error status', async () => {
  const { port } = await serve();
  const client = session(port);
  const fetchStatus = (requestHeaders: Record<string, string>): Promise<unknown> =>
    new Promise((resolve) => {
      const stream = client.request({ ':path': '/t/echo', ...requestHeaders });
      stream.on('response', (fields) => resolve(fields[':status']));
      stream.end('x');
      stream.resume();
    });
  expect(await fetchStatus({ ':method': 'PUT', 'content-type': 'application/grpc' })).toBe(405);
  expect(await fetchStatus({ ':method': 'POST', 'content-type': 'text/plain' })).toBe(415);
  expect(await fetchStatus({ ':method': 'POST' })).toBe(415);
});

test('a long status message is truncated', async () => {
  const { port } = await serve();
  const client = session(port);
  for (const length of [126, 127, 128, 300, statusTextBytesMax, statusTextBytesMax + 1, 50_000]) {
    const { text: statusMessage = '' } = await call(client, '/t/fails', [framed([bytes('x'.repeat(length))])]);
    expect(statusMessage).toBe('x'.repeat(Math.min(length, statusTextBytesMax)));
  }
  const percents = await call(client, '/t/fails', [framed([bytes('%'.repeat(statusTextBytesMax))])]);
  expect(percents.text).toMatch(/^(%25)+$/);
  expect(percents.text?.length).toBeGreaterThan(statusTextBytesMax - 3);
});

test('a status message is shortened when the send budget is exhausted', async () => {
  const { port } = await serve({}, { unreadBytesPerConnectionMax: 10_000 });
  const client = session(port, { initialWindowSize: 100 });
  await call(client, '/t/echo', [framed([bytes('x')])]);
  const unread = client.request({ ':method': 'POST', ':path': '/t/echo', 'content-type': 'application/grpc' });
  unread.on('error', () => {});
  await once(unread.end(framed([Buffer.alloc(8_000)])), 'response');
  const statusMessage = async (): Promise<string> => {
    const { text: message = '' } = await call(client, '/t/fails', [framed([bytes('x'.repeat(3_000))])]);
    return message;
  };
  expect(await statusMessage()).toBe('x'.repeat(statusTextCongestedBytesMax));
  await once(unread.resume(), 'close');
  expect(await statusMessage()).toBe('x'.repeat(3_000));
});

/** Concatenates the payloads of all DATA frames. */
function joinDataFrames(frames: Buffer): Buffer {
  const payloads: Buffer[] = [];
  for (let i = 0; i + 9 <= frames.length;) {
    const end = i + 9 + frames.readUIntBE(i, 3);
    if (frames[i + 3] === 0) payloads.push(frames.subarray(i + 9, end));
    i = end;
  }
  return Buffer.concat(payloads);
}

/** The bytes of a client that opens its flow control windows fully, and requests this many messages of 64 KiB. */
function requestMuch(pieces: number): Buffer {
  const block = literals(requestFields.map(([name, value]) => [name, name === ':path' ? '/t/much' : value] as const));
  const windows = Buffer.from([
    0, 0, 6, 4, 0, 0, 0, 0, 0, 0, 4, 0x7f, 0xff, 0xff, 0xff, 0, 0, 4, 8, 0, 0, 0, 0, 0, 0x7f, 0, 0, 0,
  ]);
  return Buffer.concat([
    http2Preface,
    windows,
    headers(1, false, block),
    data(1, framed([bytes(String(pieces))]), true),
  ]);
}

/** Serves a socket without a listener or a send budget. */
function serveSocket(socket: Socket, receiveBytesMax = 1_000, streamsPerConnectionMax = 1): void {
  const limits = { receiveBytesMax, streamBufferBytesMax: 1_000, streamsPerConnectionMax };
  const server = new GrpcServer(table, {
    ...limits,
    scheduler: new Scheduler(),
    errors: transportErrors((error) => void bugs.push(error)),
  });
  open.push(server);
  server.serve({
    socket,
    trackBufferedBytes() {},
    setTimeout() {},
    onTimeout() {},
    full: false,
    uploads: createUploadAccount(),
    tryReserve: () => true,
  });
}

test('a client that does not read its socket neither blocks others nor loses data', async () => {
  const { port, listener } = await serve();
  const socket = connectSocket({ port, host: '127.0.0.1' });
  open.push({ close: () => socket.destroy() });
  socket.pause();
  const pieces = 900;
  socket.write(requestMuch(pieces));
  const other = session(port);
  await call(other, '/t/echo', [framed([bytes('x')])]);
  const arrived = (): number => socket.bytesRead;
  expect(arrived()).toBeLessThan(pieces * 64 * 1024);
  expect(listener.count).toBe(2);
  // Writes to other connections must not overwrite its pending output.
  for (let round = 0; round < 4; round++) await call(other, '/t/much', [framed([bytes('3')])]);
  const received: Buffer[] = [];
  let length = 0;
  socket.on('data', (chunk) => {
    received.push(chunk);
    length += chunk.length;
  });
  socket.resume();
  await until(() => length >= pieces * 64 * 1024, 'it gets all when it reads');
  const body = joinDataFrames(Buffer.concat(received));
  const messageBytes = 5 + 64 * 1024;
  for (let i = 0; i + messageBytes <= body.length; i += messageBytes) {
    const left = pieces - i / messageBytes;
    const message = body.subarray(i + 5, i + messageBytes);
    expect(Buffer.compare(message, Buffer.alloc(64 * 1024, left)), `the message with ${left} left`).toBe(0);
  }
});

test('the output that a socket does not accept waits in its stream', async () => {
  const socket = new Duplex({ read() {}, write() {} }) as Socket;
  serveSocket(socket);
  socket.push(requestMuch(100));
  await until(() => socket.writableLength >= clientSocketBytesMax, 'the socket is full');
  await new Promise(setImmediate);
  expect(socket.writableLength).toBeLessThan(3 * clientSocketBytesMax);
});

test('small unread messages are charged for their overhead', async () => {
  const unreadBytes = 100_000;
  const { port } = await serve({}, { unreadBytesPerConnectionMax: unreadBytes });
  const client = session(port, { initialWindowSize: 0 });
  const count = 5_000;
  const result = call(client, '/t/echoes', [framed(Array.from({ length: count }, () => bytes('x')))]);
  await call(session(port), '/t/echo', [framed([bytes('x')])]);
  await until(() => client.pendingSettingsAck === false, 'SETTINGS are acknowledged');
  client.settings({ initialWindowSize: 1_000_000 });
  const { status, body } = await result;
  expect([status, body.length]).toEqual(['8', 6 * Math.floor(unreadBytes / (1 + waitingMessageBytes))]);
});

test('streams beyond the shared limit are refused so that a client may try again', async () => {
  const { port } = await serve({ streamsMax: 2 });
  const [one, other] = [session(port), session(port)];
  const waiting = [one, other].map((client) =>
    call(client, '/t/waits', [framed([bytes('x')])], { 'grpc-timeout': '1S' }),
  );
  await until(() => seen.ran === 2, 'both are open');
  await expect(call(one, '/t/echo', [framed([bytes('x')])])).rejects.toThrow('NGHTTP2_REFUSED_STREAM');
  for (const response of waiting) expect((await response).status).toBe('4');
  expect((await call(one, '/t/echo', [framed([bytes('x')])])).status).toBe('0');
});

test('the idle timeout sends GOAWAY, disconnects a client that ignores it, and spares active clients', async () => {
  const { port, listener } = await serve({ idleMs: 50 });
  const unresponsive = connectSocket(port, '127.0.0.1').resume();
  unresponsive.write(http2Preface);
  const fromMs = performance.now();
  const idle = session(port);
  const busy = session(port);
  const waiting = call(busy, '/t/waits', [framed([bytes('x')])], { 'grpc-timeout': `${grpcGoawayMsMax + 1_000}m` });
  await until(() => idle.closed, 'it has received GOAWAY');
  await until(() => unresponsive.closed, 'it is disconnected');
  expect(performance.now() - fromMs).toBeGreaterThan(grpcGoawayMsMax);
  expect((await waiting).status).toBe('4');
  await until(() => listener.count === 0, 'all have left');
});

test('a client that does not acknowledge a PING is disconnected', async () => {
  const { port } = await serve({ keepalive: { intervalMs: 50, timeoutMs: 50 } });
  const unresponsive = connectSocket(port, '127.0.0.1').resume();
  unresponsive.write(http2Preface);
  const client = session(port);
  await until(() => unresponsive.closed, 'it is disconnected');
  expect((await call(client, '/t/echo', [framed([bytes('x')])])).status).toBe('0');
});

/** A client whose process can be paused: the proxy then holds back everything in both directions. */
async function pausableSession(port: number) {
  const proxy = new TcpProxy({ host: '127.0.0.1', port });
  const client = session(await proxy.listen());
  onTestFinished(() => proxy.close());
  expect((await call(client, '/t/liveness', [framed([bytes('x')])])).status).toBe('0');
  return { client, proxy };
}

test('a paused client keeps its connection until the keepalive interval has passed, also if it is idle', async () => {
  const { port } = await serve({ keepalive: { intervalMs: 3_600_000, timeoutMs: 50 }, idleMs: 100 });
  const { client, proxy } = await pausableSession(port);
  proxy.stall();
  // As when one of its leases expires.
  lastLiveness?.ping();
  await sleep(grpcGoawayMsMax + 1_500);
  const response = call(client, '/t/echo', [framed([bytes('x')])]);
  // The request is sent before the client has read anything.
  await sleep(100);
  proxy.heal();
  expect((await response).status).toBe('0');
}, 20_000);

test('a client that resumes after the keepalive timeout learns which requests were processed', async () => {
  const { port } = await serve({ keepalive: { intervalMs: 200, timeoutMs: 200 } });
  const { client, proxy } = await pausableSession(port);
  const goAway = once(client, 'goaway');
  proxy.stall('up');
  expect((await goAway).slice(0, 2)).toEqual([0, 1]);
});

test('shutdown lets open and in-flight RPCs finish', async () => {
  const { port, listener } = await serve();
  const client = session(port);
  const responses = Array.from({ length: 20 }, (_, i) =>
    call(client, '/t/echo', i % 2 === 0 ? [framed([bytes('x')])] : [Buffer.from([0]), Buffer.from([0, 0, 0, 1, 7])]),
  );
  await until(() => seen.ran > 0, 'the first RPC runs');
  // The test times out if closing waits for the grace period.
  const closing = listener.close(3_600_000);
  for (const response of responses) expect((await response).status).toBe('0');
  await closing;
});

test('a client that responds to nothing during a shutdown learns which requests were not processed', async () => {
  const { port, listener } = await serve();
  const { client, proxy } = await pausableSession(port);
  proxy.stall('up');
  const stream = client.request({ ':method': 'POST', ':path': '/t/echo', 'content-type': 'application/grpc' });
  const closed = new Promise((resolve) => stream.on('error', () => {}).once('close', resolve));
  stream.end(framed([bytes('x')]));
  await sleep(20);
  await listener.close(20);
  await closed;
  expect(stream.rstCode).toBe(constants.NGHTTP2_REFUSED_STREAM);
});

test('a client that writes after the server has sent its last frames still receives them', async () => {
  const tcp = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
  open.push(tcp);
  await once(tcp, 'listening');
  const client = connectSocket((tcp.address() as AddressInfo).port, '127.0.0.1').pause();
  open.push({ close: () => client.destroy() });
  const [socket] = await once(tcp, 'connection');
  serveSocket(socket);
  // PUSH_PROMISE from a client ends the connection.
  client.write(Buffer.concat([http2Preface, http2Frame(5, 0, 1)]));
  await once(socket, 'finish');

  // A closed socket responds to the first write with a reset, which fails a later one.
  client.on('error', () => {});
  for (let count = 0; count < 3; count++) {
    client.write(ping());
    await sleep(20);
  }
  const goAwayWithProtocolError = http2Frame(7, 0, 0, Buffer.from([0, 0, 0, 0, 0, 0, 0, 1]));
  expect((await buffer(client)).subarray(-goAwayWithProtocolError.length)).toEqual(goAwayWithProtocolError);
  await until(() => socket.closed, 'the server closes its socket after the client');
});

test('a client that keeps writing after the last frames and never closes is disconnected', async () => {
  const { port, listener } = await serve();
  const client = connectSocket({ port, host: '127.0.0.1', allowHalfOpen: true }).resume();
  client.on('error', () => {});
  const pings = setInterval(() => client.write(ping()), 50);
  open.push({ close: () => clearInterval(pings) }, { close: () => client.destroy() });
  const fromMs = performance.now();
  // PUSH_PROMISE from a client ends the connection.
  client.write(Buffer.concat([http2Preface, http2Frame(5, 0, 1)]));
  await once(client, 'end');
  await until(() => listener.count === 0, 'it is disconnected');
  expect(performance.now() - fromMs).toBeGreaterThan(grpcGoawayMsMax);
});

test('pending output is sent when data and EOF arrive in one read, as with TLS', async () => {
  let written = '';
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      written += chunk.toString('latin1');
      done();
    },
  }) as Socket;
  // `ClientListener` does the same.
  socket.once('end', () => socket.end());
  serveSocket(socket);
  await new Promise((resolve) => setImmediate(resolve));
  socket.push(Buffer.concat([http2Preface, ping('lastword')]));
  socket.push(null);
  await once(socket, 'close');
  expect(written).toContain('lastword');
});

test('large requests that use up the time budget are spread over event loop iterations', async () => {
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => seen.ran * 2);
  onTestFinished(() => clock.mockRestore());
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() }) as Socket;
  serveSocket(socket, 20_000, 1_000);
  const [count, request] = [200, framed([Buffer.alloc(16_000)])];
  const requestHeaders = literals(requestFields.map(([name, value]) => [name, name === ':path' ? '/t/waits' : value]));
  const call = (id: number): Buffer[] => [headers(id, false, requestHeaders), data(id, request, true)];
  seen.ran = 0;
  socket.push(http2Preface);
  for (let id = 1; id < 2 * count; id += 4) socket.push(Buffer.concat([...call(id), ...call(id + 2)]));
  let iterations = 0;
  for (; seen.ran < count && iterations < 1_000; iterations++) {
    await new Promise(setImmediate);
  }
  expect(seen.ran).toBe(count);
  expect(iterations).toBeGreaterThanOrEqual(count / 2 - 1);
});

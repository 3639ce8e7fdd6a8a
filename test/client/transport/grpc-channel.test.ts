/**
 * Tests how the gRPC channel reports failures over real sockets, especially whether the request may have been sent.
 * @module-tag slow
 */
import { constants } from 'node:http2';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import type { Channel } from '../../../src/client/transport/channel.ts';
import { grpcConnect, toCallFailure } from '../../../src/client/transport/grpc-channel.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import { until } from '../../server/api/wire-client.ts';
import { afterRequest, frameMessage, type OnCall, respond, StubMember } from './stub-member.ts';

const resources: { stop(): void }[] = [];
afterEach(() => {
  for (const each of resources.splice(0)) each.stop();
});

function openChannel(endpoint: string, pingMs = 60_000): Channel {
  const channel = grpcConnect({ pingMs })(endpoint);
  resources.push({ stop: () => channel.close() });
  return channel;
}
async function startMember(onCall: OnCall, host?: string): Promise<StubMember> {
  const member = await StubMember.start(onCall, host);
  resources.push(member);
  return member;
}
async function startTcpServer(onConnection?: Parameters<typeof StubMember.socket>[0]): Promise<StubMember> {
  const member = await StubMember.socket(onConnection);
  resources.push(member);
  return member;
}

const request = Buffer.from('request');
const call = (channel: Channel, timeoutMs = 10_000, signal?: AbortSignal): Promise<Uint8Array> =>
  channel.unary('/test.Service/Method', request, { metadata: {}, timeoutMs, signal });
async function catchFailure(promise: Promise<unknown>): Promise<{ code: number; sent: boolean; text: string }> {
  const failure = await promise.then(
    () => undefined,
    (error: unknown) => error,
  );
  if (!(failure instanceof CallFailure)) throw new Error(`expected a CallFailure: ${String(failure)}`);
  return { code: failure.grpcCode, sent: failure.sent, text: failure.message };
}

test('a call counts as sent if grpc-js does not read its credentials', async () => {
  vi.resetModules();
  const { credentials } = await import('@grpc/grpc-js');
  const ignored = vi.spyOn(credentials, 'createFromMetadataGenerator').mockReturnValue(credentials.createEmpty());
  onTestFinished(() => ignored.mockRestore());
  const fresh = await import('../../../src/client/transport/grpc-channel.ts');
  const member = await startMember((stream) => afterRequest(stream, () => stream.session.destroy()));
  const channel = fresh.grpcConnect({ pingMs: 60_000 })(member.endpoint);
  onTestFinished(() => channel.close());
  await expect(call(channel)).rejects.toMatchObject({ sent: true });
});

describe('failures before sending', () => {
  // Until a call has been sent, every failure counts as possibly sent.
  beforeEach(async () => {
    const member = await startMember((stream) => afterRequest(stream, () => respond(stream, request)));
    await call(openChannel(member.endpoint));
  });

  test('a refused connection', async () => {
    const stopped = await startTcpServer();
    stopped.stop();
    const failure = await catchFailure(call(openChannel(stopped.endpoint)));
    expect(failure).toMatchObject({ code: grpcCodes.unavailable, sent: false });
    expect(failure.text).toMatch(/ECONNREFUSED/);
  });

  test('an unresolvable host name', async () => {
    const failure = await catchFailure(call(openChannel('no.such.host.invalid:2379')));
    expect(failure).toMatchObject({ code: grpcCodes.unavailable, sent: false });
    expect(failure.text).toMatch(/no\.such\.host\.invalid cannot be resolved: E/);
  });

  test('a connection reset during the handshake', async () => {
    const member = await startTcpServer((socket) => socket.resetAndDestroy());
    expect(await catchFailure(call(openChannel(member.endpoint)))).toMatchObject({
      code: grpcCodes.unavailable,
      sent: false,
    });
  });

  test('a deadline during the handshake', async () => {
    const member = await startTcpServer();
    const failure = await catchFailure(call(openChannel(member.endpoint), 200));
    expect(failure).toMatchObject({ code: grpcCodes.deadlineExceeded, sent: false });
    expect(member.connections).toBe(1);
  });

  test('a call cancelled before there is a connection, and one cancelled before it began', async () => {
    const member = await startTcpServer();
    const abort = new AbortController();
    const failing = catchFailure(call(openChannel(member.endpoint), 10_000, abort.signal));
    await until(() => member.connections === 1, 'it connects');
    abort.abort();
    expect(await failing).toMatchObject({ code: grpcCodes.cancelled, sent: false });
    const late = catchFailure(call(openChannel(member.endpoint), 10_000, abort.signal));
    expect(await late).toMatchObject({ code: grpcCodes.cancelled, sent: false });
  });

  test('a channel that is closed', async () => {
    const member = await startMember((stream) => afterRequest(stream, () => respond(stream, request)));
    const channel = openChannel(member.endpoint);
    expect(await call(channel)).toHaveLength(request.length);
    channel.close();
    expect(await catchFailure(call(channel))).toMatchObject({ sent: false });
    expect(await catchFailure(channel.ready(1_000))).toMatchObject({ sent: false });
    const ends: (CallFailure | undefined)[] = [];
    const stream = channel.stream('/test.Service/Method', {}, { message: () => {}, end: (end) => ends.push(end) });
    stream.write(request);
    stream.cancel();
    await stream.whenWritable();
    await until(() => ends.length === 1, 'the stream has ended');
    expect(ends[0]?.sent).toBe(false);
    expect(member.calls).toHaveLength(1);
  });

  test('REFUSED_STREAM, which HTTP/2 allows only before processing', async () => {
    const member = await startMember((stream) => stream.close(constants.NGHTTP2_REFUSED_STREAM));
    const failure = await catchFailure(call(openChannel(member.endpoint)));
    expect(failure).toMatchObject({ code: grpcCodes.unavailable, sent: false });
  });

  test('REFUSED_STREAM that arrives while the request is being written', () => {
    const failureOf = (name) =>
      toCallFailure(
        { code: grpcCodes.unavailable, details: `Write error: Stream closed with error code ${name}` },
        true,
      );
    expect(failureOf('NGHTTP2_REFUSED_STREAM').sent).toBe(false);
    expect(failureOf('NGHTTP2_INTERNAL_ERROR').sent).toBe(true);
  });
});

describe('failures after sending', () => {
  test('a connection reset while the request is in flight', async () => {
    const member = await startMember(() => member.cut());
    const failure = await catchFailure(call(openChannel(member.endpoint)));
    expect(failure).toMatchObject({ code: grpcCodes.unavailable, sent: true });
  });

  test('a connection reset after the request or during the response', async () => {
    const whole = await startMember((stream) => afterRequest(stream, () => whole.cut()));
    expect(await catchFailure(call(openChannel(whole.endpoint)))).toMatchObject({
      code: grpcCodes.unavailable,
      sent: true,
    });
    const half = await startMember((stream) =>
      afterRequest(stream, () => {
        stream.respond({ ':status': 200, 'content-type': 'application/grpc' });
        stream.write(frameMessage(request).subarray(0, 7), () => half.cut());
      }),
    );
    expect(await catchFailure(call(openChannel(half.endpoint)))).toMatchObject({
      code: grpcCodes.unavailable,
      sent: true,
    });
  });

  test('no response before the deadline', async () => {
    const member = await startMember(() => {});
    const failure = await catchFailure(call(openChannel(member.endpoint), 300));
    expect(failure).toMatchObject({ code: grpcCodes.deadlineExceeded, sent: true });
    expect(member.calls).toHaveLength(1);
  });

  test('a call cancelled in flight', async () => {
    const abort = new AbortController();
    const member = await startMember(() => abort.abort());
    const failure = await catchFailure(call(openChannel(member.endpoint), 10_000, abort.signal));
    expect(failure).toMatchObject({ code: grpcCodes.cancelled, sent: true });
  });

  test.each([
    ['INTERNAL_ERROR', constants.NGHTTP2_INTERNAL_ERROR],
    ['PROTOCOL_ERROR', constants.NGHTTP2_PROTOCOL_ERROR],
    ['NO_ERROR without a status', constants.NGHTTP2_NO_ERROR],
  ])('a stream that is reset with %s', async (_name, code) => {
    const member = await startMember((stream) => afterRequest(stream, () => stream.close(code)));
    expect(await catchFailure(call(openChannel(member.endpoint)))).toMatchObject({
      code: grpcCodes.unavailable,
      sent: true,
    });
  });

  test('a server status whose message resembles a connection error', async () => {
    for (const text of ['No connection established', 'Channel closed before call started', 'Name resolution failed']) {
      const member = await startMember((stream) => respond(stream, request, grpcCodes.unavailable, text));
      expect(await catchFailure(call(openChannel(member.endpoint)))).toEqual({
        code: grpcCodes.unavailable,
        sent: true,
        text,
      });
    }
  });

  test('a response without a message', async () => {
    const member = await startMember((stream) =>
      stream.respond({ ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '0' }, { endStream: true }),
    );
    expect(await catchFailure(call(openChannel(member.endpoint)))).toMatchObject({ sent: true });
  });

  test('a server that does not speak gRPC', async () => {
    const member = await startMember((stream) => {
      stream.respond({ ':status': 503, 'content-type': 'text/html' });
      stream.end('<h1>Service Unavailable</h1>');
    });
    expect(await catchFailure(call(openChannel(member.endpoint)))).toMatchObject({
      code: grpcCodes.unavailable,
      sent: true,
    });
  });
});

test('after GOAWAY, accepted calls complete and the next uses a new connection', async () => {
  let firstSession: unknown;
  const member = await startMember((stream) =>
    afterRequest(stream, () => {
      if (firstSession === undefined) {
        firstSession = stream.session;
        stream.session?.goaway(constants.NGHTTP2_NO_ERROR);
        stream.session?.close();
      }
      setImmediate(() => respond(stream, request));
    }),
  );
  const channel = openChannel(member.endpoint);
  expect(await call(channel)).toHaveLength(request.length);
  for (let calls = 0; calls < 5; calls++) expect(await call(channel)).toHaveLength(request.length);
  expect(member.calls).toHaveLength(6);
  await until(() => member.sessions.size === 1, 'the old connection is gone');
  expect(member.sessions.has(firstSession as never)).toBe(false);
});

test('pings detect a dead connection with a pending call', async () => {
  const member = await startMember(() => {});
  const proxy = new TcpProxy({ host: '127.0.0.1', port: Number(member.endpoint.split(':')[1]) });
  await proxy.listen();
  resources.push({ stop: () => void proxy.close() });
  const channel = openChannel(`127.0.0.1:${proxy.port}`, 200);
  const failing = catchFailure(call(channel, 30_000));
  await until(() => member.calls.length === 1, 'the request arrives');
  proxy.stall();
  expect(await failing).toMatchObject({ code: grpcCodes.unavailable, sent: true });
});

test('supports IPv6 and host names that look like schemes, and ignores http_proxy', async () => {
  const ipv6 = await startMember((stream) => afterRequest(stream, () => respond(stream, request)), '::1');
  expect(ipv6.endpoint).toMatch(/^\[::1\]:\d+$/);
  expect(await call(openChannel(ipv6.endpoint))).toHaveLength(request.length);
  expect(await call(openChannel(`http://${ipv6.endpoint}/`))).toHaveLength(request.length);
  for (const name of ['unix', 'xds', 'ipv4']) {
    expect(await catchFailure(call(openChannel(`${name}:2379`), 3_000))).toMatchObject({ sent: false });
  }
  const ipv4 = await startMember((stream) => afterRequest(stream, () => respond(stream, request)));
  expect(await call(openChannel(ipv4.endpoint.replace('127.0.0.1', 'localhost')))).toHaveLength(request.length);
  const before = process.env['http_proxy'];
  process.env['http_proxy'] = 'http://127.0.0.1:1';
  try {
    expect(await call(openChannel(ipv4.endpoint))).toHaveLength(request.length);
  } finally {
    if (before === undefined) delete process.env['http_proxy'];
    else process.env['http_proxy'] = before;
  }
});

describe('ready', () => {
  test('reports a connection error without waiting for the timeout', async () => {
    const stopped = await startTcpServer();
    stopped.stop();
    const failure = await catchFailure(openChannel(stopped.endpoint).ready(20_000));
    expect(failure).toMatchObject({ code: grpcCodes.unavailable, sent: false });
    expect(failure.text).toBe(`no connection to ${stopped.endpoint}: connect ECONNREFUSED ${stopped.endpoint}`);
  });

  test('waits for an unresponsive member until the timeout or cancellation', async () => {
    const member = await startTcpServer();
    const failure = await catchFailure(openChannel(member.endpoint).ready(200));
    expect(failure.text).toBe(`no connection to ${member.endpoint} in time`);
    const abort = new AbortController();
    const failing = catchFailure(openChannel(member.endpoint).ready(20_000, abort.signal));
    abort.abort();
    expect(await failing).toMatchObject({ code: grpcCodes.cancelled, sent: false });
    const channel = openChannel(member.endpoint);
    const closing = catchFailure(channel.ready(20_000));
    channel.close();
    expect(await closing).toMatchObject({ sent: false });
  });

  test('reconnects to a restarted member', async () => {
    const stopped = await startTcpServer();
    stopped.stop();
    const channel = openChannel(stopped.endpoint);
    await catchFailure(channel.ready(1_000));
    const port = Number(stopped.endpoint.split(':')[1]);
    const { createServer } = await import('node:http2');
    const server = createServer().on('stream', (stream) => respond(stream, new Uint8Array()));
    await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
    resources.push({ stop: () => server.close() });
    let isReady = false;
    for (let tries = 0; tries < 100 && !isReady; tries++) {
      isReady = await channel.ready(5_000).then(
        () => true,
        () => new Promise<false>((resolve) => setTimeout(() => resolve(false), 50)),
      );
    }
    expect(isReady).toBe(true);
  });
});

describe('streams', () => {
  test('messages that wait for `resume` come before the end', async () => {
    const count = 100;
    const member = await startMember((stream) => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
      for (let sent = 0; sent < count; sent++) stream.write(frameMessage(Buffer.from([sent])));
      stream.end();
    });
    const received: (number | string)[] = [];
    const stream = openChannel(member.endpoint).stream(
      '/test.Service/Method',
      {},
      {
        message: (bytes) => {
          received.push(bytes[0] ?? -1);
          stream.pause();
          setImmediate(() => stream.resume());
        },
        end: (failure) => received.push(failure === undefined ? 'end' : failure.message),
      },
    );
    await until(() => received.includes('end'), 'it ends');
    expect(received).toEqual([...Array(count).keys(), 'end']);
  });

  test('reports the end once after a status, reset, cancel or close', async () => {
    const member = await startMember((stream, path) => {
      if (path.endsWith('Status')) {
        respond(stream, request, grpcCodes.notFound, 'etcdserver: requested lease not found');
      }
    });
    const channel = openChannel(member.endpoint);
    const received: Record<string, (string | undefined)[]> = {};
    const openStream = (name: string) => {
      received[name] = [];
      return channel.stream(
        `/test.Service/${name}`,
        {},
        {
          message: () => {},
          end: (failure) => received[name]?.push(failure && `${failure.grpcCode} ${failure.message}`),
        },
      );
    };
    openStream('Status');
    const cancelled = openStream('Cancel');
    openStream('Cut');
    await until(() => member.calls.length === 3, 'all calls have arrived');
    cancelled.cancel();
    cancelled.cancel();
    expect(cancelled.write(request)).toBe(true);
    await until(() => received['Cancel']?.length === 1 && received['Status']?.length === 1, 'two have ended');
    member.cut();
    await until(() => received['Cut']?.length === 1, 'the third has ended');
    openStream('Close');
    await until(() => member.calls.length === 4, 'the last call has arrived');
    channel.close();
    await until(() => received['Close']?.length === 1, 'the last has ended');
    expect(received).toEqual({
      Status: ['5 etcdserver: requested lease not found'],
      Cancel: [expect.stringMatching(/^1 /)],
      Cut: [expect.stringMatching(/^14 /)],
      Close: [expect.stringMatching(/^1 /)],
    });
  });

  test('applies backpressure when the server does not read', async () => {
    let receivedBytes = 0;
    const member = await startMember((stream) => {
      stream.on('data', (chunk: Buffer) => {
        receivedBytes += chunk.length;
      });
      stream.pause();
      setTimeout(() => stream.resume(), 300);
    });
    const stream = openChannel(member.endpoint).stream(
      '/test.Service/Method',
      {},
      { message: () => {}, end: () => {} },
    );
    const block = Buffer.alloc(64 * 1024);
    let written = 0;
    let isWritable = true;
    for (; isWritable && written < 10_000; written++) isWritable = stream.write(block);
    expect(written).toBeLessThan(10_000);
    await stream.whenWritable();
    await until(() => receivedBytes >= written * block.length, 'all bytes are received');
    stream.cancel();
    await stream.whenWritable();
  });
});

test('a call started on a closing connection counts as not sent', () => {
  const details = 'Failed to start HTTP/2 stream with error New streams cannot be created after receiving a GOAWAY';
  const failure = toCallFailure({ code: grpcCodes.internal, details }, true);
  expect(failure).toMatchObject({ grpcCode: grpcCodes.unavailable, sent: false });
});

test("a timeout has the library's message, not that of grpc-js", () => {
  const details = 'Deadline exceeded after 4.999s,LB pick: 0.001s,remote_addr=127.0.0.1:2379';
  expect(toCallFailure({ code: grpcCodes.deadlineExceeded, details }, true).message).toBe('no response in time');
});

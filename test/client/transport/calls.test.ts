/**
 * Tests the retry rules and `mayHaveApplied` against members that fail in various ways.
 * @module-tag slow
 */
import { afterEach, describe, expect, test } from 'vitest';
import { systemClock } from '../../../src/client/clock.ts';
import { grpcCodes, LeaseError } from '../../../src/client/errors.ts';
import { Balancer } from '../../../src/client/transport/balancer.ts';
import { type CallKind, type CallSettings, Calls } from '../../../src/client/transport/calls.ts';
import { grpcConnect } from '../../../src/client/transport/grpc-channel.ts';
import { Streams } from '../../../src/client/transport/streams.ts';
import { encode } from '../../../src/client/wire/codec.ts';
import { until } from '../../server/api/wire-client.ts';
import { afterRequest, type OnCall, respond, StubMember } from './stub-member.ts';

const resources: { stop(): void }[] = [];
afterEach(() => {
  for (const each of resources.splice(0)) each.stop();
});

async function startMember(onCall: OnCall): Promise<StubMember> {
  const member = await StubMember.start(onCall);
  resources.push(member);
  return member;
}

/** Creates a `Calls` for these members that tries the first one first. */
async function createCalls(...servers: readonly StubMember[]) {
  const channels = grpcConnect({ pingMs: 6_000 });
  const endpoints = servers.map(({ endpoint }) => endpoint);
  const balancer = new Balancer(endpoints, channels, systemClock);
  resources.push({ stop: () => balancer.close() });
  const [first] = balancer.channels;
  if (first !== undefined) balancer.prefer(first);
  const calls = new Calls(balancer, systemClock, undefined, 10_000);
  const put = (kind: CallKind, settings?: CallSettings) =>
    calls.call('put', { key: Buffer.from('k') }, { kind }, settings);
  return { balancer, calls, streams: new Streams(balancer, calls), put };
}

const batchPath = '/leasehold.v1.Batch/Call';
const ok: OnCall = (stream, path) =>
  afterRequest(stream, () =>
    respond(stream, encode('PutResponse', {}), path === batchPath ? grpcCodes.unimplemented : 0),
  );
const failWith =
  (code: number, text: string): OnCall =>
  (stream) =>
    afterRequest(stream, () => respond(stream, new Uint8Array(), code, text));
async function catchError(promise: Promise<unknown>): Promise<LeaseError> {
  const error = await promise.then(
    () => undefined,
    (failure: unknown) => failure,
  );
  if (!(error instanceof LeaseError)) throw new Error(`no error: ${String(error)}`);
  return error;
}

describe('requests that were not applied', () => {
  test.each([
    [grpcCodes.unavailable, 'etcdserver: no leader'],
    [grpcCodes.failedPrecondition, 'etcdserver: not leader'],
    [grpcCodes.unavailable, 'etcdserver: rpc not supported for learner'],
    [grpcCodes.unknown, 'raft proposal dropped'],
    [grpcCodes.resourceExhausted, 'etcdserver: too many requests'],
  ])('%d %s', async (code, text) => {
    const rejecting = await startMember(failWith(code, text));
    const other = await startMember(ok);
    const { put } = await createCalls(rejecting, other);
    for (const kind of ['once', 'repeatable', 'read'] as const) await put(kind);
    expect(rejecting.calls.length).toBeGreaterThanOrEqual(1);
    // A single member is retried until the timeout, and still nothing was applied.
    const alone = await createCalls(rejecting);
    expect(await catchError(alone.put('once', { timeout: '1s' }))).toMatchObject({
      retryable: true,
      mayHaveApplied: false,
      message: text,
    });
    expect(rejecting.calls.length).toBeGreaterThanOrEqual(3);
  });

  test('fails over after a refused connection or stream', async () => {
    const stopped = await startMember(ok);
    stopped.stop();
    const rejecting = await startMember((stream) => stream.close(7));
    const other = await startMember(ok);
    const { put } = await createCalls(stopped, rejecting, other);
    for (let i = 0; i < 10; i++) await put('once');
    expect(other.calls.length).toBeGreaterThanOrEqual(10);
  });

  test.each([
    ['empty_key', grpcCodes.invalidArgument, 'etcdserver: key is not provided'],
    ['request_too_large', grpcCodes.invalidArgument, 'etcdserver: request is too large'],
    ['request_too_large', grpcCodes.resourceExhausted, 'grpc: received message larger than max (9 vs. 8)'],
    ['request_too_large', grpcCodes.resourceExhausted, 'grpc: received message after decompression larger than max 8'],
  ])('does not retry a permanent error: %s, %d %s', async (code, grpcCode, text) => {
    const member = await startMember(failWith(grpcCode, text));
    const { put } = await createCalls(member, await startMember(ok));
    const expected = { code, retryable: false, mayHaveApplied: false };
    expect(await catchError(put('read'))).toMatchObject(expected);
    expect(await catchError(put('once'))).toMatchObject(expected);
    expect(member.calls).toHaveLength(2);
  });

  test('an oversized response fails a read, and leaves a write in doubt', async () => {
    const text = 'leasehold: the answer is too large; ask for less at once';
    const member = await startMember(failWith(grpcCodes.resourceExhausted, text));
    const { put } = await createCalls(member, await startMember(ok));
    const ended = { code: 'request_too_large', retryable: false };
    expect(await catchError(put('read'))).toMatchObject({ ...ended, mayHaveApplied: false });
    expect(await catchError(put('repeatable'))).toMatchObject({ ...ended, mayHaveApplied: true });
    expect(member.calls).toHaveLength(2);
  });
});

describe('requests that may have been applied', () => {
  const failureModes: readonly (readonly [string, OnCall])[] = [
    ['the connection breaks', (stream) => afterRequest(stream, () => stream.session?.destroy())],
    ['the stream is reset', (stream) => afterRequest(stream, () => stream.close(2))],
    ['the stream is cancelled by the server', (stream) => afterRequest(stream, () => stream.close(8))],
    ['the server stops', failWith(grpcCodes.unavailable, 'etcdserver: server stopped')],
    ['the request timed out', failWith(grpcCodes.unavailable, 'etcdserver: request timed out')],
    ['the leader changed', failWith(grpcCodes.unavailable, 'etcdserver: leader changed')],
    ['a proxy fails', failWith(grpcCodes.unavailable, 'upstream connect error')],
  ];

  test.each(failureModes)('%s: only idempotent calls are retried', async (_what, onCall) => {
    const member = await startMember(onCall);
    const other = await startMember(ok);
    const once = await createCalls(member, other);
    expect(await catchError(once.put('once'))).toMatchObject({
      code: 'unavailable',
      retryable: true,
      mayHaveApplied: true,
    });
    expect(other.calls).toHaveLength(0);
    // The next call avoids that member.
    await once.put('once');
    expect(other.calls).toHaveLength(1);
    for (const kind of ['repeatable', 'read'] as const) await (await createCalls(member, other)).put(kind);
    expect(other.calls).toHaveLength(3);
  });

  test('a read that fails was never applied; a repeatable write may have been by any of its attempts', async () => {
    let calls = 0;
    const member = await startMember((stream, path, headers) => {
      // The first attempt has an unknown outcome, and all later ones are rejected.
      const turn: OnCall =
        calls++ === 0 ? (failureModes[4]?.[1] as OnCall) : failWith(grpcCodes.unavailable, 'etcdserver: no leader');
      turn(stream, path, headers);
    });
    const { put } = await createCalls(member);
    expect(await catchError(put('repeatable', { timeout: '1s' }))).toMatchObject({
      code: 'no_leader',
      mayHaveApplied: true,
    });
    calls = 0;
    expect(await catchError(put('read', { timeout: '1s' }))).toMatchObject({ mayHaveApplied: false });
  });
});

describe('an unresponsive member', () => {
  const silent: OnCall = () => {};

  test('idempotent calls fail over after 3 seconds, and later calls follow', async () => {
    const member = await startMember(silent);
    const other = await startMember(ok);
    const { put } = await createCalls(member, other);
    const fromMs = performance.now();
    await Promise.all([put('read'), put('repeatable'), put('repeatable')]);
    const tookMs = performance.now() - fromMs;
    expect(tookMs).toBeGreaterThan(2_500);
    expect(member.calls.filter((path) => path !== batchPath)).toHaveLength(3);
    await put('once');
    expect(other.calls.filter((path) => path !== batchPath)).toHaveLength(4);
  });

  test('a response may take longer once it has begun', async () => {
    const member = await startMember((stream) => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
      setTimeout(() => stream.end(Buffer.alloc(5)), 3_300);
    });
    const other = await startMember(ok);
    const { put } = await createCalls(member, other);
    await put('read');
    expect([member.calls.length, other.calls.length]).toEqual([1, 0]);
  });

  test('a non-idempotent write waits for its whole timeout and ends in doubt', async () => {
    const member = await startMember(silent);
    const { put } = await createCalls(member, await startMember(ok));
    expect(await catchError(put('once', { timeout: '300ms' }))).toMatchObject({
      code: 'timeout',
      mayHaveApplied: true,
    });
    // Such a short timeout does not mark the member as failed.
    expect(await catchError(put('read', { timeout: '100ms' }))).toMatchObject({
      code: 'timeout',
      mayHaveApplied: false,
    });
    expect(member.calls).toHaveLength(2);
  });

  test('repeated short timeouts eventually cause a failover', async () => {
    const member = await startMember(silent);
    const { put } = await createCalls(member, await startMember(ok));
    const failed = async (): Promise<boolean> =>
      await put('read', { timeout: '150ms' }).then(
        () => false,
        () => true,
      );
    let failures = 0;
    while (failures < 20 && (await Promise.all([failed(), failed()])).includes(true)) failures++;
    expect(failures).toBeGreaterThan(4);
    expect(failures).toBeLessThan(10);
  });

  test('cancelling in flight resets the stream and leaves only a write in doubt', async () => {
    let reset = 0;
    const member = await startMember((stream) => stream.on('close', () => reset++));
    const { put } = await createCalls(member);
    for (const [kind, mayHaveApplied] of [
      ['once', true],
      ['read', false],
    ] as const) {
      const abort = new AbortController();
      const failing = catchError(put(kind, { signal: abort.signal }));
      const before = reset;
      await until(() => member.calls.length > before, 'the request arrives');
      abort.abort('enough');
      expect(await failing).toMatchObject({ code: 'cancelled', cause: 'enough', mayHaveApplied });
      await until(() => reset > before, 'the stream is reset');
    }
  });

  test('cancelling during the backoff prevents further attempts', async () => {
    const member = await startMember(failWith(grpcCodes.unavailable, 'etcdserver: no leader'));
    const { put } = await createCalls(member);
    const abort = new AbortController();
    const failing = catchError(put('once', { signal: abort.signal }));
    await until(() => member.calls.length >= 2, 'two requests have arrived');
    // The member is in this process, so a few event loop iterations deliver its second response, well before the third
    // attempt.
    for (let turn = 0; turn < 10; turn++) await new Promise(setImmediate);
    abort.abort();
    expect(await failing).toMatchObject({ code: 'cancelled', mayHaveApplied: false });
    const callCount = member.calls.length;
    await (await createCalls(await startMember(ok))).put('read');
    expect(member.calls).toHaveLength(callCount);
  });
});

describe('metadata and streams', () => {
  test('sends `hasleader` unless a member without a leader may respond', async () => {
    const received: (string | undefined)[] = [];
    const member = await StubMember.start((stream, path, headers) => {
      received.push(`${path.replace(/.*\//, '')} ${headers['hasleader']}`);
      afterRequest(stream, () => respond(stream, new Uint8Array()));
    });
    resources.push(member);
    const { calls, streams, put } = await createCalls(member);
    await put('read');
    await calls.call('memberList', {}, { kind: 'read', withoutLeader: true });
    const stream = await streams.open('watch', { message: () => {}, end: () => {} }, { timeoutMs: 1_000 });
    await until(() => received.length === 3, 'all calls have arrived');
    stream.call.cancel();
    expect(received).toEqual(['Put true', 'MemberList undefined', 'Watch true']);
  });

  test('a stream that failed is opened elsewhere', async () => {
    const first = await startMember(() => {});
    const other = await startMember(() => {});
    const { streams } = await createCalls(first, other);
    const ends: string[] = [];
    const sink = { message: () => {}, end: () => ends.push('end') };
    const stream = await streams.open('watch', sink, { timeoutMs: 1_000 });
    await until(() => first.calls.length === 1, 'it is open');
    first.cut();
    await until(() => ends.length === 1, 'it has ended');
    streams.reportFailure(stream.channel, new LeaseError('unavailable', 'cut', { retryable: true }));
    const next = await streams.open('watch', sink, { timeoutMs: 1_000 });
    await until(() => other.calls.length === 1, 'it is open elsewhere');
    next.call.cancel();
  });
});

test('retries use exponential backoff with jitter', async () => {
  const atMs: number[] = [];
  const member = await startMember((stream, path) => {
    atMs.push(performance.now());
    failWith(grpcCodes.unavailable, 'etcdserver: no leader')(stream, path, {});
  });
  const { put } = await createCalls(member);
  await catchError(put('read', { timeout: '2s' }));
  // 10 to 30 ms, doubled up to 250 to 750 ms.
  expect(atMs.length).toBeGreaterThanOrEqual(5);
  expect(atMs.length).toBeLessThanOrEqual(12);
});

test('an error that a member gives from its local state does not show that the cluster is available', async () => {
  const member = await startMember(failWith(grpcCodes.permissionDenied, 'etcdserver: permission denied'));
  const { balancer, calls } = await createCalls(member);
  await catchError(calls.call('status', {}, { kind: 'read', withoutLeader: true }));
  expect(balancer.connection.state).not.toBe('connected');
  await catchError(calls.call('status', {}, { kind: 'read' }));
  expect(balancer.connection.state).toBe('connected');
});

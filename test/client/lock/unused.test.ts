/** Tests that a client whose lease is renewed, but whose other requests fail, leaves no lock unused (V14). */
import { expect, test, vi } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import type { Connect } from '../../../src/client/transport/channel.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import type { ClientProcess, TestCluster } from '../../../src/testing/test-cluster.ts';
import { simulated } from '../simulated.ts';

const queue = { prefix: 'job/' };
const noSpace = new CallFailure(grpcCodes.unavailable, 'leasehold: this member is short of disk space or memory', true);
const corrupt = new CallFailure(15, 'etcdserver: corrupt cluster', true);
const tooManyOps = new CallFailure(grpcCodes.invalidArgument, 'etcdserver: too many operations in txn request', true);

/** Returns a client whose watches never respond, and whose unary calls fail as `faults.reject` says. */
function faultyClient(cluster: TestCluster, host: ClientProcess) {
  const faults = { reject: (_path: string, _request: Uint8Array): CallFailure | undefined => undefined, calls: 0 };
  const connect: Connect = (endpoint) => {
    const channel = host.connect(endpoint);
    return {
      endpoint,
      ready: (timeoutMs, signal) => channel.ready(timeoutMs, signal),
      unary: (path, request, options) => {
        faults.calls++;
        const failure = faults.reject(path, request);
        return failure === undefined ? channel.unary(path, request, options) : Promise.reject(failure);
      },
      stream: (path, metadata, sink) =>
        channel.stream(path, metadata, path.includes('Watch') ? { message: () => {}, end: () => {} } : sink),
      close: () => channel.close(),
    };
  };
  return { faults, client: new Client({ endpoints: cluster.endpoints, clock: host.clock, connect }) };
}

const txnOf = (path: string, request: Uint8Array) =>
  path.endsWith('KV/Txn') ? wire.TxnRequest.decode(request).success : [];
const isRelease = (path: string, request: Uint8Array): boolean =>
  txnOf(path, request)[0]?.request === 'requestDeleteRange';

test.each([
  ['its reads succeed', () => undefined],
  ['the cluster rejects batches', (path, request) => (txnOf(path, request).length > 4 ? tooManyOps : undefined)],
])('a waiter with a silent watch keeps its place and acquires the lock, if %s', (_, reject) =>
  simulated(async ({ cluster, host, other, timed }) => {
    const { client, faults } = faultyClient(cluster, host);
    faults.reject = reject;
    const held = await other.lock('job');
    const waits = Array.from({ length: 6 }, () => client.lock('job', { ttl: '2s' }));
    await cluster.advance('60s');
    await held.release();
    const { value, ms } = await timed(Promise.race(waits));
    expect(value).toMatchObject({ token: held.token + 1n });
    expect(ms).toBeLessThan(5_100);
  }),
);

test('the checks of 640 waiters take one call every 5 s, and end with the waits', () =>
  simulated(async ({ cluster, host, other }) => {
    const { client, faults } = faultyClient(cluster, host);
    await other.lock('job');
    const stop = new AbortController();
    const waits = Array.from({ length: 640 }, () => client.lock('job', { signal: stop.signal }).catch(() => {}));
    await cluster.advance('32s');
    faults.calls = 0;
    await cluster.advance('20s');
    expect(faults.calls).toBe(4);
    stop.abort();
    await Promise.all(waits);
    await cluster.advance('7s');
    faults.calls = 0;
    await cluster.advance('20s');
    expect(faults.calls).toBe(0);
  }));

test('a waiter keeps its place while it cannot read for less than its TTL', () =>
  simulated(async ({ cluster, host, other }) => {
    const { client, faults } = faultyClient(cluster, host);
    const held = await other.lock('job');
    const waiting = client.lock('job', { ttl: '30s' });
    await cluster.advance('4900ms');
    faults.reject = () => noSpace;
    await cluster.advance('26s');
    faults.reject = () => undefined;
    await held.release();
    expect((await waiting).token).toBe(held.token + 1n);
  }));

test.each(['implicit', 'explicit'])(
  'a waiter that cannot read leaves its queue and joins it again later, and its %s session lives on',
  (kind) =>
    simulated(async ({ cluster, host, other }) => {
      const { client, faults } = faultyClient(cluster, host);
      const options = kind === 'explicit' ? { session: await client.session({ ttl: '6s' }) } : { ttl: '6s' };
      const [kept, held] = [await client.lock('kept', options), await other.lock('job')];
      const waiting = client.lock('job', options);
      await cluster.advance('1s');
      let releases = 0;
      faults.reject = (path, request) => (isRelease(path, request) ? void releases++ : noSpace);
      await held.release();
      await cluster.advance('11s');
      expect(await other.count(queue, { withLocks: true })).toBe(0);
      // A request that was refused left no key to delete.
      await cluster.advance('60s');
      expect(releases).toBe(1);
      faults.reject = () => undefined;
      expect([(await waiting).held(), kept.held()]).toEqual([true, true]);
    }),
);

test('a lease whose key cannot be deleted expires after its last holder, although another call waits', () =>
  simulated(async ({ cluster, host, other }) => {
    const { client, faults } = faultyClient(cluster, host);
    const [held, kept] = [await client.lock('job', { ttl: '3s' }), await client.lock('kept', { ttl: '3s' })];
    faults.reject = () => noSpace;
    await expect(held.release()).rejects.toMatchObject({ code: 'unavailable' });
    void client.lock('next', { ttl: '3s' }).catch(() => {});
    await cluster.advance('1s');
    expect([kept.held(), await other.count(queue, { withLocks: true })]).toEqual([true, 1]);
    await expect(kept.release({ timeout: '1s' })).rejects.toMatchObject({ code: 'unavailable' });
    await cluster.advance('3500ms');
    expect(await other.count(queue, { withLocks: true })).toBe(0);
  }));

test('a release that failed with a permanent error is repeated while its session lives', () =>
  simulated(async ({ cluster, host, other }) => {
    const { client, faults } = faultyClient(cluster, host);
    const session = await client.session();
    const held = await client.lock('job', { session });
    faults.reject = () => corrupt;
    await expect(held.release()).rejects.toMatchObject({ code: 'corrupt', retryable: false });
    await cluster.advance('120s');
    faults.reject = () => undefined;
    await cluster.advance('3100ms');
    expect([await other.count(queue, { withLocks: true }), session.held()]).toEqual([0, true]);
  }));

/** Like a member with a full disk, which passes on only renewals and releases. */
const allButReleases = (path, request) => (isRelease(path, request) ? undefined : noSpace);

test('a finished job whose result is refused releases its lock', () =>
  simulated(async ({ cluster, host, other }) => {
    using warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    const { client, faults } = faultyClient(cluster, host);
    const result = client.once('job', { every: '1h' }, () => {
      faults.reject = allButReleases;
    });
    await cluster.advance('30s');
    expect(await other.count({ prefix: 'once:job/' }, { withLocks: true })).toBe(0);
    expect(await result).toMatchObject({ ran: true });
    expect(warn.mock.calls.at(-1)[0]).toContain('could not record that');
  }));

test('a call that cannot wait for its second name gives up the first, and gets both later', () =>
  simulated(async ({ cluster, host, other }) => {
    using _ = vi.spyOn(process, 'emitWarning').mockReturnValue();
    const { client, faults } = faultyClient(cluster, host);
    const second = await other.lock('b');
    const both = client.lock(['a', 'b'], () => 'ran');
    await cluster.advance('1s');
    faults.reject = allButReleases;
    await other.lock('a', { timeout: '30s' }, () => {});
    faults.reject = () => undefined;
    await second.release();
    expect(await both).toBe('ran');
  }));

test('a lock past its maxHold passes on although its marker is refused', () =>
  simulated(async ({ cluster, host, other }) => {
    using _ = vi.spyOn(process, 'emitWarning').mockReturnValue();
    const { client, faults } = faultyClient(cluster, host);
    await client.lock('keeps the lease');
    await client.lock('job', { maxHold: '1s' });
    faults.reject = allButReleases;
    await other.lock('job', { timeout: '30s' });
  }));

test('signals that were taken before a pause are aborted before any timer has run', () =>
  simulated(async ({ cluster, host, client }) => {
    const owners = [client.lock('a'), client.lock(['b', 'c']), client.lease({ ttl: '15s' }), client.session()];
    const signals = (await Promise.all(owners)).map(({ signal }) => signal);
    host.pause();
    await cluster.advance('70s');
    expect(() => signals[0].throwIfAborted()).toThrow(expect.objectContaining({ code: 'lease_lost' }));
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true, true, true]);
    host.resume();
  }));

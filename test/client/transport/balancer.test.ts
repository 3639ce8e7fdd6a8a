/**
 * Tests failover, leader preference and endpoint discovery on a three-member cluster.
 * @module-tag slow
 */
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { systemClock } from '../../../src/client/clock.ts';
import { type CallFailure, type LeaseError, toLeaseError } from '../../../src/client/errors.ts';
import { Balancer } from '../../../src/client/transport/balancer.ts';
import { Calls } from '../../../src/client/transport/calls.ts';
import type { Channel, Connect } from '../../../src/client/transport/channel.ts';
import { grpcConnect } from '../../../src/client/transport/grpc-channel.ts';
import { isUsable } from '../../../src/client/transport/member-list.ts';
import { Streams } from '../../../src/client/transport/streams.ts';
import { decode, encode } from '../../../src/client/wire/codec.ts';
import { startLeasehold } from '../../real-clients/targets.ts';
import { until } from '../../server/api/wire-client.ts';
import { type ClientTarget, startTarget } from '../target.ts';

let target: ClientTarget;
beforeAll(async () => {
  target = await startTarget({ members: 3 });
}, 90_000);
afterAll(() => target.stop());

/** Returns a transport that records the calls to each member. */
function recordingTransport(): { connect: Connect; calls: Map<string, string[]> } {
  const calls = new Map<string, string[]>();
  const inner = grpcConnect({ pingMs: 6_000 });
  const connect: Connect = (endpoint) => {
    const channel = inner(endpoint);
    const paths: string[] = [];
    calls.set(endpoint, paths);
    const recording: Channel = {
      endpoint,
      ready: (...args) => channel.ready(...args),
      unary: (path, ...args) => {
        paths.push(path);
        return channel.unary(path, ...args);
      },
      stream: (path, ...args) => {
        paths.push(path);
        return channel.stream(path, ...args);
      },
      close: () => channel.close(),
    };
    return recording;
  };
  return { connect, calls };
}

async function findLeader(): Promise<number> {
  for (;;) {
    for (const [index, endpoint] of target.endpoints.entries()) {
      const channel = grpcConnect({ pingMs: 6_000 })(endpoint);
      try {
        const options = { metadata: {}, timeoutMs: 1_000 };
        const raw = await channel.unary('/etcdserverpb.Maintenance/Status', new Uint8Array(), options);
        const { leader, header } = decode('StatusResponse', raw);
        if (leader !== 0n && leader === header?.memberId) return index;
      } catch {
        // The member is down or has no leader. Try the next.
      } finally {
        channel.close();
      }
    }
    await pause(50);
  }
}

test('lists members with their client URLs', async () => {
  await using client = new Client({ endpoints: target.endpoints });
  const members = await client.members();
  expect(members).toHaveLength(3);
  expect(members.map(({ clientUrls }) => clientUrls[0]).sort()).toEqual(
    target.endpoints.map((endpoint) => `http://${endpoint}`).sort(),
  );
  expect(new Set(members.map(({ id }) => id)).size).toBe(3);
  for (const { name, isLearner, peerUrls } of members) {
    expect(name).toMatch(/^n[123]$/);
    expect(isLearner).toBe(false);
    expect(peerUrls).toHaveLength(1);
  }
});

test('killing members under load fails no read, and duplicates or loses no write', async () => {
  await using client = new Client({ endpoints: target.endpoints, timeout: '20s' });
  let stopped = false;
  const granted: bigint[] = [];
  const inDoubt: unknown[] = [];
  let reads = 0;
  const reading = async (): Promise<void> => {
    for (; !stopped; reads++) await client.leases();
  };
  const writing = async (): Promise<void> => {
    while (!stopped) {
      try {
        granted.push((await client.grant('600s')).id);
      } catch (error) {
        expect(error).toMatchObject({ mayHaveApplied: true, retryable: true });
        inDoubt.push(error);
      }
    }
  };
  const load = [reading(), reading(), writing(), writing()];
  for (const victim of [0, 1, 2]) {
    const before = reads;
    await target.kill(victim);
    while (reads < before + 20) await pause(20);
    await target.restart(victim);
  }
  stopped = true;
  await Promise.all(load);
  expect(await client.leases()).toEqual(expect.arrayContaining(granted));
  // With two writers and three kills, at most six writes were in flight.
  expect(inDoubt.length).toBeLessThanOrEqual(6);
  expect(new Set(granted).size).toBe(granted.length);
}, 120_000);

test('without a leader, calls fail with no_leader and are not applied', async () => {
  await using client = new Client({ endpoints: target.endpoints, timeout: '2s' });
  await client.leases();
  await target.kill(0);
  await target.kill(1);
  try {
    let last: unknown;
    const endMs = performance.now() + 20_000;
    do last = await client.grant('10s').catch((error: unknown) => error);
    while ((last as { code?: string }).code !== 'no_leader' && performance.now() < endMs);
    // That call's first attempt may have been sent while there was a leader, but not the next call's. For 4 s, the
    // member delays new connections, so a retry could be in flight at an earlier deadline.
    last = await client.grant('10s', { timeout: '6s' }).catch((error: unknown) => error);
    expect(last).toMatchObject({ code: 'no_leader', retryable: true, mayHaveApplied: false });
    // A member can list the cluster without a leader.
    expect(await client.members({ timeout: '10s' })).toHaveLength(3);
  } finally {
    await Promise.all([target.restart(0), target.restart(1)]);
  }
  expect((await client.grant('10s', { timeout: '20s' })).ttl).toBe(10n);
}, 120_000);

test('a graceful shutdown fails only writes that are in flight', async () => {
  const ours = await startLeasehold();
  try {
    await using client = new Client({ endpoints: ours.endpoints, timeout: '20s' });
    let stopped = false;
    let calls = 0;
    const granted: bigint[] = [];
    const inDoubt: LeaseError[] = [];
    const load = Array.from({ length: 8 }, async (_, worker) => {
      for (; !stopped; calls++) {
        if (worker % 2 === 0) {
          await client.leases();
        } else {
          await client.grant('600s').then(
            ({ id }) => granted.push(id),
            (error: LeaseError) => inDoubt.push(error),
          );
        }
      }
    });
    for (const member of ours.cluster.members) {
      const before = calls;
      await member.stop('SIGTERM');
      while (calls < before + 50) await pause(20);
      member.start();
      await ours.cluster.ready();
    }
    stopped = true;
    await Promise.all(load);
    for (const error of inDoubt) expect(error).toMatchObject({ code: 'unavailable', mayHaveApplied: true });
    // Four writers, and three shutdowns.
    expect(inDoubt.length).toBeLessThanOrEqual(12);
    expect(await client.leases()).toEqual(expect.arrayContaining(granted));
  } finally {
    await ours.stop();
  }
}, 120_000);

test('a stream on a member that loses its leader ends with "no leader"', async () => {
  const balancer = new Balancer(target.endpoints.slice(2), grpcConnect({ pingMs: 6_000 }), systemClock);
  const streams = new Streams(balancer, new Calls(balancer, systemClock, undefined, 10_000));
  const received: string[] = [];
  const sink = {
    message: () => received.push('message'),
    end: (failure: CallFailure | undefined) => received.push(failure?.message ?? 'OK'),
  };
  const create = encode('WatchRequest', { createRequest: { key: Buffer.from('k') } });
  try {
    (await streams.open('watch', sink, { timeoutMs: 10_000 })).call.write(create);
    await until(() => received.length === 1, 'the watch is created');
    await Promise.all([target.kill(0), target.kill(1)]);
    await until(() => received.length === 2, 'the stream ends', 20_000);
    expect(received).toEqual(['message', 'etcdserver: no leader']);
  } finally {
    balancer.close();
    await Promise.all([target.restart(0), target.restart(1)]);
  }
}, 60_000);

describe("prefer: 'leader'", () => {
  test('calls go to the leader, and follow a leader change', async () => {
    const { connect, calls } = recordingTransport();
    await using client = new Client({ endpoints: target.endpoints, prefer: 'leader', connect, timeout: '20s' });
    const waitForCallsTo = async (index: number): Promise<void> => {
      const paths = calls.get(target.endpoints[index] ?? '') ?? [];
      const endMs = performance.now() + 15_000;
      for (let inARow = 0; inARow < 5;) {
        const before = paths.filter((path) => path.endsWith('LeaseLeases')).length;
        await client.leases();
        inARow = paths.filter((path) => path.endsWith('LeaseLeases')).length > before ? inARow + 1 : 0;
        if (inARow === 0) await pause(20);
        if (performance.now() > endMs) throw new Error(`calls do not go to ${target.endpoints[index]}`);
      }
    };
    const leader = await findLeader();
    await waitForCallsTo(leader);
    await target.kill(leader);
    try {
      await waitForCallsTo(await findLeader());
    } finally {
      await target.restart(leader);
    }
    // Polls are rare while nothing fails.
    const statusCalls = (): number => [...calls.values()].flat().filter((path) => path.endsWith('Status')).length;
    const before = statusCalls();
    for (let i = 0; i < 50; i++) await client.leases();
    expect(statusCalls() - before).toBeLessThanOrEqual(3);
  }, 90_000);

  test('rejects other values', () => {
    const options = { endpoints: ['127.0.0.1:1'], prefer: 'first' as 'any' };
    expect(() => new Client(options)).toThrow(/prefer is "first"; use 'any' or 'leader'/);
  });
});

test('discover: one endpoint is enough to reach the others when it is gone', async () => {
  const { connect, calls } = recordingTransport();
  const [configured = ''] = target.endpoints;
  await using client = new Client({ endpoints: [configured], discover: true, connect, timeout: '20s' });
  await client.leases();
  const endMs = performance.now() + 10_000;
  while (calls.size < 3 && performance.now() < endMs) await pause(20);
  expect([...calls.keys()].sort()).toEqual(
    [configured, ...target.endpoints.slice(1).map((endpoint) => `http://${endpoint}`)].sort(),
  );
  await target.kill(0);
  try {
    expect((await client.grant('10s')).ttl).toBe(10n);
  } finally {
    await target.restart(0);
  }
}, 60_000);

test('filters advertised addresses', () => {
  const remote = ['https://10.0.0.1:2379'];
  const local = ['127.0.0.1:2379'];
  const usable = (url: string, configured: readonly string[], tls = false): boolean => isUsable(url, configured, tls);
  for (const url of [
    'http://0.0.0.0:2379',
    'http://[::]:2379',
    'http://[0:0:0:0:0:0:0:0]:2379',
    'unix://x:1',
    '',
    'x',
  ]) {
    expect(usable(url, local), url).toBe(false);
  }
  expect(usable('http://127.0.0.1:2379', local)).toBe(false);
  expect(usable('http://127.0.0.1:2479', local)).toBe(true);
  expect(usable('http://10.0.0.2:2379', local)).toBe(true);
  // A remote member's loopback address is unusable, and TLS is never downgraded.
  expect(usable('https://127.0.0.1:2379', remote)).toBe(false);
  expect(usable('https://[::1]:2379', remote)).toBe(false);
  expect(usable('https://localhost:2379', remote)).toBe(false);
  expect(usable('http://10.0.0.2:2379', remote)).toBe(false);
  expect(usable('http://10.0.0.2:2379', ['10.0.0.1:2379'], true)).toBe(false);
  expect(usable('https://10.0.0.2:2379', remote)).toBe(true);
});

describe('avoidance', () => {
  const unavailable = toLeaseError({ grpcCode: 14, message: 'x', sent: true } as never, 'read');
  /** Channels that are always ready. */
  const connect: Connect = (endpoint) =>
    ({ endpoint, ready: async () => {}, close: () => {} }) as Partial<Channel> as Channel;
  const limit = { timeoutMs: 1_000 };

  test('avoids a failed member for a while, and counts concurrent failures once', async () => {
    let nowMs = 0;
    const clock = { ...systemClock, monotonicMs: () => nowMs, random: () => 0.5 };
    const balancer = new Balancer(['a', 'b'], connect, clock);
    const first = await balancer.choose(limit);
    for (let i = 0; i < 50; i++) balancer.reportFailure(first, unavailable);
    const second = await balancer.choose(limit);
    expect(second.endpoint).not.toBe(first.endpoint);
    // The member is avoided for 100 ms after the first failure, regardless of the number of calls.
    balancer.prefer(first);
    expect(await balancer.choose(limit)).toBe(second);
    nowMs = 101;
    balancer.prefer(first);
    expect(await balancer.choose(limit)).toBe(first);
    balancer.reportFailure(first, unavailable);
    nowMs += 150;
    balancer.prefer(first);
    expect(await balancer.choose(limit)).toBe(second);
    nowMs += 51;
    balancer.prefer(first);
    expect(await balancer.choose(limit)).toBe(first);
    balancer.close();
  });

  test('chooses a failed member if there is no other', async () => {
    const balancer = new Balancer(['a'], connect, systemClock);
    const only = await balancer.choose(limit);
    balancer.reportFailure(only, unavailable);
    expect(await balancer.choose(limit)).toBe(only);
    balancer.close();
    await expect(balancer.choose(limit)).rejects.toMatchObject({ code: 'closed' });
  });

  test('keeps at most 64 distinct endpoints', () => {
    const balancer = new Balancer(['a', 'a'], connect, systemClock);
    expect(balancer.channels).toHaveLength(1);
    for (let i = 0; i < 100; i++) balancer.add(`b${i}`);
    expect(balancer.channels).toHaveLength(64);
    balancer.close();
  });
});

test('waiting for a member ends on timeout, cancellation or close', async () => {
  const never: Connect = (endpoint) =>
    ({ endpoint, ready: () => new Promise(() => {}), close: () => {} }) as Partial<Channel> as Channel;
  const client = new Client({ endpoints: ['a:1', 'b:1'], connect: never });
  await expect(client.leases({ timeout: 50 })).rejects.toMatchObject({
    code: 'unavailable',
    message: 'no member could be reached in time',
    mayHaveApplied: false,
  });
  const abort = new AbortController();
  const cancelled = expect(client.grant('1s', { signal: abort.signal })).rejects.toMatchObject({
    code: 'cancelled',
    cause: 'enough',
    mayHaveApplied: false,
  });
  abort.abort('enough');
  await cancelled;
  const closed = expect(client.grant('1s')).rejects.toMatchObject({ code: 'closed', mayHaveApplied: false });
  await client.close();
  await closed;
  await expect(client.leases()).rejects.toMatchObject({ code: 'closed' });
});

/**
 * Tests leases on three real members that are killed or frozen.
 * @module-tag slow
 */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import type { Lease } from '../../../src/client/lease/lease.ts';
import type { Channel, Connect } from '../../../src/client/transport/channel.ts';
import { grpcConnect } from '../../../src/client/transport/grpc-channel.ts';
import { calls } from '../../../src/client/wire/calls.ts';
import { until } from '../../server/api/wire-client.ts';
import { type ClientTarget, startTarget } from '../target.ts';

let target: ClientTarget;
let client: Client;
/** Endpoint and method of every stream, in their order. */
let streams: { readonly endpoint: string; readonly path: string }[];

beforeAll(async () => {
  target = await startTarget({ members: 3 });
});
afterAll(() => target.stop());
beforeEach(() => {
  streams = [];
  client = new Client({ endpoints: target.endpoints, connect: recordingConnect });
});
afterEach(() => client.close());

const recordingConnect: Connect = (endpoint) => {
  const channel = grpcConnect({ pingMs: 5_000 })(endpoint);
  const recording: Channel = {
    endpoint,
    ready: (...args) => channel.ready(...args),
    unary: (...args) => channel.unary(...args),
    stream: (path, ...more) => {
      streams.push({ endpoint, path });
      return channel.stream(path, ...more);
    },
    close: () => channel.close(),
  };
  return recording;
};

/** The member that the client has its stream on. */
const currentMember = (): number => target.endpoints.indexOf(streams.at(-1)?.endpoint ?? '');

/** Resolves when every lease has been renewed after this call. Throws if one is lost. */
async function waitForRenewals(leases: readonly Lease[]): Promise<void> {
  const waiting = new Map(leases.map((lease) => [lease, performance.now() + lease.remaining + 100]));
  const allRenewed = (): boolean => {
    for (const [lease, deadlineMs] of waiting) {
      if (!lease.held()) throw new Error(`lease ${lease.id} is lost: ${lease.lost}`);
      if (performance.now() + lease.remaining < deadlineMs) return false;
      waiting.delete(lease);
    }
    return true;
  };
  await until(allRenewed, 'all leases are renewed', 60_000);
  for (const lease of leases) if (!lease.held()) throw new Error(`lease ${lease.id} is lost: ${lease.lost}`);
}

// This test runs first, because a write can time out while the cluster recovers from the faults of the other tests.
test('renews 10,000 leases on one stream, in the protocol that the members support', async () => {
  const leases: Lease[] = [];
  for (let granted = 0; granted < 10_000; granted += 500) {
    leases.push(...(await Promise.all(Array.from({ length: 500 }, () => client.lease({ ttl: '20s' })))));
  }
  await waitForRenewals(leases);
  const paths = streams.map(({ path }) => path);
  expect(paths).toEqual(target.kind === 'etcd' ? [calls.keepAlive, calls.leaseKeepAlive] : [calls.keepAlive]);
  await Promise.all(leases.slice(0, 500).map((lease) => lease.close()));
  expect(leases.slice(500).every((lease) => lease.held())).toBe(true);
});

test('no lease is lost when each member is killed in turn', async () => {
  const leases = await Promise.all(Array.from({ length: 20 }, () => client.lease({ ttl: '8s' })));
  await waitForRenewals(leases);
  for (const member of [0, 1, 2]) {
    await target.kill(member);
    await waitForRenewals(leases);
    await target.restart(member);
  }
  const alive = await client.leases();
  expect(leases.every(({ id }) => alive.includes(id))).toBe(true);
});

test('renewals move to another member when the current one freezes', async () => {
  const leases = await Promise.all(Array.from({ length: 20 }, () => client.lease({ ttl: '8s' })));
  await waitForRenewals(leases);
  const member = currentMember();
  target.freeze(member);
  try {
    await waitForRenewals(leases);
    expect(currentMember()).not.toBe(member);
  } finally {
    target.thaw(member);
  }
});

test('with all members frozen, the signal aborts before the lease can expire', async () => {
  const lease = await client.lease({ ttl: '3s' });
  await waitForRenewals([lease]);
  const sentMsMax = performance.now();
  for (const member of [0, 1, 2]) target.freeze(member);
  try {
    const deadlineMs = sentMsMax + 3_000;
    await new Promise<void>((resolve) => lease.signal.addEventListener('abort', () => resolve()));
    expect(performance.now()).toBeLessThan(deadlineMs);
    expect(lease.lost).toBe('unreachable');
  } finally {
    for (const member of [0, 1, 2]) target.thaw(member);
  }
});

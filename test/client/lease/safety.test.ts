/**
 * A property test: under any faults, a lease that reports being held has not expired on the members. The fake members
 * measure the TTL from when a request was written, which is the earliest possible time.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import type { Lease } from '../../../src/client/lease/lease.ts';
import { FakeMembers } from './fake-members.ts';
import { FakeTime, flush } from './fake-time.ts';

const member = fc.nat({ max: 2 });
const event = fc.oneof(
  { weight: 6, arbitrary: fc.record({ do: fc.constant('pass'), ms: fc.integer({ min: 1, max: 3_000 }) }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('stall'), ms: fc.integer({ min: 1, max: 8_000 }) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('wall'), ms: fc.integer({ min: -9_000, max: 9_000 }) }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('break'), member }) },
  {
    weight: 2,
    arbitrary: fc.record({ do: fc.constantFrom('silent', 'down', 'refuse', 'batch'), member, on: fc.boolean() }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('delay'), member, ms: fc.integer({ min: 0, max: 4_000 }) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('revoke'), lease: fc.nat({ max: 4 }) }) },
);
type Event = typeof event extends fc.Arbitrary<infer E> ? E : never;

const ttls = ['1s', '2s', '5s', '20s', '60s'];

async function run(events: readonly Event[], randomValues: readonly number[]): Promise<number> {
  const time = new FakeTime();
  let randomCalls = 0;
  time.random = () => randomValues[randomCalls++ % randomValues.length] ?? 0.5;
  const members = new FakeMembers(time, 3);
  members.expiring = true;
  const client = new Client({ endpoints: members.endpoints, clock: time, connect: members.connect });
  const leases = await Promise.all(ttls.map((ttl, i) => client.lease({ ttl, id: BigInt(i + 1) })));
  let checks = 0;
  const check = (): void => {
    for (const lease of leases) {
      if (!lease.held()) continue;
      checks++;
      const remainingMs = (members.deadlines.get(lease.id) ?? 0) - time.monotonicMs();
      expect(remainingMs).toBeGreaterThan(lease.remaining);
    }
  };
  for (const each of events) {
    const target = 'member' in each ? members.members[each.member] : undefined;
    if (each.do === 'pass' && 'ms' in each) {
      for (let elapsedMs = 0; elapsedMs < each.ms; elapsedMs += 100) {
        await time.advance(Math.min(100, each.ms - elapsedMs));
        check();
      }
    }
    if (each.do === 'stall' && 'ms' in each) time.stall(each.ms);
    if (each.do === 'wall' && 'ms' in each) time.wallAheadMs += each.ms;
    if (each.do === 'delay' && target !== undefined && 'ms' in each) target.delayMs = each.ms;
    if (each.do === 'break' && target !== undefined) members.break(target);
    if (target !== undefined && 'on' in each) {
      if (each.do === 'silent') target.silent = each.on;
      if (each.do === 'down') target.down = each.on;
      if (each.do === 'batch') target.batch = each.on;
      if (each.do === 'refuse') {
        target.rejection = each.on ? new CallFailure(grpcCodes.unavailable, 'etcdserver: no leader', true) : undefined;
      }
    }
    check();
    if ('lease' in each) void (leases[each.lease] as Lease).revoke().catch(() => undefined);
  }
  await client.close();
  await time.advance(10_000);
  await flush();
  expect(time.timers).toBe(0);
  return checks;
}

test('a held lease has not expired', { tags: ['slow'] }, async () => {
  let checks = 0;
  await fc.assert(
    fc.property(
      fc.array(event, { minLength: 10, maxLength: 40 }),
      fc.array(fc.double({ min: 0, max: 0.999, noNaN: true }), { minLength: 1, maxLength: 20 }),
      async (events, randomValues) => {
        checks += await run(events, randomValues);
      },
    ),
    { numRuns: 150 },
  );
  expect(checks).toBeGreaterThan(2_000);
});

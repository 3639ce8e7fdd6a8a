import { expect, test } from 'vitest';
import { LeaseError } from '../../../src/client/errors.ts';
import { Balancer } from '../../../src/client/transport/balancer.ts';

test("a member's own reason outlasts a later error of its connection, but not for long", () => {
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs, random: () => 0.5 };
  const balancer = new Balancer(['member:2379'], (endpoint) => ({ endpoint }), clock);
  const fail = (text) => balancer.reportFailure(balancer.channels[0], new LeaseError('unavailable', text));
  fail('leasehold: this member is short of disk space');
  fail('stream refused');
  expect(balancer.explain('timeout')).toBe('timeout; leasehold: this member is short of disk space; stream refused');
  nowMs = 60_000;
  expect(balancer.explain('timeout')).toBe('timeout; stream refused');
});

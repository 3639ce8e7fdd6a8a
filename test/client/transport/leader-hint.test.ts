/** Tests leader preference with stub members, and the polling schedule with a manual clock. */
import { afterEach, describe, expect, test } from 'vitest';
import { type Clock, systemClock } from '../../../src/client/clock.ts';
import { grpcCodes } from '../../../src/client/errors.ts';
import { Balancer } from '../../../src/client/transport/balancer.ts';
import { Calls } from '../../../src/client/transport/calls.ts';
import type { Channel } from '../../../src/client/transport/channel.ts';
import { grpcConnect } from '../../../src/client/transport/grpc-channel.ts';
import { preferLeader } from '../../../src/client/transport/leader-hint.ts';
import { startPolling } from '../../../src/client/transport/poller.ts';
import { encode } from '../../../src/client/wire/codec.ts';
import { until } from '../../server/api/wire-client.ts';
import { afterRequest, respond, StubMember } from './stub-member.ts';

interface StubStatus {
  id: bigint;
  leader: bigint;
  term: bigint;
  isLearner?: boolean;
}

const resources: { stop(): void }[] = [];
afterEach(() => {
  for (const each of resources.splice(0)) each.stop();
});

async function startMember(stub: StubStatus): Promise<StubMember> {
  const member = await StubMember.start((stream, path) => {
    if (path.includes('.Batch/')) return respond(stream, new Uint8Array(), grpcCodes.unimplemented);
    const { id, leader, term, isLearner = false } = stub;
    const status = { header: { memberId: id }, leader, raftTerm: term, isLearner };
    const reply = path.endsWith('Status') ? encode('StatusResponse', status) : encode('PutResponse', {});
    afterRequest(stream, () => respond(stream, reply));
  });
  resources.push(member);
  return member;
}

const puts = ({ calls }: StubMember): number => calls.filter((path) => path.endsWith('Put')).length;

/** Sends calls until they reach `expected`, then checks that they stay there. */
async function expectCallsGoTo(expected: StubMember, ...stubs: readonly StubMember[]): Promise<void> {
  const balancer = new Balancer(
    stubs.map(({ endpoint }) => endpoint),
    grpcConnect({ pingMs: 6_000 }),
    systemClock,
  );
  resources.push({ stop: () => balancer.close() });
  const calls = new Calls(balancer, systemClock, undefined, 10_000);
  preferLeader(systemClock, balancer, calls);
  const put = () => calls.call('put', { key: Buffer.from('k') }, { kind: 'once' });
  for (let tries = 0; tries < 2_000 && puts(expected) < 20; tries++) await put();
  const before = puts(expected);
  for (let i = 0; i < 20; i++) await put();
  expect(puts(expected) - before).toBe(20);
}

describe('leader preference', () => {
  test('chooses the leader of the highest term', async () => {
    const stale = await startMember({ id: 1n, leader: 1n, term: 4n });
    const leader = await startMember({ id: 2n, leader: 2n, term: 5n });
    const leaderless = await startMember({ id: 3n, leader: 0n, term: 9n });
    await expectCallsGoTo(leader, stale, leader, leaderless);
  });

  test('a learner is avoided', async () => {
    const learner = await startMember({ id: 1n, leader: 2n, term: 4n, isLearner: true });
    const leader = await startMember({ id: 2n, leader: 2n, term: 4n });
    await expectCallsGoTo(leader, learner, leader);
  });

  test('stays on the current member if the leader is unreachable', async () => {
    const follower = await startMember({ id: 1n, leader: 9n, term: 4n });
    await expectCallsGoTo(follower, follower);
  });
});

describe('startPolling', () => {
  /** A manual clock that records the requested delays. */
  function manualClock(): { clock: Clock; delays: number[]; next(): Promise<void> } {
    const delays: number[] = [];
    let waiting: (() => void) | undefined;
    const clock: Clock = {
      ...systemClock,
      random: () => 0.5,
      after: (delayMs, callback) => {
        delays.push(delayMs);
        waiting = callback;
        return {
          cancel: () => {
            if (waiting === callback) waiting = undefined;
          },
        };
      },
    };
    const next = async (): Promise<void> => {
      const callback = waiting;
      waiting = undefined;
      if (callback === undefined) throw new Error('no timer is pending');
      callback();
      for (let turns = 0; turns < 5; turns++) await new Promise((resolve) => setImmediate(resolve));
    };
    return { clock, delays, next };
  }

  const connect = (endpoint: string): Channel =>
    ({ endpoint, ready: async () => {}, close: () => {} }) as Partial<Channel> as Channel;

  test('polls soon after a change, backs off on failure, and stops on close', async () => {
    const { clock, delays, next } = manualClock();
    const balancer = new Balancer(['a'], connect, systemClock);
    let found = false;
    let polls = 0;
    startPolling(clock, balancer, 60_000, async () => {
      polls++;
      return found;
    });
    expect(delays).toEqual([]);
    const channel = await balancer.choose({ timeoutMs: 1_000 });
    for (let rounds = 0; rounds < 10; rounds++) await next();
    expect(delays).toEqual([25, 250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000]);
    found = true;
    await next();
    expect(delays.at(-1)).toBe(60_000);
    balancer.reportFailure(channel);
    expect(delays.at(-1)).toBe(25);
    await next();
    expect(polls).toBe(12);
    balancer.close();
    await expect(next()).rejects.toThrow('no timer is pending');
  });

  test('polls again soon after a change during a poll', async () => {
    const { clock, delays, next } = manualClock();
    const balancer = new Balancer(['a'], connect, systemClock);
    let finish: ((found: boolean) => void) | undefined;
    const poll = () => new Promise<boolean>((resolve) => (finish = resolve));
    startPolling(clock, balancer, 60_000, poll);
    const channel = await balancer.choose({ timeoutMs: 1_000 });
    await next();
    balancer.reportFailure(channel);
    expect(delays).toEqual([25]);
    finish?.(true);
    await until(() => delays.length === 2, 'the next poll is scheduled');
    expect(delays[1]).toBe(250);
    balancer.close();
  });
});

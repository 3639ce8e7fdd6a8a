import { describe, expect, it } from 'vitest';
import { commitNoticeMsMax } from '../../../src/base/limits.ts';
import { spareBurstMax, spareWaitMsMax } from '../../../src/node/leader/replication-pacer.ts';
import { encodeCommand } from '../../../src/state/commands/codec.ts';
import type { Command } from '../../../src/state/commands/command.ts';
import type { MemberId } from '../../../src/storage/format/entry.ts';
import { NodeHarness } from '../harness.ts';

const grant = (id: bigint): Command => ({ type: 'grant', id, ttlMs: 60_000 });

/** Returns a promoted leader whose followers are up to date. */
function leader(): NodeHarness {
  const harness = new NodeHarness().lead().ack().ack(undefined, 3n).tick();
  harness.sent.length = 0;
  return harness;
}

/** Returns the type and commit index of each message sent to a member. */
function commitsSent(harness: NodeHarness, member: MemberId): string[] {
  const toMember = harness.sent.filter((message) => message.to === member);
  return toMember.flatMap((message) => ('commit' in message ? [`${message.type} ${message.commit}`] : []));
}

describe('a new commit index', () => {
  it('is sent with the next append', () => {
    const harness = leader();
    const { commit } = harness.node.raft;
    harness.propose(grant(1n)).ack();
    expect(harness.node.raft.commit).toBe(commit + 1);
    expect(commitsSent(harness, 2n)).toEqual([`append ${commit}`]);
    expect(harness.wakeDelays.at(-1)).toBe(commitNoticeMsMax);
    harness.propose(grant(2n));
    expect(commitsSent(harness, 2n)).toEqual([`append ${commit}`, `append ${commit + 1}`]);
    harness.nowMs += commitNoticeMsMax;
    harness.turn();
    expect(commitsSent(harness, 2n)).toEqual([`append ${commit}`, `append ${commit + 1}`]);
  });

  it('is not delayed further by an intervening turn', () => {
    const harness = leader().propose(grant(1n)).ack();
    harness.nowMs += commitNoticeMsMax / 4;
    expect(harness.ack(undefined, 3n).wakeDelays.at(-1)).toBe((3 * commitNoticeMsMax) / 4);
  });

  it('is sent in a heartbeat if no append follows in time', () => {
    const harness = leader();
    const { commit } = harness.node.raft;
    harness.propose(grant(1n)).ack().turn();
    expect(commitsSent(harness, 2n)).toEqual([`append ${commit}`]);
    harness.nowMs += commitNoticeMsMax;
    harness.turn();
    expect(commitsSent(harness, 2n)).toEqual([`append ${commit}`, `heartbeat ${commit + 1}`]);
    // Member 3 has not acknowledged the entry, so it is not sent the commit index.
    expect(commitsSent(harness, 3n)).toEqual([`append ${commit}`]);
    harness.ack(undefined, 3n);
    harness.nowMs += commitNoticeMsMax;
    expect(commitsSent(harness.turn(), 3n)).toEqual([`append ${commit}`, `heartbeat ${commit + 1}`]);
  });

  it('is sent immediately only to a follower whose client waits for it', () => {
    const harness = leader();
    const { commit, term } = harness.node.raft;
    const encoded = encodeCommand({ origin: { member: 2n, boot: 1, seq: 1 }, command: grant(1n) });
    harness.receive({ type: 'forwardCommands', from: 2n, to: 1n, term, boot: 1, batch: 1, commands: [encoded] });
    harness.ack(undefined, 2n).ack(undefined, 3n);
    expect(commitsSent(harness, 2n)).toEqual([`append ${commit}`, `heartbeat ${commit + 1}`]);
    expect(commitsSent(harness, 3n)).toEqual([`append ${commit}`]);
  });

  it('is included in the heartbeats of a round, so that follower reads do not wait for it', () => {
    const harness = leader();
    const { commit } = harness.node.raft;
    harness.propose(grant(1n)).ack().barrier();
    expect(commitsSent(harness, 2n)).toEqual([`append ${commit}`, `heartbeat ${commit + 1}`]);
  });
});

describe('a spare follower', () => {
  let lastId = 0n;
  const write = (harness: NodeHarness): NodeHarness => harness.propose(grant(++lastId));
  const count = (harness: NodeHarness, member: MemberId): number => commitsSent(harness, member).length;
  const lastSent = (harness: NodeHarness, member: MemberId): number | undefined =>
    harness.sent.flatMap((each) => (each.type === 'append' && each.to === member ? each.entries : [])).at(-1)?.index;

  /** Returns a leader whose burst allowance is used up, with member 3 as the spare follower. */
  function busyLeader(): NodeHarness {
    const harness = leader();
    for (let i = 0; i < 2 * spareBurstMax; i++) write(harness).ack().barrier().ackRound();
    harness.sent.length = 0;
    harness.takeResponses();
    return harness;
  }

  it('receives short bursts and light traffic without delay', () => {
    const harness = leader();
    for (let i = 0; i < 10 * spareBurstMax; i++) {
      if (i >= spareBurstMax) harness.nowMs += spareWaitMsMax;
      expect(lastSent(write(harness), 3n)).toBe(harness.node.raft.lastIndex);
      harness.ack();
    }
  });

  it('receives all entries of an interval in one append, on a timer', () => {
    const harness = busyLeader();
    for (let i = 0; i < 5; i++) write(harness).ack();
    expect([count(harness, 2n), count(harness, 3n)]).toEqual([5, 0]);
    expect(harness.takeResponses()).toEqual(Array(5).fill('outcome'));
    // The other follower receives the commit index after the normal delay.
    expect(harness.wakeDelays.at(-1)).toBe(commitNoticeMsMax);
    harness.nowMs += commitNoticeMsMax;
    expect(commitsSent(harness.turn(), 2n).at(-1)).toBe(`heartbeat ${harness.node.raft.commit}`);
    expect([count(harness, 3n), harness.wakeDelays.at(-1)]).toEqual([0, spareWaitMsMax - commitNoticeMsMax]);
    harness.nowMs += spareWaitMsMax - commitNoticeMsMax;
    expect(commitsSent(harness.turn(), 3n)).toEqual([`append ${harness.node.raft.commit}`]);
    expect(lastSent(harness, 3n)).toBe(harness.node.raft.lastIndex);
  });

  it('replaces a silent follower after one interval', () => {
    const harness = write(busyLeader());
    expect(harness.wakeDelays.at(-1)).toBe(spareWaitMsMax);
    harness.nowMs += spareWaitMsMax;
    expect(harness.turn().ack(undefined, 3n).takeResponses()).toEqual(['outcome']);
    harness.sent.length = 0;
    expect(lastSent(write(harness), 3n)).toBe(harness.node.raft.lastIndex);
    expect(lastSent(harness, 2n)).toBeUndefined();
  });

  it('is included in a round only if it is still unconfirmed after the interval', () => {
    const harness = busyLeader();
    const heartbeatCount = (): number =>
      harness.sent.filter(({ type, to }) => type === 'heartbeat' && to === 3n).length;
    expect(harness.barrier().ackRound().takeResponses()).toEqual(['reached']);
    harness.barrier();
    expect([heartbeatCount(), harness.wakeDelays.at(-1)]).toEqual([0, spareWaitMsMax]);
    harness.nowMs += spareWaitMsMax;
    harness.turn();
    expect(heartbeatCount()).toBe(1);
  });

  it('is chosen separately for entries and for rounds, as a hung disk requires', () => {
    const harness = write(busyLeader());
    harness.nowMs += spareWaitMsMax;
    harness.turn().ack(undefined, 3n).barrier().ackRound();
    expect(lastSent(write(harness), 3n)).toBe(harness.node.raft.lastIndex);
  });

  it.each(['writes', 'reads'])('is not delayed for an election timeout after its client %s', (how) => {
    const harness = busyLeader();
    const envelope = { from: 3n, to: 1n, term: harness.node.raft.term, boot: 1 };
    const encoded = encodeCommand({ origin: { member: 3n, boot: 1, seq: 1 }, command: grant(++lastId) });
    if (how === 'reads') harness.receive({ type: 'roundRequest', ...envelope, context: 1 });
    else harness.receive({ type: 'forwardCommands', ...envelope, batch: 1, commands: [encoded] });
    const isServed = (): boolean => {
      for (let i = 0; i < 4 * spareBurstMax; i++) write(harness).ack();
      return lastSent(harness, 3n) === harness.node.raft.lastIndex;
    };
    expect(lastSent(harness, 3n)).toBe(harness.node.raft.lastIndex);
    harness.tick(harness.node.options.electionTicks - 1);
    expect(isServed()).toBe(true);
    harness.tick();
    expect(isServed()).toBe(false);
  });

  it('receives the remaining entries immediately in a leadership transfer', () => {
    const harness = busyLeader();
    harness.node.enqueue({ type: 'transfer', target: 3n, reply: () => {} });
    expect(lastSent(harness.turn(), 3n)).toBe(harness.node.raft.lastIndex);
  });
});

describe('after an apply', () => {
  it('no idle turn follows', () => {
    const harness = leader();
    const before = harness.turns;
    harness.propose(grant(1n)).ack();
    // One turn for the proposal, and one for the acknowledgement together with the leader's sync.
    expect(harness.turns - before).toBe(2);
  });
});

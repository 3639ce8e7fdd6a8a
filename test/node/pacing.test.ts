import { describe, expect, it } from 'vitest';
import { commitNoticeMsMax } from '../../src/base/limits.ts';
import { spareBurstMax, spareWaitMsMax } from '../../src/node/pacing.ts';
import { encodeCommand } from '../../src/state/codec.ts';
import type { Command } from '../../src/state/command.ts';
import type { MemberId } from '../../src/store/entry.ts';
import { LoneNode } from './lone-node.ts';

const grant = (id: bigint): Command => ({ type: 'grant', id, ttlMs: 60_000 });

/** Whoever leads, on duty, with both followers up to date and told so. */
function leader(): LoneNode {
  const lone = new LoneNode().lead().ack().ack(undefined, 3n).tick();
  lone.sent.length = 0;
  return lone;
}

/** The commit index that messages of the last turns told a member, each with its type. */
function told(lone: LoneNode, member: MemberId): string[] {
  const toMember = lone.sent.filter((message) => message.to === member);
  return toMember.flatMap((message) => ('commit' in message ? [`${message.type} ${message.commit}`] : []));
}

describe('news of a commit', () => {
  it('wait for the next append, which brings them', () => {
    const lone = leader();
    const { commit } = lone.node.raft;
    lone.propose(grant(1n)).ack();
    expect(lone.node.raft.commit).toBe(commit + 1);
    expect(told(lone, 2n)).toEqual([`append ${commit}`]);
    expect(lone.alarms.at(-1)).toBe(commitNoticeMsMax);
    lone.propose(grant(2n));
    expect(told(lone, 2n)).toEqual([`append ${commit}`, `append ${commit + 1}`]);
    lone.nowMs += commitNoticeMsMax;
    lone.turn();
    expect(told(lone, 2n)).toEqual([`append ${commit}`, `append ${commit + 1}`]);
  });

  it('are not put off by a turn in between', () => {
    const lone = leader().propose(grant(1n)).ack();
    lone.nowMs += commitNoticeMsMax / 4;
    expect(lone.ack(undefined, 3n).alarms.at(-1)).toBe((3 * commitNoticeMsMax) / 4);
  });

  it('come by themselves if no append does, at the latest after the moment they may wait', () => {
    const lone = leader();
    const { commit } = lone.node.raft;
    lone.propose(grant(1n)).ack().turn();
    expect(told(lone, 2n)).toEqual([`append ${commit}`]);
    lone.nowMs += commitNoticeMsMax;
    lone.turn();
    expect(told(lone, 2n)).toEqual([`append ${commit}`, `heartbeat ${commit + 1}`]);
    // It is not known to hold the entry: nothing is said about it.
    expect(told(lone, 3n)).toEqual([`append ${commit}`]);
    lone.ack(undefined, 3n);
    lone.nowMs += commitNoticeMsMax;
    expect(told(lone.turn(), 3n)).toEqual([`append ${commit}`, `heartbeat ${commit + 1}`]);
  });

  it('reach a follower at once whose client waits for them, and only that one', () => {
    const lone = leader();
    const { commit, term } = lone.node.raft;
    const encoded = encodeCommand({ origin: { member: 2n, boot: 1, seq: 1 }, command: grant(1n) });
    lone.hear({ type: 'forwardCommands', from: 2n, to: 1n, term, boot: 1, batch: 1, commands: [encoded] });
    lone.ack(undefined, 2n).ack(undefined, 3n);
    expect(told(lone, 2n)).toEqual([`append ${commit}`, `heartbeat ${commit + 1}`]);
    expect(told(lone, 3n)).toEqual([`append ${commit}`]);
  });

  it('are in the heartbeat of a round, so that a reader at a follower waits for nothing else', () => {
    const lone = leader();
    const { commit } = lone.node.raft;
    lone.propose(grant(1n)).ack().barrier();
    expect(told(lone, 2n)).toEqual([`append ${commit}`, `heartbeat ${commit + 1}`]);
  });
});

describe('a follower that no quorum needs', () => {
  let lastId = 0n;
  const write = (lone: LoneNode): LoneNode => lone.propose(grant(++lastId));
  const count = (lone: LoneNode, member: MemberId): number => told(lone, member).length;
  const lastSent = (lone: LoneNode, member: MemberId): number | undefined =>
    lone.sent.flatMap((each) => (each.type === 'append' && each.to === member ? each.entries : [])).at(-1)?.index;

  /** Member 2 has been first with so many entries and rounds, in no time, that member 3 has to wait. */
  function busy(): LoneNode {
    const lone = leader();
    for (let i = 0; i < 2 * spareBurstMax; i++) write(lone).ack().barrier().echo();
    lone.sent.length = 0;
    lone.said();
    return lone;
  }

  it('gets a short burst at once, and slow traffic for ever', () => {
    const lone = leader();
    for (let i = 0; i < 10 * spareBurstMax; i++) {
      if (i >= spareBurstMax) lone.nowMs += spareWaitMsMax;
      expect(lastSent(write(lone), 3n)).toBe(lone.node.raft.lastIndex);
      lone.ack();
    }
  });

  it('gets all entries of an interval in one append, for which an alarm is set', () => {
    const lone = busy();
    for (let i = 0; i < 5; i++) write(lone).ack();
    expect([count(lone, 2n), count(lone, 3n)]).toEqual([5, 0]);
    expect(lone.said()).toEqual(Array(5).fill('outcome'));
    // The first follower hears of the last commit as soon as ever.
    expect(lone.alarms.at(-1)).toBe(commitNoticeMsMax);
    lone.nowMs += commitNoticeMsMax;
    expect(told(lone.turn(), 2n).at(-1)).toBe(`heartbeat ${lone.node.raft.commit}`);
    expect([count(lone, 3n), lone.alarms.at(-1)]).toEqual([0, spareWaitMsMax - commitNoticeMsMax]);
    lone.nowMs += spareWaitMsMax - commitNoticeMsMax;
    expect(told(lone.turn(), 3n)).toEqual([`append ${lone.node.raft.commit}`]);
    expect(lastSent(lone, 3n)).toBe(lone.node.raft.lastIndex);
  });

  it('takes the place of one that falls silent, after one interval', () => {
    const lone = write(busy());
    expect(lone.alarms.at(-1)).toBe(spareWaitMsMax);
    lone.nowMs += spareWaitMsMax;
    expect(lone.turn().ack(undefined, 3n).said()).toEqual(['outcome']);
    lone.sent.length = 0;
    expect(lastSent(write(lone), 3n)).toBe(lone.node.raft.lastIndex);
    expect(lastSent(lone, 2n)).toBeUndefined();
  });

  it('is asked in a round only if that is still open after the interval', () => {
    const lone = busy();
    const asked = (): number => lone.sent.filter(({ type, to }) => type === 'heartbeat' && to === 3n).length;
    expect(lone.barrier().echo().said()).toEqual(['reached']);
    lone.barrier();
    expect([asked(), lone.alarms.at(-1)]).toEqual([0, spareWaitMsMax]);
    lone.nowMs += spareWaitMsMax;
    lone.turn();
    expect(asked()).toBe(1);
  });

  it('stays first for entries while another one is first only in rounds, as when its disk hangs', () => {
    const lone = write(busy());
    lone.nowMs += spareWaitMsMax;
    lone.turn().ack(undefined, 3n).barrier().echo();
    expect(lastSent(write(lone), 3n)).toBe(lone.node.raft.lastIndex);
  });

  it.each(['writes', 'reads'])('gets everything at once for an election timeout after its caller %s', (how) => {
    const lone = busy();
    const envelope = { from: 3n, to: 1n, term: lone.node.raft.term, boot: 1 };
    const encoded = encodeCommand({ origin: { member: 3n, boot: 1, seq: 1 }, command: grant(++lastId) });
    if (how === 'reads') lone.hear({ type: 'roundRequest', ...envelope, context: 1 });
    else lone.hear({ type: 'forwardCommands', ...envelope, batch: 1, commands: [encoded] });
    const isServed = (): boolean => {
      for (let i = 0; i < 4 * spareBurstMax; i++) write(lone).ack();
      return lastSent(lone, 3n) === lone.node.raft.lastIndex;
    };
    expect(lastSent(lone, 3n)).toBe(lone.node.raft.lastIndex);
    lone.tick(lone.node.options.electionTicks - 1);
    expect(isServed()).toBe(true);
    lone.tick();
    expect(isServed()).toBe(false);
  });

  it('gets the rest at once when it is to take over', () => {
    const lone = busy();
    lone.node.enqueue({ type: 'transfer', target: 3n, reply: () => {} });
    expect(lastSent(lone.turn(), 3n)).toBe(lone.node.raft.lastIndex);
  });
});

describe('after an apply', () => {
  it('no turn follows in which nothing could be done', () => {
    const lone = leader();
    const before = lone.turns;
    lone.propose(grant(1n)).ack();
    // The proposal, and the answer of a follower with the leader's own sync.
    expect(lone.turns - before).toBe(2);
  });
});

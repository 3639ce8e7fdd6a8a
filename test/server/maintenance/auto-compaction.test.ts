/** Auto-compaction with a fake clock. The expected values are those of etcd 3.4's compactor. */
import { describe, expect, test } from 'vitest';
import type { AutoCompactionRule } from '../../../src/server/config/numbers.ts';
import {
  type CompactionPolicy,
  createAutoCompactor,
  createCompactionPolicy,
} from '../../../src/server/maintenance/auto-compaction.ts';
import { FakeMember, otherMember } from '../api/fake-member.ts';

const minute = 60_000;
const hour = 60 * minute;

/** Polls until `untilMs` while the revision grows by one per minute. Returns [minute, revision] for each compaction. */
function run(policy: CompactionPolicy, untilMs: number, jitterMs = 0): number[][] {
  const compactions: number[][] = [];
  for (let poll = 1; poll * policy.intervalMs <= untilMs; poll++) {
    const nowMs = poll * policy.intervalMs + (poll % 2 === 0 ? jitterMs : -jitterMs);
    const revision = policy.poll(nowMs, 1 + Math.floor(nowMs / minute), true);
    if (revision === undefined) continue;
    compactions.push([Math.round(nowMs / minute), revision]);
    policy.done(nowMs, revision);
  }
  return compactions;
}

describe('periodic', () => {
  test('with one hour of retention, compacts hourly after the first hour', () => {
    const policy = createCompactionPolicy({ mode: 'periodic', periodMs: hour }, 0, 1);
    expect(policy.intervalMs).toBe(6 * minute);
    // As in etcd, later compactions keep one polling interval more than the period.
    expect(run(policy, 3 * hour)).toEqual([
      [60, 1],
      [120, 55],
      [180, 115],
    ]);
  });

  test('with one day of retention, compacts hourly after the first day', () => {
    const policy = createCompactionPolicy({ mode: 'periodic', periodMs: 24 * hour }, 0, 1);
    expect(policy.intervalMs).toBe(6 * minute);
    expect(run(policy, 26 * hour)).toEqual([
      [24 * 60, 1],
      [25 * 60, 55],
      [26 * 60, 115],
    ]);
  });

  test('with five minutes of retention, compacts every five minutes despite timer jitter', () => {
    for (const jitterMs of [0, 50, 2_000]) {
      const policy = createCompactionPolicy({ mode: 'periodic', periodMs: 5 * minute }, 0, 1);
      expect(policy.intervalMs).toBe(minute / 2);
      expect(run(policy, 15 * minute, jitterMs).map(([at]) => at)).toEqual([5, 10, 15]);
    }
  });

  test('a follower only samples, and a failed compaction is retried at the next poll', () => {
    const policy = createCompactionPolicy({ mode: 'periodic', periodMs: hour }, 0, 1);
    const poll = (at: number, mayCompact = true) => policy.poll(at * minute, at, mayCompact);
    for (let at = 6; at < 60; at += 6) expect(poll(at)).toBeUndefined();
    expect([poll(60, false), poll(66, false)]).toEqual([undefined, undefined]);
    expect([poll(72), poll(78)]).toEqual([6, 12]);
    policy.done(78 * minute, 12);
    expect(poll(84)).toBeUndefined();
  });
});

describe('revision', () => {
  test('keeps the last N revisions, and never compacts at the same revision twice', () => {
    const policy = createCompactionPolicy(
      { mode: 'revision', revisions: 100 },
      0,
      1,
      (revision, count) => revision - count,
    );
    expect(policy.intervalMs).toBe(5 * minute);
    const poll = (revision: number, mayCompact = true) => policy.poll(0, revision, mayCompact);
    expect([poll(1), poll(100), poll(101, false), poll(101), poll(150)]).toEqual([
      undefined,
      undefined,
      undefined,
      1,
      50,
    ]);
    policy.done(0, 50);
    expect([poll(150), poll(151)]).toEqual([undefined, 51]);
  });
});

describe('the compactor', () => {
  const rule: AutoCompactionRule = { mode: 'revision', revisions: 2 };
  function setUp() {
    const member = new FakeMember();
    const lines: string[] = [];
    const record = (level: string) => (line: string) => void lines.push(`${level} ${line}`);
    const log = { info: record('info'), warn: record('warn') };
    const compactor = createAutoCompactor(rule, member, log, () => 0);
    if (compactor === undefined) throw new Error('a rule makes a compactor');
    for (let i = 0; i < 5; i++) member.put('a', `${i}`);
    return { member, lines, step: () => compactor.step() };
  }

  test('compacts and logs only on the leader', async () => {
    const { member, lines, step } = setUp();
    member.leader = otherMember;
    await step();
    expect([member.state.compactRevision, lines]).toEqual([-1, []]);
    member.leader = member.header().memberId;
    await step();
    expect([member.state.compactRevision, lines]).toEqual([4, ['info completed auto-compaction']]);
    await step();
    expect(lines.length).toBe(1);
  });

  test('retries after a failure, and treats an already compacted revision as success', async () => {
    const { member, lines, step } = setUp();
    member.failWith = 'noLeader';
    await step();
    expect(lines).toEqual(['warn auto-compaction failed']);
    member.failWith = undefined;
    member.apply({ type: 'compact', revision: 5 });
    await Promise.all([step(), step()]);
    await step();
    expect(lines).toEqual(['warn auto-compaction failed', 'info completed auto-compaction']);
    expect(member.state.compactRevision).toBe(5);
  });

  test('without a rule nothing is compacted', () => {
    const log = { info: () => {}, warn: () => {} };
    expect(createAutoCompactor(undefined, new FakeMember(), log, () => 0)).toBeUndefined();
  });
});

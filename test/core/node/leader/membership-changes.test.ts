/** Tests membership change requests on the leader and on a follower. */
import { describe, expect, test } from 'vitest';
import type { ProposalResponse } from '../../../../src/core/node/requests/response.ts';
import type { MemberChange } from '../../../../src/core/raft/confchange/member-change.ts';
import {
  decodeMembership,
  encodeMembership,
  type Membership,
} from '../../../../src/core/raft/confchange/membership.ts';
import type { Entry, MemberId } from '../../../../src/core/raft/entry.ts';
import { type AuthChange, authChange } from '../../../../src/core/store/commands/auth-change.ts';
import type { Caller } from '../../../../src/core/store/commands/caller.ts';
import { encodeCommand } from '../../../../src/core/store/commands/codec.ts';
import type { ChangeMember } from '../../../../src/core/store/commands/command.ts';
import { membership } from '../../raft/support/harness.ts';
import { NodeHarness } from '../harness.ts';

const add = (member: bigint): ChangeMember => change('add', member, [`http://n${member}:1`]);
function change(action: MemberChange['action'], member: MemberId, peerUrls: readonly string[] = []): ChangeMember {
  return { type: 'changeMember', action, member, peerUrls };
}

class MembershipHarness extends NodeHarness {
  readonly results: string[] = [];

  request(command: ChangeMember | AuthChange, caller?: Caller): this {
    const reply = (response: ProposalResponse): void => {
      const rejection =
        response.type === 'unavailable' ? response.reason : !response.outcome.ok && response.outcome.reason;
      this.results.push(rejection === false ? 'done' : rejection);
    };
    this.node.enqueue({ type: 'propose', command, caller, timeoutMs: 5_000, reply });
    return this.turn();
  }

  get members(): Membership | undefined {
    return decodeMembership(this.node.machine.configuration);
  }
}

/** Returns the leader of three members, with the first entry of its term committed. */
const leader = (): MembershipHarness => new MembershipHarness().lead().ack().ack(undefined, 3n) as MembershipHarness;
const takeResults = (harness: MembershipHarness) => harness.results.splice(0);

describe('membership changes', () => {
  test('a request completes when its entry is applied, and the next one waits until then', () => {
    const harness = leader();
    harness.request(add(4n)).request(change('remove', 3n));
    expect(takeResults(harness)).toEqual([]);
    expect(harness.node.raft.configuration).toEqual({ voters: [1n, 2n, 3n], learners: [4n] });
    harness.ack();
    expect(takeResults(harness)).toEqual(['done']);
    expect(harness.members?.change).toEqual({ number: 2, autoPromote: [4n], origin: { member: 1n, boot: 1, seq: 1 } });
    expect(harness.node.raft.configuration.voters).toEqual([1n, 2n]);
    harness.ack();
    expect(takeResults(harness)).toEqual(['done']);
  });

  test('an invalid change is rejected without a log entry', () => {
    const harness = leader();
    const { lastIndex } = harness.node.raft;
    harness
      .request(change('remove', 9n))
      .request(change('promote', 2n))
      .request(change('add', 9n, ['x']));
    expect(takeResults(harness)).toEqual(['memberNotFound', 'memberNotLearner', 'badMemberUrls']);
    expect(harness.node.raft.lastIndex).toBe(lastIndex);
  });

  test('a new leader waits to learn which followers are healthy before it rejects a removal', () => {
    const harness = new MembershipHarness().lead().ack(undefined, 3n) as MembershipHarness;
    harness.request(change('remove', 3n));
    expect(takeResults(harness)).toEqual([]);
    harness.ack().ack();
    expect(takeResults(harness)).toEqual(['done']);
    const alone = new MembershipHarness().lead().ack(undefined, 3n) as MembershipHarness;
    alone.request(change('remove', 3n));
    for (let i = 0; i < 12; i++) alone.tick().ack(undefined, 3n);
    expect(takeResults(alone)).toEqual(['unhealthy']);
  });

  test('while a member has only just connected, a dead member can be removed but a healthy one cannot', () => {
    const harness = leader();
    harness.unsteady.add(2n);
    harness.request(change('remove', 3n));
    expect(takeResults(harness)).toEqual(['unhealthy']);
    for (let i = 0; i < 12; i++) harness.tick().ack();
    harness.request(change('remove', 3n)).ack();
    expect(takeResults(harness)).toEqual(['done']);
  });

  test('the leader promotes an added member once it is in sync', () => {
    const harness = leader();
    harness.request(add(4n)).ack();
    harness.ack(undefined, 4n).tick();
    expect(harness.node.raft.configuration).toEqual({ voters: [1n, 2n, 3n, 4n], learners: [] });
  });

  test('peers are added when the entry is appended and removed when it is applied', () => {
    const harness = new MembershipHarness();
    expect(harness.peers).toEqual([1n, 2n, 3n]);
    harness.lead().ack().ack(undefined, 3n);
    harness.request(add(4n));
    expect(harness.peers).toEqual([1n, 2n, 3n, 4n]);
    harness.ack().request(change('remove', 3n));
    expect(harness.peers).toEqual([1n, 2n, 3n, 4n]);
    harness.ack().tick();
    expect(harness.peers).toEqual([1n, 2n, 4n]);
  });

  test('a pending change does not block other commands', () => {
    const harness = leader();
    harness.node.enqueue({
      type: 'propose',
      command: { type: 'grant', id: 1n, ttlMs: 9_000 },
      timeoutMs: 1,
      reply: () => {},
    });
    harness.request(add(4n));
    harness.propose({ type: 'grant', id: 2n, ttlMs: 9_000 });
    harness.ack().ack();
    expect(harness.node.machine.leases()).toEqual([1n, 2n]);
  });

  test('a leader that is to be removed transfers leadership and forwards the request', () => {
    const harness = leader();
    harness.request(change('remove', 1n));
    expect(harness.last('timeoutNow')?.to).toBe(2n);
    const term = harness.node.raft.term + 1;
    const { lastIndex } = harness.node.raft;
    harness.follow(term, [{ index: lastIndex + 1, term, kind: 'empty', payload: new Uint8Array(0) }], lastIndex + 1);
    expect(takeResults(harness)).toEqual([]);
    expect(harness.last('forwardCommands')).toMatchObject({ to: 2n, term });
  });

  test('a follower forwards a request and responds when it is applied or rejected', () => {
    const harness = new MembershipHarness().follow(2, [], 1) as MembershipHarness;
    harness.request(add(4n)).request(add(5n));
    expect(harness.sent.filter(({ type }) => type === 'forwardCommands')).toHaveLength(2);
    const first = membership(3).membership;
    const origin = { member: 1n, boot: 1, seq: 1 };
    const payload = encodeMembership({ ...first, change: { number: 2, autoPromote: [], origin } });
    const entry: Entry = { index: 2, term: 2, kind: 'configuration', payload };
    harness.follow(2, [entry], 2);
    expect(takeResults(harness)).toEqual(['done']);
    const envelope = { from: 2n, to: 1n, term: 2, boot: 1 };
    harness.receive({ ...envelope, type: 'forwardRejection', reason: 'tooManyLearners', seqs: [2] });
    expect(takeResults(harness)).toEqual(['tooManyLearners']);
  });

  test('the leader sends a follower the reason for a rejection', () => {
    const harness = leader();
    const { term } = harness.node.raft;
    const commands = [encodeCommand({ origin: { member: 2n, boot: 7, seq: 5 }, command: change('remove', 9n) })];
    harness.receive({ type: 'forwardCommands', from: 2n, to: 1n, term, boot: 7, batch: 1, commands });
    expect(harness.last('forwardRejection')).toMatchObject({ to: 2n, boot: 7, reason: 'memberNotFound', seqs: [5] });
  });
});

test('a command is rejected while a connected member cannot decode it', () => {
  const harness = leader();
  const { lastIndex } = harness.node.raft;
  const bump = { type: 'bump', revision: 1_000, onlyIfPending: false } as const;
  harness.formats.set(2n, 6).set(3n, 5);
  harness.request(bump);
  expect(takeResults(harness)).toEqual(['oldMember']);
  expect(harness.node.raft.lastIndex).toBe(lastIndex);
  harness.formats.set(3n, 6);
  harness.request(bump).ack();
  expect(takeResults(harness)).toEqual(['done']);
});

describe('auth changes', () => {
  const addRoot = authChange('addUser', { user: 'root' });

  test('with auth enabled, only root with current credentials can change the membership', () => {
    const harness = leader();
    const setUp = [
      addRoot,
      authChange('addUser', { user: 'ann' }),
      authChange('grantRole', { user: 'root', role: 'root' }),
      authChange('enable'),
    ];
    for (const change of setUp) harness.request(change).ack();
    expect(takeResults(harness)).toEqual(setUp.map(() => 'done'));
    harness.request(add(4n)).request(add(4n), { user: 'ann', since: 3 }).request(add(4n), { user: 'root', since: 1 });
    expect(takeResults(harness)).toEqual(['permissionDenied', 'permissionDenied', 'permissionDenied']);
    harness.request(add(4n), { user: 'root', since: 2 }).ack();
    expect(takeResults(harness)).toEqual(['done']);
  });
});

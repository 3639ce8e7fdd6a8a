/** Tests membership change requests on the leader and on a follower. */
import { describe, expect, test } from 'vitest';
import type { ProposalResponse } from '../../../src/node/requests/response.ts';
import type { Caller } from '../../../src/state/auth/caller.ts';
import { type AuthChange, authChange } from '../../../src/state/auth/change.ts';
import { encodeCommand } from '../../../src/state/commands/codec.ts';
import type { ChangeMember } from '../../../src/state/commands/command.ts';
import type { Entry, MemberId } from '../../../src/storage/format/entry.ts';
import type { MemberChange } from '../../../src/storage/format/member-change.ts';
import { decodeMembership, encodeMembership, type Membership } from '../../../src/storage/format/membership.ts';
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

/** Leads three members, with the first entry of its term committed. */
const leader = (): MembershipHarness => new MembershipHarness().lead().ack().ack(undefined, 3n) as MembershipHarness;
const takeResults = (node: MembershipHarness) => node.results.splice(0);

describe('membership changes', () => {
  test('a request completes when its entry is applied, and the next one waits until then', () => {
    const node = leader();
    node.request(add(4n)).request(change('remove', 3n));
    expect(takeResults(node)).toEqual([]);
    expect(node.node.raft.configuration).toEqual({ voters: [1n, 2n, 3n], learners: [4n] });
    node.ack();
    expect(takeResults(node)).toEqual(['done']);
    expect(node.members?.change).toEqual({ number: 2, autoPromote: [4n], origin: { member: 1n, boot: 1, seq: 1 } });
    expect(node.node.raft.configuration.voters).toEqual([1n, 2n]);
    node.ack();
    expect(takeResults(node)).toEqual(['done']);
  });

  test('an invalid change is rejected without a log entry', () => {
    const node = leader();
    const { lastIndex } = node.node.raft;
    node
      .request(change('remove', 9n))
      .request(change('promote', 2n))
      .request(change('add', 9n, ['x']));
    expect(takeResults(node)).toEqual(['memberNotFound', 'memberNotLearner', 'badMemberUrls']);
    expect(node.node.raft.lastIndex).toBe(lastIndex);
  });

  test('a new leader waits to learn which followers are healthy before it rejects a removal', () => {
    const node = new MembershipHarness().lead().ack(undefined, 3n) as MembershipHarness;
    node.request(change('remove', 3n));
    expect(takeResults(node)).toEqual([]);
    node.ack().ack();
    expect(takeResults(node)).toEqual(['done']);
    const alone = new MembershipHarness().lead().ack(undefined, 3n) as MembershipHarness;
    alone.request(change('remove', 3n));
    for (let i = 0; i < 12; i++) alone.tick().ack(undefined, 3n);
    expect(takeResults(alone)).toEqual(['unhealthy']);
  });

  test('while a member has only just connected, a dead member can be removed but a healthy one cannot', () => {
    const node = leader();
    node.unsteady.add(2n);
    node.request(change('remove', 3n));
    expect(takeResults(node)).toEqual(['unhealthy']);
    for (let i = 0; i < 12; i++) node.tick().ack();
    node.request(change('remove', 3n)).ack();
    expect(takeResults(node)).toEqual(['done']);
  });

  test('the leader promotes an added member once it is in sync', () => {
    const node = leader();
    node.request(add(4n)).ack();
    node.ack(undefined, 4n).tick();
    expect(node.node.raft.configuration).toEqual({ voters: [1n, 2n, 3n, 4n], learners: [] });
  });

  test('peers are added when the entry is appended and removed when it is applied', () => {
    const node = new MembershipHarness();
    expect(node.peers).toEqual([1n, 2n, 3n]);
    node.lead().ack().ack(undefined, 3n);
    node.request(add(4n));
    expect(node.peers).toEqual([1n, 2n, 3n, 4n]);
    node.ack().request(change('remove', 3n));
    expect(node.peers).toEqual([1n, 2n, 3n, 4n]);
    node.ack().tick();
    expect(node.peers).toEqual([1n, 2n, 4n]);
  });

  test('a pending change does not block other commands', () => {
    const node = leader();
    node.node.enqueue({
      type: 'propose',
      command: { type: 'grant', id: 1n, ttlMs: 9_000 },
      timeoutMs: 1,
      reply: () => {},
    });
    node.request(add(4n));
    node.propose({ type: 'grant', id: 2n, ttlMs: 9_000 });
    node.ack().ack();
    expect(node.node.machine.leases()).toEqual([1n, 2n]);
  });

  test('a leader that is to be removed transfers leadership and forwards the request', () => {
    const node = leader();
    node.request(change('remove', 1n));
    expect(node.last('timeoutNow')?.to).toBe(2n);
    const term = node.node.raft.term + 1;
    const { lastIndex } = node.node.raft;
    node.follow(term, [{ index: lastIndex + 1, term, kind: 'empty', payload: new Uint8Array(0) }], lastIndex + 1);
    expect(takeResults(node)).toEqual([]);
    expect(node.last('forwardCommands')).toMatchObject({ to: 2n, term });
  });

  test('a follower forwards a request and responds when it is applied or rejected', () => {
    const node = new MembershipHarness().follow(2, [], 1) as MembershipHarness;
    node.request(add(4n)).request(add(5n));
    expect(node.sent.filter(({ type }) => type === 'forwardCommands')).toHaveLength(2);
    const first = membership(3).membership;
    const origin = { member: 1n, boot: 1, seq: 1 };
    const payload = encodeMembership({ ...first, change: { number: 2, autoPromote: [], origin } });
    const entry: Entry = { index: 2, term: 2, kind: 'configuration', payload };
    node.follow(2, [entry], 2);
    expect(takeResults(node)).toEqual(['done']);
    const envelope = { from: 2n, to: 1n, term: 2, boot: 1 };
    node.receive({ ...envelope, type: 'forwardRefused', reason: 'tooManyLearners', seqs: [2] });
    expect(takeResults(node)).toEqual(['tooManyLearners']);
  });

  test('the leader sends a follower the reason for a rejection', () => {
    const node = leader();
    const { term } = node.node.raft;
    const commands = [encodeCommand({ origin: { member: 2n, boot: 7, seq: 5 }, command: change('remove', 9n) })];
    node.receive({ type: 'forwardCommands', from: 2n, to: 1n, term, boot: 7, batch: 1, commands });
    expect(node.last('forwardRefused')).toMatchObject({ to: 2n, boot: 7, reason: 'memberNotFound', seqs: [5] });
  });
});

describe('auth changes', () => {
  const addRoot = authChange('addUser', { user: 'root' });

  test('are rejected while a connected member cannot decode them', () => {
    const node = leader();
    const { lastIndex } = node.node.raft;
    node.formats.set(2n, 3).set(3n, 2);
    node.request(addRoot);
    expect(takeResults(node)).toEqual(['oldMember']);
    expect(node.node.raft.lastIndex).toBe(lastIndex);
    node.formats.set(3n, 3);
    node.request(addRoot).ack();
    expect(takeResults(node)).toEqual(['done']);
  });

  test('with auth enabled, only root with current credentials can change the membership', () => {
    const node = leader();
    const setUp = [
      addRoot,
      authChange('addUser', { user: 'ann' }),
      authChange('grantRole', { user: 'root', role: 'root' }),
      authChange('enable'),
    ];
    for (const change of setUp) node.request(change).ack();
    expect(takeResults(node)).toEqual(setUp.map(() => 'done'));
    node.request(add(4n)).request(add(4n), { user: 'ann', since: 3 }).request(add(4n), { user: 'root', since: 1 });
    expect(takeResults(node)).toEqual(['permissionDenied', 'permissionDenied', 'permissionDenied']);
    node.request(add(4n), { user: 'root', since: 2 }).ack();
    expect(takeResults(node)).toEqual(['done']);
  });
});

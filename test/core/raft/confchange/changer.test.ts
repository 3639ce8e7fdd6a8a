import { describe, expect, test } from 'vitest';
import {
  applyConfChange,
  type ChangeContext,
  nextAutoPromotion,
} from '../../../../src/core/raft/confchange/changer.ts';
import type { MemberChange } from '../../../../src/core/raft/confchange/member-change.ts';
import {
  decodeMembership,
  encodeMembership,
  listedMembersMax,
  type Membership,
} from '../../../../src/core/raft/confchange/membership.ts';
import { parsePeerUrl } from '../../../../src/transport/peer/address.ts';
import { membership } from '../support/harness.ts';

const origin = { member: 2n, boot: 3, seq: 4 };
const initialMembers = (count: number): Membership => membership(count).membership;
const context = (overrides: Partial<ChangeContext> = {}): ChangeContext => ({
  leader: 1n,
  isHealthy: () => true,
  isStable: overrides.isHealthy ?? (() => true),
  isInSync: () => true,
  learnersMax: 1,
  ...overrides,
});
const only =
  (...ids: bigint[]) =>
  (id: bigint) =>
    ids.includes(id);
const add = (member: bigint, learner = false, url = `http://n${member}:2380`): MemberChange => ({
  action: learner ? 'addLearner' : 'add',
  member,
  peerUrls: [url],
});
const update = (member: bigint, peerUrls: readonly string[]): MemberChange => ({ action: 'update', member, peerUrls });
const remove = (member: bigint): MemberChange => ({ action: 'remove', member, peerUrls: [] });
const promote = (member: bigint): MemberChange => ({ action: 'promote', member, peerUrls: [] });

/** Returns the membership after `changes`, which must all be valid. */
function membersAfter(count: number, ...changes: readonly MemberChange[]): Membership {
  return changes.reduce((before, change) => {
    const next = applyConfChange(before, change, context({ learnersMax: 9 }), origin);
    if (typeof next === 'string') throw new Error(`${change.action}: ${next}`);
    return next;
  }, initialMembers(count));
}

describe('membership changes', () => {
  test('a new member starts as a learner, and is marked for promotion if it was added as a voter', () => {
    const { configuration, members, change } = membersAfter(3, add(9n, true), add(7n));
    expect(configuration).toEqual({ voters: [1n, 2n, 3n], learners: [7n, 9n] });
    expect(members.map(({ id, name }) => `${id} ${name}`)).toEqual(['1 n1', '2 n2', '3 n3', '7 ', '9 ']);
    expect(change).toEqual({ number: 3, autoPromote: [7n], origin });
  });

  test('only marked learners are promoted automatically, once they are in sync', () => {
    const before = membersAfter(3, add(8n), add(7n), add(9n, true));
    expect(nextAutoPromotion(before, context({ isInSync: only(8n, 9n) }))).toEqual(promote(8n));
    expect(nextAutoPromotion(before, context({ isInSync: only(9n) }))).toBeUndefined();
    const { configuration, change } = membersAfter(3, add(8n), promote(8n));
    expect(configuration).toEqual({ voters: [1n, 2n, 3n, 8n], learners: [] });
    expect(change?.autoPromote).toEqual([]);
  });

  test('update keeps the id, and remove deletes every reference to the member', () => {
    const moved = membersAfter(3, update(2n, ['http://b:1', 'http://a:1']));
    expect(moved.members[1]).toEqual({ id: 2n, name: 'n2', peerUrls: ['http://a:1', 'http://b:1'] });
    const gone = membersAfter(3, add(8n), remove(8n), remove(3n));
    expect(gone.configuration).toEqual({ voters: [1n, 2n], learners: [] });
    expect(gone.members.map(({ id }) => id)).toEqual([1n, 2n]);
    expect(gone.change).toEqual({ number: 4, autoPromote: [], origin });
  });

  const rejections: readonly [string, number, MemberChange, string, Partial<ChangeContext>?][] = [
    ['no URL', 3, { action: 'add', member: 8n, peerUrls: [] }, 'badMemberUrls'],
    ['no port', 3, add(8n, false, 'http://n8'), 'badMemberUrls'],
    ['a path', 3, add(8n, false, 'http://n8:1/x'), 'badMemberUrls'],
    ['a URL twice', 3, update(1n, ['http://a:1', 'http://a:1']), 'badMemberUrls'],
    ['bad URLs before an unknown id', 3, update(9n, []), 'badMemberUrls'],
    ['an unknown id', 3, remove(9n), 'memberNotFound'],
    ['an existing id', 3, add(3n, false, 'http://x:1'), 'memberExists'],
    ['promoting a voter', 3, promote(3n), 'memberNotLearner'],
    ['removing the last voter', 1, remove(1n), 'notEnoughStarted'],
    ['removing a live voter while another is dead', 3, remove(2n), 'unhealthy', { isHealthy: only(2n) }],
    [
      'removing a live voter while another has only just reconnected',
      3,
      remove(2n),
      'unhealthy',
      { isStable: only(2n) },
    ],
    ['removing the leader while a voter has only just reconnected', 3, remove(1n), 'unhealthy', { isStable: only(2n) }],
  ];
  test('every accepted URL can be dialed', () => {
    const urls = [
      'http://a:1',
      'http://[::1]:2',
      'unix:///x',
      'http://a:99999',
      'http://[:1',
      'http://%:1',
      'unix://',
      'http://a',
    ];
    const accepted = urls.filter(
      (url) => applyConfChange(initialMembers(1), add(9n, false, url), context(), origin) !== 'badMemberUrls',
    );
    expect(accepted).toEqual(urls.slice(0, 3));
    for (const url of accepted) parsePeerUrl(url);
  });

  test.each(rejections)('rejects %s', (_, count, change, reason, overrides) => {
    expect(applyConfChange(initialMembers(count), change, context(overrides), origin)).toBe(reason);
  });

  test('a dead voter can be removed even if the others have only just reconnected', () => {
    const { configuration } = applyConfChange(
      initialMembers(3),
      remove(2n),
      context({ isHealthy: only(3n), isStable: only() }),
      origin,
    ) as Membership;
    expect(configuration.voters).toEqual([1n, 3n]);
  });

  test('rejects a URL in use, a second learner, and a promotion that is premature or loses the quorum', () => {
    const before = membersAfter(3, add(8n, true));
    const tryChange = (change: MemberChange, overrides?: Partial<ChangeContext>) =>
      applyConfChange(before, change, context(overrides), origin);
    expect(tryChange(add(9n, true, 'http://n8:2380'))).toBe('peerUrlExists');
    expect(tryChange(add(9n, true))).toBe('tooManyLearners');
    expect(tryChange(add(9n))).toBeTypeOf('object');
    expect(tryChange(promote(8n), { isInSync: () => false })).toBe('learnerNotReady');
    expect(tryChange(promote(8n), { isHealthy: only(8n) })).toBe('notEnoughStarted');
    expect(tryChange(remove(8n), { isHealthy: only() })).toBeTypeOf('object');
  });

  test.each([false, true])('rejects a member beyond those that can be encoded (learner: %s)', (isLearner) => {
    const full = membersAfter(listedMembersMax - 1, add(5_000n));
    expect(decodeMembership(encodeMembership(full))?.members.length).toBe(listedMembersMax);
    expect(applyConfChange(full, add(5_001n, isLearner), context(), origin)).toBe('tooManyLearners');
  });

  test('a dead member can be removed, and replaced at its address in either order', () => {
    const dead = { isHealthy: only(2n), isInSync: only(2n) };
    expect(applyConfChange(initialMembers(3), remove(3n), context(dead), origin)).toBeTypeOf('object');
    const two = membersAfter(3, remove(3n));
    expect(applyConfChange(two, add(9n, false, 'http://n3:2380'), context(dead), origin)).toBeTypeOf('object');
  });

  test('the encoding of a changed membership is canonical, and truncations are rejected', () => {
    const before = membersAfter(3, add(8n), add(9n, true));
    const payload = encodeMembership(before);
    expect(decodeMembership(payload)).toEqual(before);
    expect(payload[0]).toBe(2);
    for (let i = 0; i < payload.length; i++) expect(decodeMembership(payload.subarray(0, i))).toBeUndefined();
    for (let i = 0; i < payload.length; i++) {
      const other = Buffer.from(payload);
      other[i] = (other[i] as number) ^ 0x40;
      const read = decodeMembership(other);
      if (read !== undefined) expect(Buffer.compare(encodeMembership(read), other)).toBe(0);
    }
  });

  test('the encoding of a changed membership is stable', () => {
    const payload = encodeMembership(membersAfter(1, add(2n, false, 'http://b:1')));
    expect(Buffer.from(payload).toString('hex')).toMatchInlineSnapshot(
      `"0201000100000000000000010002000000000000000200010000000000000002006e31010900687474703a2f2f6e3102000000000000000000010a00687474703a2f2f623a31020000000000010002000000000000000200000000000000030000000000040000000000"`,
    );
  });
});

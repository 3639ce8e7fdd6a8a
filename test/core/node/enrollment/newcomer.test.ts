/** Why a newcomer waits if none of the members that it reaches leads. */
import { expect, test } from 'vitest';
import { Newcomer } from '../../../../src/core/node/enrollment/newcomer.ts';
import { initialMembership } from '../../../../src/core/raft/confchange/bootstrap.ts';
import { encodeMembership } from '../../../../src/core/raft/confchange/membership.ts';

const members = ['a', 'b', 'c'].map((name, index) => ({ id: BigInt(index + 1), name, peerUrls: [`https://${name}`] }));
const { clusterId, membership } = initialMembership('token', members);

function followerReport({ id, name }, isOccupantConnected) {
  const cluster = { id: clusterId, members: encodeMembership(membership), isLeader: false, occupant: 3n };
  return { state: 'running', name, id, cluster: { ...cluster, isOccupantConnected } };
}

test.each([
  ['the member with its name is connected', true, { cause: 'nameInUse', url: 'https://c' }],
  ['no majority runs', false, { cause: 'noMajority' }],
])('S14: a newcomer that finds only followers reports that %s', (_, isConnected, wait) => {
  const listed = new Map(Object.entries({ a: 'https://a', b: 'https://b', c: 'https://second' }));
  const clocks = { foundUntilMs: 0, wallMs: () => 1, monotonicMs: () => 1 };
  const newcomer = new Newcomer({
    name: 'c',
    url: 'https://second',
    listed,
    hasData: false,
    newId: () => 9n,
    ...clocks,
  });
  const answers = new Map([
    ['https://a', followerReport(members[0], false)],
    ['https://b', followerReport(members[1], isConnected)],
  ]);
  expect(newcomer.decide(answers)).toEqual({ type: 'wait', ...wait });
});

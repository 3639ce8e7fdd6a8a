/** Tests which members may start with an empty directory, and that the member list requires a quorum (R16). */
import { expect, test } from 'vitest';
import type { Input } from '../../../src/core/node/input.ts';
import { findJoinStatus, readMembership } from '../../../src/core/node/join.ts';
import type { BarrierResponse } from '../../../src/core/node/requests/response.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';

const membership = {
  configuration: { voters: [1n, 2n], learners: [3n] },
  members: [1n, 2n, 3n].map((id) => ({ id, name: '', peerUrls: [`http://n${id}:1`, `http://n${id}:2`] })),
};

test.each([
  ['a learner may start empty', 'http://n3:2', { member: 3n, mayStartEmpty: true }],
  ['a voter may not start empty', 'http://n2:1', { member: 2n, mayStartEmpty: false }],
  ['an unlisted member has no status', 'http://n4:1', undefined],
])('%s', (_, ours, expected) => {
  expect(findJoinStatus(membership, (url) => url === ours)).toEqual(expected);
});

test.each<[string, BarrierResponse, boolean]>([
  ['the list is returned after a quorum round', { type: 'reached' }, true],
  ['no list is returned without a quorum', { type: 'unavailable', reason: 'timedOut' }, false],
])('%s', (_, barrier, hasList) => {
  const machine = new StateMachine();
  const inputs: Input[] = [];
  const responses: (Uint8Array | undefined)[] = [];
  readMembership(
    { machine, enqueue: (input) => void inputs.push(input) },
    100,
    (members) => void responses.push(members),
  );
  expect(responses).toEqual([]);
  for (const input of inputs) if (input.type === 'barrier') input.reply(barrier);
  expect(responses).toEqual([hasList ? machine.configuration : undefined]);
});

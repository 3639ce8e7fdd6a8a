import { expect, test } from 'vitest';
import { LeaseError } from '../../../../src/client/errors.ts';
import { memberCommands } from '../../../../src/tools/cli/commands/member.ts';

test.each([
  [false, /run member add n3 --peer-urls=\S+$/],
  [true, /run member add n3 --peer-urls=\S+ --learner$/],
])('if member replace cannot add the new member, its remedy keeps isLearner=%s', async (isLearner, remedy) => {
  const call = async (method: string) => {
    if (method === 'memberAdd') throw new LeaseError('unavailable', 'no leader');
    return { members: [{ ID: 3n, name: 'n3', peerURLs: ['http://n3.invalid:2380'], isLearner }] };
  };
  const replace = memberCommands.find(({ name }) => name === 'member replace');
  await expect(replace?.run({ args: ['n3'], values: { text: () => '' }, call })).rejects.toThrow(remedy);
});

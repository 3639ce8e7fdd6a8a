/** Calls on ranges leave out the keys of locks (F13), on a simulated member. */
import { describe, expect, test } from 'vitest';
import { asOnEtcd } from '../as-on-etcd.ts';
import { simulated } from '../simulated.ts';
import { cases } from './locks-in-ranges.ts';

describe.each([
  ['this release', (client) => client],
  ['a member that cannot select locks', asOnEtcd],
])('on %s', (_, adapt) => {
  test.each(Object.entries(cases))('%s', (_title, run) =>
    simulated(({ cluster }) => run(...[1, 2].map(() => adapt(cluster.client({ namespace: 'team/x/' }))))),
  );
});

test('a deletion of more keys than fit in a request ends beside a stream of new locks', { tags: ['slow'] }, () =>
  simulated(async ({ client, other }) => {
    await Promise.all(Array.from({ length: 2_000 }, (_, index) => client.put(`a/${index}`.padEnd(1_000, 'x'), '')));
    const { calls } = client.clientContext;
    const call = calls.call.bind(calls);
    let locks = 0;
    calls.call = async (name, request, plan, settings) => {
      if (plan.kind === 'once') await other.lock(`a/${locks++}`);
      return call(name, request, plan, settings);
    };
    expect((await client.delete({ prefix: 'a/' })).deleted).toBe(2_000);
    expect(await other.count({ prefix: 'a/' }, { withLocks: true })).toBe(locks);
  }),
);

/** Tests an election whose queue also contains the keys of a nested name. */
import { expect, test } from 'vitest';
import { captureWarnings } from '../alarms.ts';
import { simulated } from '../simulated.ts';

test.each(['', 'team/a/'])(
  'a nested leader is not reported, and delays a campaign, in the namespace "%s"',
  (namespace) =>
    simulated(async ({ cluster }) => {
      const warnings = captureWarnings();
      const client = cluster.client({ namespace });
      const [outer, nested] = [client.election('jobs'), client.election('jobs/eu')];
      const observed: (string | undefined)[] = [];
      const stop = new AbortController();
      const nestedTerms = nested.campaign('eu');
      await nestedTerms.next();
      const observing = (async () => {
        for await (const leader of outer.observe({ signal: stop.signal })) observed.push(leader?.text);
      })();
      const outerTerms = outer.campaign('global');
      const elected = outerTerms.next();
      await cluster.advance('1m');
      expect(await outer.leader()).toBeUndefined();
      expect((await nested.leader())?.text).toBe('eu');
      expect(observed).toEqual([undefined]);
      expect(warnings).toEqual([expect.stringMatching(/^election "jobs" is blocked: .*"jobs\/eu\/.*not nested$/)]);

      await nestedTerms.return();
      await elected;
      await nested.campaign('eu again').next();
      expect((await outer.leader())?.text).toBe('global');
      await outerTerms.return();
      await cluster.advance('1s');
      stop.abort();
      await observing;
      expect(observed).toEqual([undefined, 'global', undefined]);
    }),
);

test('a campaign behind its own leader does not warn of a later nested name', () =>
  simulated(async ({ cluster, client, other }) => {
    const warnings = captureWarnings();
    const terms = other.election('jobs').campaign('first');
    await terms.next();
    const elected = client.election('jobs').campaign('second').next();
    await cluster.advance('100ms');
    await other.election('jobs/eu').campaign('eu').next();
    await cluster.advance('1m');
    await terms.return();
    await elected;
    expect(warnings).toEqual([]);
  }));

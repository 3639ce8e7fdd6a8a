/** Tests a survey that reaches its limit of keys, with a stub for `fetch`. */
import { afterEach, expect, test, vi } from 'vitest';
import { jobRecordKey, jobScheduleKey } from '../../../src/client/listing/jobs.ts';

afterEach(() => void vi.unstubAllGlobals());

test.each([
  ['before', jobScheduleKey('b'), ['a']],
  ['after', jobRecordKey('b'), ['a', 'b']],
])('a survey that ends %s the record of a job lists only complete jobs', async (_, lastKey, names) => {
  vi.stubGlobal('document', { querySelector: () => null });
  vi.stubGlobal('location', { origin: 'http://n1.invalid', hash: '' });
  const { namesMax, takeSurvey } = await import('../../../src/tools/console/survey.ts');
  const schedule = { client: 'leasehold', cron: '0 0 * * *', timeZone: 'UTC', afterMs: 0, nextMs: 1 };
  const jobKeys = [...new Set([jobScheduleKey('a'), jobScheduleKey('b'), lastKey])].map((key) => ({
    key: btoa(key),
    value: btoa(JSON.stringify(schedule)),
  }));
  const otherKeys = Array.from({ length: namesMax }, (_, index) => ({ key: btoa(`!${index}`) }));
  const pages = [{ kvs: [...otherKeys, ...jobKeys], more: true }, { kvs: jobKeys }];
  vi.stubGlobal('fetch', async () =>
    Response.json({ header: { revision: '1' }, responses: [{ response_range: pages.shift() }] }),
  );
  const { jobs, isComplete } = await takeSurvey('', false, undefined);
  expect([isComplete, jobs.map(({ name }) => name)]).toEqual([false, names]);
});

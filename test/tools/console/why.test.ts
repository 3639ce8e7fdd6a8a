/** Tests the requests for an explanation, with a stub for `fetch`. */
import { afterEach, expect, test, vi } from 'vitest';
import { jobRecordKey } from '../../../src/client/listing/jobs.ts';

afterEach(() => void vi.unstubAllGlobals());

async function explainJob(readable: readonly { key: string }[], fetch: (url: string, init) => Promise<Response>) {
  vi.stubGlobal('document', { querySelector: () => null });
  vi.stubGlobal('location', { origin: 'http://n1.invalid', hash: '' });
  vi.stubGlobal('fetch', fetch);
  const { recordScope } = await import('../../../src/tools/console/scope.ts');
  const { fetchExplanation } = await import('../../../src/tools/console/why.ts');
  recordScope({ user: 'anna', readable });
  return await fetchExplanation('report', { header: { member_id: '1' }, members: [] }, true);
}

test("a job's record is read if the user may read exactly that key", async () => {
  const key = btoa(jobRecordKey('report'));
  const keysRead: string[] = [];
  await explainJob([{ key }], async (url, { body }) => {
    if (url.endsWith('/v1/watch')) return new Response('{"result":{"header":{"revision":"1"}}}\n');
    keysRead.push(JSON.parse(body).key);
    return Response.json({});
  });
  expect(keysRead).toEqual([key]);
});

test('a stream that breaks after its headers fails as an unreachable member does', async () => {
  const body = new ReadableStream({ pull: (controller) => controller.error(new TypeError('network error')) });
  await expect(explainJob([], async () => new Response(body))).rejects.toMatchObject({ isUnreachable: true });
});

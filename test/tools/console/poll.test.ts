/** Tests what the console shows after a failed poll, against scripted responses. */
import { expect, onTestFinished, test, vi } from 'vitest';

const members = [1, 2, 3].map((id) => ({
  id: String(id),
  name: `n${id}`,
  client_urls: [`http://n${id}.invalid`],
  report: { leader: '2' },
}));
const status = () => Response.json({ header: { member_id: '1' }, members });

/** Loads a page that n1 has served. `page.respond` answers its requests. */
async function loadPage() {
  vi.resetModules();
  onTestFinished(() => void vi.unstubAllGlobals());
  const page = { respond: (_url: string): Response => status() };
  vi.stubGlobal('document', { querySelector: () => null });
  vi.stubGlobal('location', { origin: 'http://n1.invalid', hash: '' });
  vi.stubGlobal('fetch', async (url: string) => page.respond(url));
  const { poll } = await import('../../../src/tools/console/poll.ts');
  const { connection } = await import('../../../src/tools/console/connection.ts');
  return Object.assign(page, { poll, connection });
}

test('after a failover, the banner names the member that has returned an error', async () => {
  const page = await loadPage();
  await page.poll();
  page.respond = (url) => {
    if (!url.startsWith('http://n2.invalid')) throw new TypeError('failed to fetch');
    return url.endsWith('/readyz') ? new Response() : Response.json({ message: 'broken' }, { status: 500 });
  };
  await page.poll();
  expect(page.connection.banner?.text).toBe('n1 is not responding.');
  await page.poll();
  expect(page.connection.banner).toMatchObject({
    text: expect.stringMatching(/^n2 returned/),
    links: [{ name: 'n3' }],
  });
});

test('a response that breaks off counts as no response', async () => {
  const page = await loadPage();
  await page.poll();
  page.respond = () => new Response(new ReadableStream({ pull: (stream) => stream.error(new TypeError('reset')) }));
  await page.poll();
  expect(page.connection.banner?.text).toBe('n1 is not responding.');
});

test('a poll that needs a user survives an error for the list of members', async () => {
  const page = await loadPage();
  page.respond = (url) => Response.json({ message: 'no' }, { status: url.endsWith('/look') ? 401 : 503 });
  await expect(page.poll()).resolves.toBeUndefined();
});

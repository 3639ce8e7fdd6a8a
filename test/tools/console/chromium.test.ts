/**
 * The console in Chromium, on a three-member cluster. Screenshots are saved in `.cache/console`.
 * @module-tag slow
 */
import { hostname } from 'node:os';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { Client } from '../../../src/client/client.ts';
import { findChromium } from './browser.ts';
import { checkLayouts, expectPageText } from './page-checks.ts';

const program = findChromium();
/** Looks like markup, and must stay text. */
const key = '<img src=x onerror=alert(1)>';

describe('the console', () => {
  let cluster: ProcessCluster;
  let browser: Browser;
  let leader: MemberProcess;
  let follower: MemberProcess;
  let page: Page;
  /** Policy violations, failed requests and uncaught errors. */
  const errors: string[] = [];

  beforeAll(async () => {
    if (program === undefined) return;
    browser = await chromium.launch({ executablePath: program });
    cluster = await ProcessCluster.start({ proxied: false });
    await cluster.ready(60_000);
    leader = await cluster.leader();
    follower = cluster.members.find((member) => member !== leader) as MemberProcess;
    page = await browser.newPage({ viewport: { width: 1280, height: 900 }, locale: 'en', isMobile: true });
    page.on('console', (message) => errors.push(message.text()));
    page.on('pageerror', (error) => errors.push(error.message));
    await page.goto(`http://${follower.endpoint}/`);
  });
  beforeEach((context) => {
    if (program === undefined) context.skip('there is no chromium on the PATH, nor in CHROMIUM');
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  const post = async <T>(path: string, body: object): Promise<T> => {
    const response = await fetch(`http://${follower.endpoint}${path}`, { method: 'POST', body: JSON.stringify(body) });
    return (await response.json()) as T;
  };
  const expectText = (selector: string, text: string) => expectPageText(page, selector, text);

  const search = async (name: string) => {
    await page.locator('#why-name').fill(name);
    await page.locator('#why-name').press('Enter');
  };

  const listLocks = async (prefix: string) => {
    await page.locator('#locks-prefix').fill(prefix);
    await page.locator('#locks-prefix').press('Enter');
  };

  const checkLayout = (name: string) => checkLayouts(page, name);

  test('shows members, leases and ended leases, and escapes their keys', async () => {
    await expectText('#summary', `3 of 3 members responding, ${leader.name} is the leader`);
    const { ID } = await post<{ ID: string }>('/v3/lease/grant', { TTL: 2 });
    await post('/v3/kv/put', { key: btoa(key), value: btoa('x'), lease: ID });
    await post('/v3/lease/grant', { TTL: 60, ID: 0xa1 });
    await post('/v3/kv/put', { key: btoa('invoice/a1'), lease: 0xa1 });
    const txn = { success: [{ request_put: { key: btoa('cache/42'), lease: 0xa2 } }] };
    await post('/v1/kv/txn', { txn, leases: [{ id: 0xa2, ttl_ms: 60_000 }] });
    await expectText('#leases', key);
    await expectText('#leases', 'cache/42');
    await post('/v3/lease/revoke', { ID: 0xa1 });
    await post('/v3/kv/deleterange', { key: btoa('cache/42') });
    await expectText('#events', `The key ${key} expired after its TTL of 2 s.`);
    await expectText('#events li:has(.expired)', key);
    await expectText('#events li:has(.revoked)', 'A client revoked the lease of the lock invoice.');
    await expectText('#events li:has(.deleted)', 'cache/42');
  });

  test('the search explains a key, a lease and a lock, from all members, also after a compaction', async () => {
    await search(key);
    await expectText('#why', '(TTL 2 s) expired at');
    await search('a1');
    await expectText('#why', '(TTL 60 s) was revoked at');
    await search('nobody');
    await expectText('#why', 'no such lease, and no key of that name');
    await fetch(`http://${leader.endpoint}/v3/lease/grant`, { method: 'POST', body: '{"TTL":600,"ID":163}' });
    const { header } = await post<{ header: { revision: string } }>('/v3/kv/put', {
      key: btoa('invoice/a3'),
      lease: 0xa3,
    });
    await post('/v3/kv/compaction', { revision: header.revision });
    await search('invoice');
    await expectText('#why', 'holds it since before the last compaction');
    await expectText('#why', `through ${leader.name}`);
  });

  test('lists locks page by page, with their labels as text', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    await using session = await client.session({ ttl: '60s' });
    const { token } = await client.semaphore('exports', { session, limit: 3, label: key });
    client.lock('exports', { session }).catch(() => {});
    const row = [
      'exports',
      'semaphore 1/3',
      `${token}`,
      expect.stringMatching(/^\d\d s$/),
      '1',
      `${hostname()} pid ${process.pid} (${key})`,
    ];
    await expect.poll(() => page.locator('#locks tr:first-child td').allTextContents()).toEqual(row);
    await expectText('#locks', 'lease a3');
    await checkLayout('locks');
    const names = Array.from({ length: 260 }, (_, index) => `shard/${100 + index}`);
    await Promise.all(names.map((name) => client.lock(name, { session })));
    await listLocks('shard/');
    for (let first = 0; first < names.length; first += 25) {
      if (first > 0) await page.locator('#locks-next').click();
      await expect
        .poll(() => page.locator('#locks td:first-child').allTextContents())
        .toEqual(names.slice(first, first + 25));
    }
    expect(await page.locator('#locks-next').isHidden()).toBe(true);
    await listLocks('');
  });

  test("shows each job's status and last run as text, in every namespace", async () => {
    await using client = new Client({ endpoints: cluster.endpoints, label: 'worker' });
    await using shop = new Client({ endpoints: cluster.endpoints, namespace: 'shop/' });
    await client.once('backup/db', { occurrence: 'monday' }, () => Promise.reject(new Error(key))).catch(() => {});
    await client.once('report', { every: '1h' }, () => {});
    await (await shop.schedule('invoices', { cron: '0 0 1 1 *' }, () => {})).close();
    await expectText('#jobs', `${new Date().getUTCFullYear() + 1}-01-01 00:00:00`);
    await expectText('#jobs-note', '1 of 3 overdue, missed or failed');
    const [name, status, , , occurrence, started, took, where, result] = await page
      .locator('#jobs td')
      .allTextContents();
    expect([name, status, occurrence, result]).toEqual(['backup/db', 'failed', 'monday', `failed: ${key}`]);
    expect(where).toBe(`${hostname()} pid ${process.pid} (worker)`);
    expect(Math.abs(Date.parse(`${started}Z`) - Date.now())).toBeLessThan(60_000);
    expect(took).toMatch(/^\d+ ms$/);
    await checkLayout('jobs');
    await page.locator('#jobs-namespace').fill('shop/');
    await page.locator('#jobs-namespace').press('Enter');
    await expect.poll(() => page.locator('#jobs td:first-child').allTextContents()).toEqual(['shop/invoices']);
  });

  test('lists a lock with thousands of readers', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    await using session = await client.session({ ttl: '60s' });
    const first = await client.readLock('readers', { session });
    const keyOf = (n) =>
      Buffer.from(first.key)
        .toString()
        .replace(/-\w+/, `-${1_000 + n}`);
    for (let from = 1; from < 3_000; from += 100) {
      const keys = Array.from({ length: 100 }, (_, n) => keyOf(from + n));
      await client
        .txn()
        .then((t) => keys.map((each) => t.put(each, '', { lease: session.lease })))
        .commit();
    }
    await listLocks('readers');
    await expectText('#locks', 'and 2\u202f991 more holders');
    expect(await page.locator('#locks tbody tr').count()).toBe(11);
    await listLocks('');
  });

  test('shortens a long lock name', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    await using _held = await client.lock(`long/${'x'.repeat(10_000)}`);
    await listLocks('long/');
    await expectText('#locks', 'long/xxx');
    expect((await page.locator('#locks').boundingBox()).height).toBeLessThan(300);
    await listLocks('');
  });

  test('shows a lease freeze with a countdown', async () => {
    await post('/v1/lease/freeze', { for_ms: 1_200_000, why: 'new switch' });
    await expectText('#frozen', 'suspended for another 19 min 5');
    await expectText('#events', 'Lease expiry was suspended for 20 min');
    await search('invoice');
    await expectText('#why', 'lease expiry is suspended');
    await checkLayout('frozen');
    await post('/v1/lease/freeze', {});
    await page.locator('#frozen').waitFor({ state: 'hidden' });
    await search('invoice');
    await expectText('#why', 'lease expiry was suspended for');
  });

  test('names a client with many watchers', async () => {
    const body = JSON.stringify({ create_request: { key: btoa('watched') } }).repeat(300);
    const stream = await fetch(`http://${leader.endpoint}/v3/watch`, { method: 'POST', body });
    await expectText('#clients', '300 watchers');
    await stream.body.cancel();
  });

  test('shows the new leader and the cause of the change', async () => {
    for (const TTL of [20, 45, 90, 600, 7_200]) {
      const { ID } = await post<{ ID: string }>('/v3/lease/grant', { TTL });
      for (const name of ['a', 'b']) await post('/v3/kv/put', { key: btoa(`workers/${TTL}/${name}`), lease: ID });
    }
    leader.signal('SIGKILL');
    await expectText('#summary', '2 of 3 members responding');
    await expect.poll(() => page.locator('#events').textContent()).toMatch(/the connection to (it|n\d) was lost/);
    const next = await cluster.leader();
    await expectText('#summary', `${next.name} is the leader`);
    await expectText('#members', 'unreachable');
  });

  test('shows a problem on the card of the member that has it', async () => {
    await expectText(
      '#members li:has(.unreachable)',
      `${leader.name} is unreachable: ${follower.name} receives nothing`,
    );
  });

  test('fits wide and narrow screens in both themes, without browser errors', async () => {
    await checkLayout('leader-died');
    expect(errors).toEqual([]);
  });

  test('fails over while the member that served it is down', async () => {
    leader.start();
    await cluster.ready(60_000);
    await expectText('#summary', '3 of 3 members responding');
    await follower.stop('SIGKILL');
    await expectText('#error-banner', `${follower.name} is not responding. Showing data from n`);
    await expectText('#summary', '2 of 3 members responding');
    await expectText('#leases', 'workers/7200/a');
    await search('invoice');
    await expectText('#why', 'is not responding');
    await checkLayout('own-member-died');
    follower.start();
    await cluster.ready(60_000);
    await page.locator('#error-banner').waitFor({ state: 'hidden' });
    await expectText('#summary', '3 of 3 members responding');
  });

  test('with authentication, asks for a login and reports missing permissions', async () => {
    const signIn = async (name: string, password: string) => {
      await page.locator('#sign-in [name=name]').fill(name);
      await page.locator('#sign-in [name=password]').fill(password);
      await page.keyboard.press('Enter');
    };
    for (const name of ['root', 'app']) await post('/v3/auth/user/add', { name, password: `${name}-secret` });
    await post('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await post('/v3/auth/role/add', { name: 'app' });
    await post('/v3/auth/role/grant', { name: 'app', perm: { key: btoa('app/'), range_end: btoa('app0') } });
    await post('/v3/auth/user/grant', { user: 'app', role: 'app' });
    await post('/v3/lease/grant', { TTL: 600, ID: 0xa4 });
    await post('/v3/kv/put', { key: btoa('app/own'), lease: 0xa4 });
    await using app = new Client({ endpoints: cluster.endpoints, namespace: 'app/' });
    await app.once('own', { occurrence: 'x' }, () => {});
    await post('/v3/auth/enable', {});
    await page.locator('#sign-in').waitFor();
    await signIn('app', 'wrong');
    await expectText('#sign-in-error', 'authentication failed');
    await signIn('app', 'app-secret');
    await expectText('#leases', 'app/own');
    expect(await page.locator('#leases').textContent()).not.toContain('workers/');
    await expect.poll(() => page.locator('#jobs td:first-child').allTextContents()).toEqual(['app/own']);
    await expectText('#events-note', 'only to root');
    await expectText('#locks-note', 'Enter a prefix whose keys you may read');
    expect(await page.locator('#locks td').count()).toBe(0);
    expect(await page.locator('#why').textContent()).toBe('');
    await search('invoice');
    await expectText('#why-note', 'permission denied');
    await page.locator('#sign-out').click();
    await page.locator('#sign-in').waitFor();
    await signIn('root', 'root-secret');
    await page.locator('#view').waitFor();
    await search('invoice');
    await expectText('#why', 'active');
    await expectText('#leases', 'workers/7200/a');
    expect(await page.evaluate('JSON.stringify([localStorage.length, sessionStorage.length, document.cookie])')).toBe(
      '[0,0,""]',
    );
  });

  test('signing out leaves nothing of the user on the page, even if a response arrives later', async () => {
    await using root = new Client({ endpoints: cluster.endpoints, auth: { user: 'root', password: 'root-secret' } });
    await root.put('secret/brief', '', { ttl: '3s' });
    await root.lock('secret/held\u202e', { ttl: '5s' });
    await listLocks('secret/');
    await search('secret/held\u202e');
    for (const part of ['#locks', '#leases', '#why']) await expectText(part, 'secret/held\\u202e');
    await expectText('#events', 'secret/brief');
    const route = await new Promise((resolve) => page.route('**/v1/lease/soonest', resolve, { times: 1 }));
    await page.locator('#sign-out').click();
    await route.continue();
    await (await route.request().response()).finished();
    await page.waitForTimeout(500);
    expect(await page.content()).not.toMatch(/secret\/|workers\/|invoice/);
    expect(await page.locator('#view input').evaluateAll((all) => all.map(({ value }) => value))).toEqual(['', '', '']);
    expect(await page.locator('#sign-in').isVisible()).toBe(true);
  });
});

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

  const listLocks = (filter: string) => page.locator('#locks-filter').fill(filter);
  const expectNames = (table: string, names: readonly string[]) =>
    expect.poll(() => page.locator(`#${table} td:first-child`).allTextContents()).toEqual(names);
  const focusedId = () => page.evaluate('document.activeElement.id');

  const signIn = async (name: string, password: string) => {
    await page.locator('#sign-in [name=name]').fill(name);
    await page.locator('#sign-in [name=password]').fill(password);
    await page.keyboard.press('Enter');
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
    await expectText('#events li:not(:has(.cause)):has-text("invoice")', 'The lease of the lock invoice ended.');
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

  test('lists each lock with its holder, the time held and the waiters, with their labels as text', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    await using session = await client.session({ ttl: '60s' });
    const { token } = await client.semaphore('exports', { session, limit: 3, label: key });
    const heldSinceMs = performance.now();
    client.lock('exports', { session, label: 'next' }).catch(() => {});
    const row = [
      'exports',
      'semaphore 1/3',
      `${hostname()} pid ${process.pid} (${key})`,
      expect.stringMatching(/^([4-9]|\d\d)s$/),
      `${hostname()} pid ${process.pid} (next)`,
      `${token}`,
      expect.stringMatching(/^\d\d s$/),
    ];
    const readRow = () => page.locator('#locks tr:first-child td').allTextContents();
    await expect.poll(readRow).toEqual(row);
    expect(Number.parseInt((await readRow())[3], 10) * 1_000).toBeLessThan(performance.now() - heldSinceMs + 500);
    await expectText('#locks', 'lease a3');
    await checkLayout('locks');
  });

  test('pages through locks in both directions, keeps each page current, and filters by any part of a name', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    await using session = await client.session({ ttl: '60s' });
    const names = Array.from({ length: 60 }, (_, index) => `shard/${100 + index}`);
    const locks = await Promise.all(names.map((name) => client.lock(name, { session })));
    await listLocks('shard/');
    await expectNames('locks', names.slice(0, 25));
    for (const [button, from] of [
      ['next', 25],
      ['next', 50],
      ['previous', 25],
      ['next', 50],
    ]) {
      await page.locator(`#locks-${button}`).press('Enter');
      await expectNames('locks', names.slice(from, from + 25));
    }
    await expectText('#locks-note', '51 to 60 of 60');
    expect([await focusedId(), await page.locator('#locks-next').isDisabled()]).toEqual(['locks-next', true]);
    await page.locator('#locks button', { hasText: 'shard/159' }).focus();
    await locks[59].release();
    await expectNames('locks', names.slice(50, 59));
    expect(await focusedId()).toBe('lock-list');
    await listLocks(' 42 ');
    await expectNames('locks', ['shard/142']);
    await page.locator('#locks-filter').press('Escape');
    await expectText('#locks-note', '1 to 25 of 60');
  });

  test('an open explanation follows the holder, and a pause marks everything as not current', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    const first = await client.lock('open', { label: 'first' });
    await search('open');
    await expectText('#why', '(first)');
    await first.release();
    await using _second = await client.lock('open', { label: 'second' });
    await expectText('#why', '(second)');
    await page.locator('#pause').click();
    expect(await page.locator('.stale-mark:visible').count()).toBe(6);
    await page.locator('#pause').click();
    await expect.poll(() => page.locator('.stale-mark:visible').count()).toBe(0);
  });

  test("shows each job's status and last run as text, in every namespace", async () => {
    await using client = new Client({ endpoints: cluster.endpoints, label: 'worker' });
    await using shop = new Client({ endpoints: cluster.endpoints, namespace: 'shop/' });
    await client.once('backup/db', { occurrence: 'monday' }, () => Promise.reject(new Error(key))).catch(() => {});
    await client.once('report', { every: '1h' }, () => {});
    await (await shop.schedule('invoices', { cron: '0 0 1 1 *' }, () => {})).close();
    await expectText('#jobs', `${new Date().getUTCFullYear() + 1}-01-01 00:00:00`);
    await expectText('#jobs-note', '3 in total, 1 overdue, missed or failed');
    const [name, status, , , occurrence, started, took, where, result] = await page
      .locator('#jobs td')
      .allTextContents();
    expect([name, status, occurrence, result]).toEqual(['backup/db', 'failed', 'monday', `failed: ${key}`]);
    expect(where).toBe(`${hostname()} pid ${process.pid} (worker)`);
    expect(Math.abs(Date.parse(`${started}Z`) - Date.now())).toBeLessThan(60_000);
    expect(took).toMatch(/^\d+ ms$/);
    await checkLayout('jobs');
    await page.locator('#jobs-filter').fill('shop/');
    await expectNames('jobs', ['shop/invoices']);
  });

  test('among hundreds of jobs, failures come first and stand out, with their whole error', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    const error = `${'The ledger does not balance. '.repeat(6)}See row 4711.`;
    const run = (n) => client.once(`many/${100 + n}`, { occurrence: 'x' }, () => {});
    await Promise.all(Array.from({ length: 203 }, (_, n) => run(n)));
    await client.once('many/last', { occurrence: 'x' }, () => Promise.reject(new Error(error))).catch(() => {});
    await page.locator('#jobs-filter').fill('many');
    await expectText('#jobs-note', '1 to 25 of 204, 1 overdue, missed or failed');
    expect(await page.locator('#jobs .troubled').allInnerTexts()).toEqual([expect.stringContaining(error)]);
    await expectText('#jobs tbody tr', 'many/last');
    await checkLayout('many-jobs');
    await page.locator('#jobs-next').click();
    await expectText('#jobs tbody tr', 'many/124');
    await page.locator('#jobs-filter').fill('302');
    await expectNames('jobs', ['many/302']);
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
    await expectText('#locks', 'and 2\u202f996 more holding');
    expect(await page.locator('#locks tbody tr').count()).toBe(5);
    await listLocks('');
  });

  test('long names keep rows short and look different, and a link leads past them', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    await using session = await client.session({ ttl: '60s' });
    const padding = 'x'.repeat(250);
    for (const middle of 'abcde') await client.lock(`long/${padding}${middle}${padding}`, { session });
    await listLocks('long/');
    await expectText('#locks-note', '5 in total');
    await expectText('#leases', 'long/xxx');
    expect(new Set(await page.locator('#locks td:first-child').allInnerTexts()).size).toBe(5);
    const heights = await page.locator('#locks tr, #leases tr').evaluateAll((rows) => rows.map((r) => r.offsetHeight));
    expect(Math.max(...heights)).toBeLessThan(160);
    await page.locator('#locks button').first().click();
    await expectText('#why', 'long/xxx');
    await checkLayout('long-names');
    await page.locator('nav a', { hasText: 'Events' }).click();
    expect(await focusedId()).toBe('event-list');
    expect((await page.locator('#events-title').boundingBox()).y).toBeLessThan(844);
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
    // An open explanation would query the dead member, which the browser logs as an error.
    await search('');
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

  test('with authentication, asks for a login, and shows the locks and jobs of a user without a prefix', async () => {
    for (const name of ['root', 'app', 'both']) await post('/v3/auth/user/add', { name, password: `${name}-secret` });
    await post('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await post('/v3/auth/role/add', { name: 'app' });
    await post('/v3/auth/role/grant', { name: 'app', perm: { key: btoa('app/'), range_end: btoa('app0') } });
    await post('/v3/auth/user/grant', { user: 'app', role: 'app' });
    await post('/v3/lease/grant', { TTL: 600, ID: 0xa4 });
    for (const name of ['app/mine/a4', 'app/app/twice/a4']) await post('/v3/kv/put', { key: btoa(name), lease: 0xa4 });
    await post('/v3/auth/role/add', { name: 'ops' });
    await post('/v3/auth/role/grant', { name: 'ops', perm: { key: btoa('ops/'), range_end: btoa('ops0') } });
    for (const role of ['app', 'ops']) await post('/v3/auth/user/grant', { user: 'both', role });
    await using app = new Client({ endpoints: cluster.endpoints, namespace: 'app/' });
    await app.once('own', { occurrence: 'x' }, () => {});
    await post('/v3/auth/enable', {});
    await page.locator('#sign-in').waitFor();
    await signIn('app', 'wrong');
    await expectText('#sign-in-error', 'authentication failed');
    await signIn('app', 'app-secret');
    await expectText('#user', 'app, in the namespace app/');
    expect(await focusedId()).toBe('view');
    await expectText('#leases', 'mine');
    expect(await page.locator('#leases').textContent()).not.toMatch(/workers\/|app\/mine/);
    await expectNames('jobs', ['own']);
    await expectNames('locks', ['app/twice', 'mine']);
    await expectText('#events-note', 'only to root');
    expect(await page.locator('#why').textContent()).toBe('');
    for (const [typed, text] of [
      ['mine', 'mine/a4'],
      ['app/twice', 'app/twice/a4'],
      ['app/mine', 'mine/a4'],
    ]) {
      await search(typed);
      await expectText('#why dt', text);
      await listLocks(typed);
      await expectNames('locks', [text.slice(0, -3)]);
    }
    await search('a4');
    await expectText('#why dd', 'active');
    await checkLayout('namespace');
    await page.locator('#sign-out').click();
    await page.locator('#sign-in').waitFor();
    await signIn('both', 'both-secret');
    await expectNames('locks', ['app/app/twice', 'app/mine']);
    await search('invoice');
    await expectText('#why-note', 'Your user may not read this. You may read the names that begin with app/ or ops/.');
    await page.locator('#sign-out').click();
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

  test('finds a lock by the beginning of its name if there are too many keys to search all', async () => {
    await using client = new Client({ endpoints: cluster.endpoints, auth: { user: 'root', password: 'root-secret' } });
    const fill = (batch) =>
      client
        .txn()
        .then((t) => Array.from({ length: 100 }, (_, n) => t.put(`bulk/${batch}/${n}`, '')))
        .commit();
    for (let from = 0; from < 510; from += 30) await Promise.all(Array.from({ length: 30 }, (_, n) => fill(from + n)));
    await signIn('root', 'root-secret');
    await expectText('#locks-note', 'too many keys to search all');
    await listLocks('inv');
    await expectNames('locks', ['invoice']);
  });
});

/**
 * The console in Chromium, on a three-member cluster. Screenshots are saved in `.cache/console`.
 * @module-tag slow
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { hostname } from 'node:os';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { Client } from '../../../src/client/client.ts';
import { findChromium } from './browser.ts';
import { checkLayouts, expectPageText, explain, openView } from './page-checks.ts';

const program = findChromium();
const leasectl = 'dist/bin/leasectl.js';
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
    page = await browser.newPage({ viewport: { width: 1280, height: 900 }, locale: 'en', timezoneId: 'Asia/Tokyo' });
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
  const rootPost = async (path: string, body: object) => {
    const { token } = await post<{ token: string }>('/v3/auth/authenticate', { name: 'root', password: 'root-secret' });
    const options = { method: 'POST', body: JSON.stringify(body), headers: { Authorization: token } };
    expect((await fetch(`http://${follower.endpoint}${path}`, options)).status).toBe(200);
  };
  const expectText = (selector: string, text: string) => expectPageText(page, selector, text);

  const search = (name: string) => explain(page, name);
  const open = (view: string) => openView(page, view);
  const list = (view: string, filter: string) => open(`${view}?filter=${encodeURIComponent(filter)}`);
  const listLocks = (filter: string) => list('locks', filter);
  const expectNames = (table: string, names: readonly string[]) =>
    expect.poll(() => page.locator(`#${table} td:first-child`).allTextContents()).toEqual(names);
  const focusedId = () => page.evaluate('document.activeElement.id');

  const signIn = async (name: string, password: string) => {
    await page.locator('#sign-in [name=name]').fill(name);
    await page.locator('#sign-in [name=password]').fill(password);
    await page.keyboard.press('Enter');
  };

  const checkLayout = (name: string) => checkLayouts(page, name);

  test('an empty cluster says what the page is for, with commands that make a lock and a job appear', async () => {
    await expectText('#summary', `3 of 3 members responding, ${leader.name} is the leader`);
    await expectText('#all-well', 'Nothing is wrong');
    await expectText('#welcome', 'who holds and awaits each lock');
    await checkLayout('empty');
    const run = async (selector: string) => {
      const command = (await page.locator(selector).innerText()).replace(
        'leasectl',
        `exec '${process.execPath}' ${leasectl}`,
      );
      const child = spawn('sh', ['-c', command], { stdio: 'ignore' });
      return { child, exited: once(child, 'exit') };
    };
    const { child, exited } = await run('#welcome code');
    onTestFinished(() => void child.kill());
    await expectNames('locks', ['demo']);
    child.kill('SIGINT');
    await exited;
    await open('jobs');
    await (await run('.empty code')).exited;
    await expectNames('jobs', ['demo']);
    await post('/v3/kv/deleterange', { key: btoa('once:demo:last') });
  });

  test('lists the leases with their keys as text, and their routine ends are no events', async () => {
    await open('leases');
    const { ID } = await post<{ ID: string }>('/v3/lease/grant', { TTL: 4 });
    await post('/v3/kv/put', { key: btoa(key), value: btoa('x'), lease: ID });
    await post('/v3/lease/grant', { TTL: 60, ID: 0xa1 });
    await post('/v3/kv/put', { key: btoa('invoice/a1'), lease: 0xa1 });
    await expectText('#leases', key);
    await expectText('#leases', 'invoice/a1');
    await checkLayouts(page, 'leases');
    await post('/v3/lease/revoke', { ID: 0xa1 });
    await expect.poll(() => page.locator('#view').innerText()).not.toContain(key);
    await open('events');
    // On a busy host, the starts are collapsed under a stall as its related events.
    await expect.poll(() => page.locator('#events').textContent(), { timeout: 20_000 }).toContain('started');
    expect(await page.locator('#events').innerText()).not.toMatch(/expired|lost|onerror/);
  });

  test('the search explains a key, a lease and a lock, from all members, also after a compaction', async () => {
    await search(key);
    await expectText('#why', '(TTL 4 s) expired at');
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
    await open('locks');
    const row = [
      'exports',
      'semaphore 1/3',
      `${hostname()} pid ${process.pid} (${key})`,
      expect.stringMatching(/^([4-9]|\d\d) s$/),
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

  test('pages through locks in numeric order, filters by name or holder, and keeps both in the address', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    await using session = await client.session({ ttl: '60s' });
    const names = Array.from({ length: 60 }, (_, index) => `shard/${index}`);
    const locks = await Promise.all(names.map((name, n) => client.lock(name, { session, label: `worker-${n % 30}.` })));
    await page.locator('#filter').pressSequentially('shard/');
    await expectNames('locks', names.slice(0, 25));
    for (const [button, from] of [
      ['Next', 25],
      ['Next', 50],
      ['Previous', 25],
      ['Next', 50],
    ]) {
      await page.getByRole('button', { name: button }).press('Enter');
      await expectNames('locks', names.slice(from, from + 25));
    }
    await expectText('.pager', '51 to 60 of 60');
    expect(await page.locator(':focus').innerText()).toBe('Next');
    expect(new URL(page.url()).hash).toBe('#/locks?filter=shard/&page=3');
    await page.reload();
    await locks[59].release();
    await expectNames('locks', names.slice(50, 59));
    await page.locator('#filter').fill(' /42 ');
    await expectNames('locks', ['shard/42']);
    await page.locator('#filter').fill('WORKER-7.');
    await expectNames('locks', ['shard/7', 'shard/37']);
    await page.locator('#filter').press('Escape');
    await expectText('.pager', '1 to 25 of 60');
  });

  test('the view of a lock pages through all its waiters', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    await client.lock('queue');
    for (let n = 0; n < 30; n++) client.lock('queue').catch(() => {});
    await open('lock?name=queue&page=2');
    await expectText('.pager', '26 to 30 of 30');
    await expect
      .poll(() => page.locator('#waiters [data-title=Waiting]').allInnerTexts())
      .toEqual(Array(5).fill(expect.stringMatching(/^\d+ s$/)));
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
    await expect.poll(() => page.locator('.stale-mark').count()).toBe(await page.locator('main section').count());
    await expectText('#summary', 'Not updated since');
    await expectText('#pause', 'Resume updates');
    await page.locator('#pause').click();
    await expect.poll(() => page.locator('.stale-mark:visible').count()).toBe(0);
  });

  test("shows each job's status and last run as text, in every namespace, and all times in the stated zone", async () => {
    await using client = new Client({ endpoints: cluster.endpoints, label: 'worker' });
    await using shop = new Client({ endpoints: cluster.endpoints, namespace: 'shop/' });
    const error = `${key}\nsecond line\u202e`;
    await client.once('backup/db', { occurrence: 'monday' }, () => Promise.reject(new Error(error))).catch(() => {});
    await client.once('report', { every: '1h' }, () => {});
    await (await shop.schedule('invoices', { cron: '0 0 1 1 *', timeZone: 'UTC' }, () => {})).close();
    await open('jobs');
    await expectText('#zone', 'Asia/Tokyo (UTC+9)');
    const nextYear = `${new Date().getUTCFullYear() + 1}-01-01 09:00:00`;
    await expectText('#jobs', nextYear);
    await expectText('.title', '3 in total, 1 with problems');
    const [name, status, , , last, took] = await page.locator('#jobs td').allInnerTexts();
    expect([name, status, took]).toEqual(['backup/db', 'failed', expect.stringMatching(/^\d+ ms$/)]);
    const [{ startedAt }] = (await client.job('backup/db').show()).runs;
    const started = new Date(startedAt + 9 * 3_600_000).toISOString().slice(11, 19);
    expect(last).toBe(
      `failed, started ${started} on ${hostname()} pid ${process.pid} (worker)\n${key}\nsecond line\\u202e`,
    );
    await checkLayout('jobs');
    await page.locator('#jobs a', { hasText: 'backup/db' }).click();
    for (const part of ['#runs', '#why']) await expectText(part, started);
    await list('jobs', 'shop/');
    await expectNames('jobs', ['shop/invoices']);
    await page.locator('#jobs td', { hasText: 'not run yet' }).click();
    await expectText('#job', '0 0 1 1 * in UTC');
    await expectText('#job', nextYear);
    await expectText('#view', 'It has not run yet');
    await post('/v3/kv/deleterange', { key: btoa('once:backup%2Fdb:last') });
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
    await expectText('#locks', 'and 2\u202f998 more holding');
    await page.locator('#locks a').click();
    await expectText('.pager', '1 to 25 of 3\u202f001');
  });

  test('long names keep rows short and look different', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    await using session = await client.session({ ttl: '60s' });
    const padding = 'x'.repeat(250);
    for (const middle of 'abcde') await client.lock(`long/${padding}${middle}${padding}`, { session });
    await listLocks('long/');
    await expectText('.title', '5 in total');
    expect(new Set(await page.locator('#locks td:first-child').allInnerTexts()).size).toBe(5);
    const heights = await page.locator('#locks tr').evaluateAll((rows) => rows.map((r) => r.offsetHeight));
    expect(Math.max(...heights)).toBeLessThan(160);
    await page.locator('#locks a').first().click();
    await expectText('#why', 'long/xxx');
    await checkLayout('long-names');
  });

  test('shows a lease freeze with a countdown', async () => {
    await post('/v1/lease/freeze', { for_ms: 1_200_000, why: 'new switch' });
    await open('');
    await expectText('#notices', 'suspended it for another 19 min 5');
    await expectText('#notices code', 'lease thaw');
    await expectText('#events', 'Lease expiry was suspended for 20 min');
    await search('invoice');
    await expectText('#why', 'lease expiry is suspended');
    await checkLayout('frozen');
    await post('/v1/lease/freeze', {});
    await page.locator('#notices').waitFor({ state: 'hidden' });
    await expectText('#why', 'lease expiry was suspended for');
  });

  test('names a client with many watchers', async () => {
    const body = JSON.stringify({ create_request: { key: btoa('watched') } }).repeat(300);
    const stream = await fetch(`http://${leader.endpoint}/v3/watch`, { method: 'POST', body });
    await open('members');
    await expectText('#clients', '300 watchers');
    await stream.body.cancel();
  });

  test('shows the new leader and the cause of the change', async () => {
    for (const TTL of [20, 45, 90, 600, 7_200]) {
      const { ID } = await post<{ ID: string }>('/v3/lease/grant', { TTL });
      for (const name of ['a', 'b']) await post('/v3/kv/put', { key: btoa(`workers/${TTL}/${name}`), lease: ID });
    }
    await open('events');
    leader.signal('SIGKILL');
    await expectText('#summary', '2 of 3 members responding');
    await expect.poll(() => page.locator('#events').textContent()).toMatch(/the connection to (it|n\d) was lost/);
    const next = await cluster.leader();
    await expectText('#summary', `${next.name} is the leader`);
  });

  test('shows a problem on the card of the member that has it', async () => {
    await open('members');
    await expectText(
      '#members li:has(.badge.error)',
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
    await open('leases');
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
    for (const name of ['root', 'app', 'both', 'none']) {
      await post('/v3/auth/user/add', { name, password: `${name}-secret` });
    }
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
    await open('leases');
    await post('/v3/auth/enable', {});
    await page.locator('#sign-in').waitFor();
    await signIn('app', 'wrong');
    await expectText('#sign-in-error', 'The name or the password is wrong.');
    await signIn('app', 'app-secret');
    await expectText('#user', 'app, in the namespace app/');
    expect(await focusedId()).toBe('view');
    await expectText('#leases', 'mine');
    expect(await page.locator('#leases').textContent()).not.toMatch(/workers\/|app\/mine/);
    await open('');
    await expectNames('jobs', ['own']);
    await expectNames('locks', ['app/twice', 'mine']);
    await open('events');
    await expectText('.title', 'Only root may read');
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
    await expectText('.failure', 'Your user may not read this. You may read the names that begin with app/ or ops/.');
    await page.locator('#sign-out').click();
    await signIn('none', 'none-secret');
    await expectText('#view', 'Your user may not read any keys');
    await open('leases');
    await expectText('.failure', 'Your user may not read any keys');
    await page.locator('#sign-out').click();
    await signIn('root', 'root-secret');
    await page.locator('#view').waitFor();
    await search('invoice');
    await expectText('#why', 'active');
    expect(await page.evaluate('JSON.stringify([localStorage.length, sessionStorage.length, document.cookie])')).toBe(
      '[0,0,""]',
    );
  });

  test('signing out leaves nothing of the user on the page, even if a response arrives later', async () => {
    await using root = new Client({ endpoints: cluster.endpoints, auth: { user: 'root', password: 'root-secret' } });
    await root.lock('secret/held\u202e', { ttl: '5s' });
    await rootPost('/v1/lease/freeze', { for_ms: 600_000 });
    await listLocks('secret/');
    await expectText('#locks', 'secret/held\\u202e');
    await page.locator('#locks a').click();
    for (const part of ['h1', '#why']) await expectText(part, 'secret/held\\u202e');
    await expectText('#notices', 'frozen');
    const route = await new Promise((resolve) => page.route('**/v1/cluster/look', resolve, { times: 1 }));
    const response = await route.fetch();
    await page.locator('#pause').click();
    await page.locator('#sign-out').click();
    await route.fulfill({ response });
    await page.waitForTimeout(500);
    expect(`${await page.content()} ${page.url()}`).not.toMatch(/secret\/|workers\/|invoice|frozen/);
    await rootPost('/v1/lease/freeze', {});
    await signIn('root', 'root-secret');
    await expectNames('locks', ['app/app/twice', 'app/mine', 'invoice', 'secret/held\\u202e']);
    expect(await page.locator('#pause').getAttribute('aria-pressed')).toBe('false');
  });

  test('finds a lock by the beginning of its name if there are too many keys to search all', async () => {
    await using client = new Client({ endpoints: cluster.endpoints, auth: { user: 'root', password: 'root-secret' } });
    const fill = (batch) =>
      client
        .txn()
        .then((t) => Array.from({ length: 100 }, (_, n) => t.put(`bulk/${batch}/${n}`, '')))
        .commit();
    for (let from = 0; from < 510; from += 30) await Promise.all(Array.from({ length: 30 }, (_, n) => fill(from + n)));
    await expectText('.hint', 'Only the first 50\u202f000 keys were searched');
    await listLocks('inv');
    await expectNames('locks', ['invoice']);
    await list('jobs', 'shop/inv');
    await expectNames('jobs', ['shop/invoices']);
  }, 120_000);

  test('"Sign out" disappears when authentication is disabled', async () => {
    await page.locator('#sign-out').waitFor();
    await rootPost('/v3/auth/disable', {});
    await page.locator('#sign-out').waitFor({ state: 'hidden' });
    await expectText('#summary', '3 of 3 members responding');
  });
});

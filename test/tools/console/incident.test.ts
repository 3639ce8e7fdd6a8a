/**
 * The console in Chromium during an incident: a three-member cluster loses holders, then members, and recovers. The
 * tests run in order.
 * @module-tag slow
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { Client } from '../../../src/client/client.ts';
import { findChromium } from './browser.ts';
import { checkLayouts, expectPageText, explain, openView } from './page-checks.ts';

const program = findChromium();

describe('the console during an incident', () => {
  let cluster: ProcessCluster;
  let browser: Browser;
  let page: Page;
  /** `own` serves the page. */
  let [leader, own, survivor]: MemberProcess[] = [];
  const uncaught: string[] = [];

  const post = async (path: string, body: object) => {
    const response = await fetch(`http://${own.endpoint}${path}`, { method: 'POST', body: JSON.stringify(body) });
    expect(response.status, await response.text()).toBe(200);
  };
  /** Joins the queue of a lock as the library does. A `value` that is a string makes it an election. */
  const enqueue = async (name: string, ID: number, TTL: number, value: string | object) => {
    await post('/v3/lease/grant', { ID, TTL });
    const text = typeof value === 'string' ? value : JSON.stringify({ client: 'leasehold', pid: 4711, ...value });
    await post('/v3/kv/put', { key: btoa(`${name}/${ID.toString(16)}`), value: btoa(text), lease: ID });
  };
  const expectText = (selector: string, text: string) => expectPageText(page, selector, text);
  const open = (view: string) => openView(page, view);
  /** Includes those that are folded under another. */
  const events = (selector = 'li') => page.locator(`#events ${selector} p`).allTextContents();
  const expectEvent = async (text: string) => {
    await open('events');
    await expect.poll(async () => (await events()).join('\n')).toContain(text);
  };
  const eventsWith = async (text: string, selector = 'li') =>
    (await events(selector)).filter((each) => each.includes(text));
  const isOnScreen = async (selector: string) => {
    const box = await page.locator(selector).first().boundingBox();
    return box !== null && box.y >= 0 && box.y + box.height <= page.viewportSize().height + 1;
  };

  beforeAll(async () => {
    if (program === undefined) return;
    browser = await chromium.launch({ executablePath: program });
    cluster = await ProcessCluster.start();
    await cluster.ready(60_000);
    leader = await cluster.leader();
    [own, survivor] = cluster.members.filter((member) => member !== leader);
    await enqueue('invoice/42', 0x617a900d237b, 900, { host: 'web-1', label: 'billing' });
    await enqueue('invoice/42', 0x229e557376b1, 900, { host: 'web-2', label: 'billing' });
    await enqueue('scheduler', 0x1528eccb8a43, 600, 'worker-7');
    await using client = new Client({ endpoints: cluster.endpoints });
    await client.once('reports/daily', { every: '1h' }, () => {});
    page = await browser.newPage({ viewport: { width: 1280, height: 844 }, locale: 'en' });
    page.setDefaultTimeout(10_000);
    page.on('pageerror', (error) => uncaught.push(error.message));
    await page.goto(`http://${own.endpoint}/console`);
  });
  beforeEach((context) => {
    if (program === undefined) context.skip('there is no chromium on the PATH, nor in CHROMIUM');
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  test('a healthy cluster shows its locks first, and no notice', async () => {
    await expectText('#locks', 'web-1 pid 4711 (billing)');
    await expectText('#locks td[data-title=Waiters]', 'web-2 pid 4711 (billing)');
    await expectText('#jobs', 'succeeded');
    expect(await page.locator('h2:visible').first().textContent()).toContain('Locks and elections');
    await expectText('#all-well', 'Nothing is wrong');
    expect(await page.locator('.notice, .stale-mark').locator('visible=true').count()).toBe(0);
    await checkLayouts(page, 'healthy');
  });

  test("on a phone, a tap on a lock's row shows its holder, and the links are large enough", async () => {
    await page.setViewportSize({ width: 390, height: 600 });
    await page.locator('#locks td', { hasText: 'web-1' }).click();
    await expectText('#why', 'invoice/42/617a900d237b');
    expect(await isOnScreen('#holders strong')).toBe(true);
    const heights = await page.locator('nav a, button').evaluateAll((all) => all.map((each) => each.offsetHeight));
    expect(Math.min(...heights)).toBeGreaterThanOrEqual(44);
    await page.setViewportSize({ width: 1280, height: 844 });
  });

  test('the keyboard opens a job, and the focus survives a refresh that adds a row', async () => {
    await page.locator('nav a', { hasText: 'Jobs' }).press('Enter');
    await page.locator('#filter').waitFor();
    for (const _ of ['filter', 'first row']) await page.keyboard.press('Tab');
    await using client = new Client({ endpoints: cluster.endpoints });
    await client.once('backup', { every: '1h' }, () => {});
    await expectText('#jobs', 'backup');
    await page.keyboard.press('Enter');
    await expectText('#why', 'once:reports%2Fdaily/');
    expect(await page.evaluate('document.activeElement.id')).toBe('view');
  });

  test("a job's ordinary runs, a planned expiry and a lease that outlasts its lock are no events", async () => {
    await open('leases');
    await using client = new Client({ endpoints: cluster.endpoints });
    await client.once('report', { occurrence: 'monday' }, () => expectText('#leases', 'once:report'));
    await client.put('cache/42', '', { ttl: '4s' });
    await client.close();
    await enqueue('brief', 0xb0, 6, { host: 'web-9' });
    await expectText('#leases', 'brief/b0');
    await page.locator('#pause').click();
    await post('/v3/kv/deleterange', { key: btoa('brief/b0') });
    await using other = new Client({ endpoints: cluster.endpoints });
    await other.put('marker', '', { lease: 0xb0n });
    await expect.poll(() => other.get('marker')).toBeUndefined();
    await page.locator('#pause').click();
    await explain(page, 'report');
    await expectText('#why', 'monday');
    // Lookups run one at a time, so this later loss shows that those before it have ended.
    await enqueue('last', 0xb9, 5, { host: 'web-8' });
    await expectEvent('web-8 pid 4711 lost the lock last.');
    expect((await events()).join('\n')).not.toMatch(/report|brief|cache|revoked|other lease/);
  });

  test('an unlock is reported when it happens, and the later expiry of that lease is no second loss', async () => {
    await enqueue('stuck', 0xb8, 8, { host: 'web-7' });
    await post('/v3/lease/keepalive', { ID: 0xb8 });
    await open('leases');
    await expectText('#leases', 'stuck/b8');
    await using client = new Client({ endpoints: cluster.endpoints });
    await client.unlock('stuck');
    await expectEvent('web-7 pid 4711 lost the lock stuck.');
    await open('leases');
    await expectText('#leases', 'b8\n');
    await expect.poll(() => page.locator('#leases a').allInnerTexts()).not.toContain('b8');
    await expectEvent('It was unlocked by');
    expect(await page.locator('#events li', { hasText: 'stuck' }).count()).toBe(1);
    expect(await eventsWith('lease b8')).toEqual([]);
  });

  test('the death of an instance with 32 partitions is one event', async () => {
    await post('/v3/lease/grant', { ID: 0xc1, TTL: 6 });
    const value = btoa(JSON.stringify({ client: 'leasehold', host: 'web-5', pid: 1 }));
    const keys = ['instance:c1', ...Array.from({ length: 32 }, (_, partition) => `${partition}/c1`)];
    const success = keys.map((key) => ({
      request_put: { key: btoa(`partitions:tenants/64/${key}`), value, lease: 0xc1 },
    }));
    await post('/v3/kv/txn', { success });
    await post('/v3/lease/keepalive', { ID: 0xc1 });
    await expectEvent('web-5 pid 1 lost its 32 partitions in the group tenants.');
    expect([(await eventsWith('tenants')).length, await eventsWith('other key')]).toEqual([1, []]);
  });

  test('an expiry warns once, and names the lock or election and who lost it', async () => {
    await enqueue('payouts', 0xb1, 5, { host: 'web-3' });
    await post('/v3/lease/keepalive', { ID: 0xb1 });
    await enqueue('mailer', 0xb2, 5, 'worker-2');
    await enqueue('invoice/42', 0xb3, 5, { host: 'web-4' });
    await expectEvent('web-3 pid 4711 lost the lock payouts.');
    await expectEvent('worker-2 lost the leadership of mailer.');
    await expectEvent('web-4 pid 4711 lost its place in the queue of invoice/42.');
    await expectEvent('The client at 127.0.0.1:');
    expect(await eventsWith('payouts')).toHaveLength(1);
    expect(await eventsWith('payouts', 'li.level-warn')).toHaveLength(1);
    await checkLayouts(page, 'expiries');
    await page.locator('#events a', { hasText: 'payouts' }).click();
    await page.locator('#timeline .lost').waitFor();
  });

  test('a waiter that was dead at its turn is not said to have held the lock, unlike one that renewed', async () => {
    await enqueue('turns', 0xd1, 900, { host: 'web-10' });
    await enqueue('turns', 0xd2, 10, { host: 'web-11' });
    await enqueue('turns', 0xd3, 900, { host: 'web-12' });
    await enqueue('renewed', 0xd4, 900, { host: 'web-13' });
    await enqueue('renewed', 0xd5, 10, { host: 'web-14' });
    await post('/v3/lease/keepalive', { ID: 0xd2 });
    await sleep(2_000);
    for (const ID of [0xd1, 0xd4]) await post('/v3/lease/revoke', { ID });
    await sleep(4_000);
    await post('/v3/lease/keepalive', { ID: 0xd5 });
    await expectEvent('web-11 pid 4711 lost its turn for turns.');
    await expectEvent('it may have died while it waited');
    await expectEvent('web-14 pid 4711 lost the lock renewed.');
    await checkLayouts(page, 'dead-waiter-event');
    await open('lock?name=renewed');
    await page.locator('#timeline .lost').waitFor();
    await open('lock?name=turns');
    await page.getByRole('img', { name: /^web-11 .* may have died while it waited/ }).waitFor({ state: 'attached' });
    expect(await page.locator('#timeline .lost').count()).toBe(0);
    await checkLayouts(page, 'dead-waiter');
    await post('/v3/lease/revoke', { ID: 0xd3 });
  }, 90_000);

  test('a page that is opened later also names the lost lock', async () => {
    const later = await browser.newPage();
    await later.goto(`http://${survivor.endpoint}/console#/events`);
    await expectPageText(later, '#events', 'web-3 pid 4711 lost the lock payouts.');
    await later.close();
  });

  test.each([' padded ', '1528eccb8a43'])('a click explains exactly the lock "%s"', async (name) => {
    await using client = new Client({ endpoints: cluster.endpoints });
    await using held = await client.lock(name);
    await open('locks');
    await page.locator('#locks a', { hasText: name.trim() }).click();
    await expectText('#why', Buffer.from(held.key).toString().trim());
  });

  test('a member that is cut off does not make the page report a lost quorum', async () => {
    cluster.cutPeers(own.name, false);
    try {
      await expectText('#error-banner', `${own.name} has no quorum. Showing data from n`);
      await expectText('#notices', `${own.name} is not responding`);
      await expectEvent(`${own.name} is unreachable from`);
    } finally {
      cluster.heal();
    }
    await page.locator('#error-banner').waitFor({ state: 'hidden', timeout: 30_000 });
    await expectEvent(`${own.name} is reachable again`);
  });

  test('with one member down, a notice names it, and the events are sentences without repeats', async () => {
    await leader.stop('SIGKILL');
    await open('');
    await expectText('#notices', `${leader.name} is not responding`);
    await expectText('#notices', 'One more failure');
    await expectText('#notices', `Start ${leader.name}`);
    await expectEvent(`${leader.name} is unreachable from ${own.name} and ${survivor.name}.`);
    expect(await page.locator('.stale-mark:visible').count()).toBe(0);
    expect(await eventsWith(`${leader.name} is unreachable from ${own.name} and`)).toHaveLength(1);
    expect((await events()).join('\n')).not.toMatch(/logged by|problem unreachable|member n\d|No renewal|\d{15}/);
    await open('');
    await checkLayouts(page, 'member-down');
  });

  test('an election is a mild notice, and becomes an alert if it lasts', async () => {
    await page.route('**/v1/cluster/look', async (route) => {
      const json = await (await route.fetch()).json();
      for (const { report } of json.members) delete report?.leader;
      await route.fulfill({ json });
    });
    try {
      await expectText('#notices .warning', 'Electing a leader');
      await expectText('#notices .outage', 'No leader');
    } finally {
      await page.unrouteAll({ behavior: 'wait' });
    }
    await expectText('#notices', 'One more failure');
  });

  test('without a quorum, the top says so, with the consequences and the remedy', async () => {
    await own.stop('SIGKILL');
    await expectText('#notices .outage', 'No quorum');
    await expectText('#notices', 'Holders give up their locks');
    await expectText('#notices', `Start ${[leader.name, own.name].sort().join(' or ')}`);
    await page.evaluate('scrollTo(0, 0)');
    expect(await isOnScreen('#notices summary')).toBe(true);
    expect(await page.title()).toContain('No quorum');
    await expectEvent(`${survivor.name} is cut off`);
    expect(await page.locator('body').textContent()).not.toMatch(/clients (are sent )?to other members/);
  });

  test('a page that is opened without a quorum shows the last known locks as not current, and explains them', async () => {
    await page.goto(`http://${survivor.endpoint}/console`);
    await expectText('#locks', 'web-1 pid 4711 (billing)');
    await expectText('.stale-mark', "Not current: one member's copy");
    expect(await page.locator('#locks td[data-title="TTL left"]').allInnerTexts()).toEqual(['', '']);
    await checkLayouts(page, 'no-quorum');
    await page.locator('#locks a', { hasText: 'scheduler' }).click();
    await expectText('#why', 'scheduler/1528eccb8a43');
    await checkLayouts(page, 'no-quorum-explained');
  });

  test('if no member can be reached, the page says that, and not that the quorum is lost', async () => {
    await survivor.stop('SIGKILL');
    await expectText('#notices .outage', 'This page cannot reach any member');
    expect(await page.locator('#notices').textContent()).not.toContain('No quorum');
    await expectText('.stale-mark', 'Not current');
    await checkLayouts(page, 'disconnected');
  });

  test('after the recovery, the notice disappears and the locks are current', async () => {
    for (const member of cluster.members) if (!member.running) member.start();
    await cluster.ready(60_000);
    await expect.poll(() => page.locator('#notices').innerText()).not.toMatch(/member|quorum|leader|responding/);
    await open('locks');
    await expectText('#locks td[data-title="TTL left"]', 'min');
    // Each table loads by itself.
    await expect.poll(() => page.locator('.stale-mark:visible').count(), { timeout: 20_000 }).toBe(0);
    expect(await page.title()).not.toMatch(/member|quorum/);
    expect(uncaught).toEqual([]);
  });

  test('the event for a lock that was lost in an outage says so, and blames no client', async () => {
    await using client = new Client({ endpoints: cluster.endpoints });
    const held = await client.lock('outage', { ttl: '8s' });
    await open('leases');
    await expectText('#leases', 'outage/');
    await Promise.all([leader, own].map((member) => member.stop('SIGKILL')));
    await expect.poll(() => held.signal.aborted).toBe(true);
    const released = held.release().catch(() => {});
    for (const member of [leader, own]) member.start();
    await released;
    await expectEvent(`pid ${process.pid} lost the lock outage.`);
    expect(await eventsWith('outage')).toHaveLength(1);
  });
});

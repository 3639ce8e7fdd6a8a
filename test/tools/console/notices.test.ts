/**
 * The problems at the top of the console, each caused on a real member and, where the page can, resolved from it.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { type Browser, chromium } from 'playwright-core';
import { afterAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { Client } from '../../../src/client/client.ts';
import { findChromium } from './browser.ts';
import { checkLayouts, expectPageText } from './page-checks.ts';

const program = findChromium();
const ignore = () => {};
const hang = ({ signal }) => sleep(600_000, undefined, { signal });
let browser: Browser;

beforeEach(async (context) => {
  if (program === undefined) context.skip('there is no chromium on the PATH, nor in CHROMIUM');
  browser ??= await chromium.launch({ executablePath: program });
});
afterAll(() => browser?.close());

async function start(settings = {}) {
  const cluster = await ProcessCluster.start({ members: 1, proxied: false, ...settings });
  onTestFinished(() => cluster.stop());
  // A new cluster is not ready during its wait.
  await cluster.leader(60_000);
  const page = await browser.newPage({ viewport: { width: 1280, height: 844 } });
  onTestFinished(() => page.close());
  await page.goto(`http://${cluster.endpoints[0]}/console`);
  const client = new Client({ endpoints: cluster.endpoints });
  onTestFinished(() => client.close());
  const runCommand = async (notice) => {
    const command = await notice.locator('code').innerText();
    await promisify(execFile)('sh', ['-c', command.replace('leasectl', `'${process.execPath}' dist/bin/leasectl.js`)]);
  };
  const notice = (hasText: string) => page.locator('.notice', { has: page.locator('summary', { hasText }) });
  return { page, client, notice, runCommand, expectText: (selector, text) => expectPageText(page, selector, text) };
}

test('a full quota is the first thing on the page, with its effect and remedy', async () => {
  const { page, client, expectText } = await start({ flags: ['--quota-backend-bytes=2000000'] });
  await expectText('#all-well', 'Nothing is wrong');
  const fill = async () => {
    for (let n = 0; n < 100; n++) await client.put(`big/${n}`, 'x'.repeat(100_000));
  };
  await expect(fill()).rejects.toMatchObject({ code: 'no_space' });
  for (const text of ['out of space', 'new locks are refused', 'delete the keys']) await expectText('.notice', text);
  expect([await page.title(), await page.locator('#all-well').count()]).toEqual([
    'The cluster is out of space · leasehold',
    0,
  ]);
  await checkLayouts(page, 'out-of-space');
});

test("a recovery's wait is a notice, whose command ends it", async () => {
  // The launcher sets this variable to 0.
  const command = ['env', 'LEASEHOLD_RECOVERY_WAIT=10m', process.execPath, defaultProgram];
  const { notice, runCommand, expectText } = await start({ command });
  await expectText('.notice', 'for another 9 min');
  await runCommand(notice('Locks wait after a recovery'));
  await expectText('#all-well', 'Nothing is wrong');
});

test('unowned and failing partitions are notices, and so is a group that has lost all instances', async () => {
  const { page, client, expectText } = await start();
  // The only instance has taken half of the partitions, and has then got stuck.
  const session = await client.session();
  const id = session.id.toString(16);
  for (const key of [`instance:${id}`, ...[0, 1, 2, 3].map((partition) => `${partition}/${id}`)]) {
    await client.put(`partitions:tenants/8/${key}`, '', { lease: session.lease });
  }
  await expectText('#notices', '4 of 8 have no owner');
  await client.partitions('queues', { count: 4, onError: ignore }, async (run) => {
    if (run.partition === 2) throw new Error('queue 2 is broken');
    await hang(run);
  });
  await expectText('#notices', '1 of 4 keeps failing: 2.');
  await expectText('#notices', 'queue 2 is broken');
  await checkLayouts(page, 'partition-problems');
  await session.close();
  await expectText('#notices', 'The group tenants has no instance');
}, 120_000);

test('a page that is opened after the last instance has gone shows the group, for ten minutes', async () => {
  const { page, client, expectText } = await start();
  await client.compact((await client.put('before', '')).revision);
  const join = (name) => client.partitions(name, { count: 4 }, hang);
  for (const name of ['gone', 'restarted']) await (await join(name)).close();
  await join('restarted');
  for (let count = 0; count < 50; count++) await client.lock('busy', ignore);
  await page.reload();
  await expectText('#groups', '4 of 4');
  await expect.poll(() => page.locator('.notice summary').allInnerTexts()).toEqual(['The group gone has no instance']);
  await expectText('#groups', '0 of 4');
  await checkLayouts(page, 'deserted-group');
  // The members now report every revision as ten minutes older.
  await page.route('**/v1/lock/holdtimes', async (route) => {
    const json = await (await route.fetch()).json();
    for (const time of json.commit_times ?? []) time.min_ago_ms = String(Number(time.min_ago_ms ?? 0) + 600_000);
    await route.fulfill({ json });
  });
  await page.reload();
  await expectText('#all-well', 'Nothing is wrong');
  expect(await page.locator('#groups td:first-child').allInnerTexts()).toEqual(['restarted']);
  await page.unrouteAll({ behavior: 'wait' });
}, 120_000);

test('a holder that has stopped renewing is a notice before its lease expires', async () => {
  const { page, client, notice, expectText } = await start();
  const { id } = await client.grant('24s');
  // Only the first key has the library's form. The other one's client may renew as rarely as it likes.
  const value = JSON.stringify({ client: 'leasehold', host: 'web-1', pid: 7 });
  await client.put(`invoice/${id.toString(16)}-1`, value, { lease: id });
  await client.put(`rare/${id.toString(16)}`, '', { lease: id });
  await client.lock('healthy', { ttl: '6s' });
  await expectText('#locks', 'healthy');
  await expectText('#all-well', 'Nothing is wrong');
  const title = 'web-1 pid 7 holds invoice, but has missed its renewals';
  await expect.poll(() => page.locator('.notice summary').allInnerTexts(), { timeout: 24_000 }).toEqual([title]);
  expect(await notice(title).innerText()).toMatch(/Its lease expires at .*\d:\d\d.* and the lock then passes on/);
  await checkLayouts(page, 'missed-renewals');
  await expectText('#all-well', 'Nothing is wrong');
}, 120_000);

test('a pause without an end is a notice, and an ended run that ignores its signal needs a restart', async () => {
  const { page, client, notice, expectText } = await start();
  const deaf = Promise.withResolvers();
  onTestFinished(() => deaf.resolve());
  await client.schedule('deaf', { cron: '* * * * * *', onError: ignore }, () => deaf.promise);
  await expect.poll(async () => (await client.unlock('once:deaf')).length, { timeout: 10_000 }).toBe(1);
  for (const name of ['report', 'brief']) await client.schedule(name, { cron: '@yearly' }, ignore);
  await client.job('brief').pause({ for: '1h' });
  await client.job('report').pause({ why: 'migration' });
  await expectText('#notices', '"migration"');
  expect(await page.locator('.notice summary').allInnerTexts()).not.toContain('The job brief is paused without an end');
  await notice('report is paused without an end').getByRole('button', { name: 'Resume' }).click();
  await page.locator('dialog').getByRole('button', { name: 'Resume' }).click();
  await expectText('#outcome', 'is resumed');
  await expect
    .poll(() => notice('deaf is overdue').allInnerTexts(), { timeout: 100_000 })
    .toEqual([expect.stringMatching(new RegExp(`Restart \\S+ pid ${process.pid}`))]);
  expect(await page.locator('#notices').innerText()).not.toMatch(/unschedule|paused/);
}, 180_000);

test('a long hold, a hung run and a job without instances are notices, which the keyboard resolves', async () => {
  const { page, client, notice, runCommand, expectText } = await start();
  const stuck = await client.lock('invoice/42', { label: 'stuck' });
  const waiter = client.lock('invoice/42');
  waiter.catch(ignore);
  await client.lock('without-waiters');
  for (const value of ['a', 'b']) client.election('scheduler').lead(value, {}, hang).catch(ignore);
  let runs = 0;
  const cron = '*/2 * * * * *';
  await client.schedule('sync/hung', { cron, onError: ignore }, (run) => (runs++ === 0 ? hang(run) : undefined));
  await client.once('import', { occurrence: 'first' }, ignore);
  client.once('import', { occurrence: 'second' }, hang).catch(ignore);
  await (await client.schedule('removed', { cron }, ignore)).close();
  await expectText('#all-well', 'Nothing is wrong');
  await expect
    .poll(() => page.locator('.notice summary').allInnerTexts(), { timeout: 100_000 })
    .toEqual([
      'The job removed is overdue',
      'The job sync/hung is overdue',
      'The job import is running for long',
      'The lock invoice/42 is held for long while others wait',
    ]);
  await expectText('#locks tr:has-text("scheduler") [data-title=Held]', '1 min');
  await checkLayouts(page, 'problems');
  for (const title of ['invoice/42', 'sync/hung', 'import']) {
    await notice(title).getByRole('button', { name: /^End/ }).press('Enter');
    await expectText('#question', title);
    expect(await page.locator(':focus').innerText()).toBe('Cancel');
    for (const key of ['Tab', 'Enter']) await page.keyboard.press(key);
    await expectText('#outcome', 'has ended');
    await page.keyboard.press('Enter');
    await page.locator('dialog').waitFor({ state: 'detached' });
  }
  await waiter;
  expect(stuck.signal.aborted).toBe(true);
  await runCommand(notice('removed'));
  await expect.poll(() => page.locator('.notice summary').allInnerTexts()).toEqual(['The job import has failed']);
  expect(runs).toBeGreaterThan(1);
}, 180_000);

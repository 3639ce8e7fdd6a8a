/**
 * Each view and each action of the console, in Chromium and in Firefox, on a cluster with authentication.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { chromium } from 'playwright-core';
import { describe, expect, onTestFinished, type TestContext, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { findChromium } from './browser.ts';
import { hasFirefox, startFirefox } from './firefox.ts';
import { checkLayouts } from './page-checks.ts';

/** Looks like markup, and needs quotes in a shell. */
const name = `<b onclick="x">it's</b>`;
const ignore = () => {};

/** Elements are given by XPath, which both browsers' drivers take. */
interface Driver {
  open(url: string): Promise<unknown>;
  run(expression: string): Promise<unknown>;
  click(path: string): Promise<unknown>;
  type(path: string, text: string): Promise<unknown>;
  /** Only Chromium saves screenshots. */
  checkLayouts?(name: string): Promise<void>;
}

const drivers: Readonly<Record<string, (context: TestContext) => Promise<Driver>>> = {
  async Chromium({ skip }) {
    skip(findChromium() === undefined, 'there is no chromium on the PATH, nor in CHROMIUM');
    const browser = await chromium.launch({ executablePath: findChromium() });
    onTestFinished(() => browser.close());
    const page = await browser.newPage({ viewport: { width: 1280, height: 844 } });
    return {
      open: (url) => page.goto(url),
      run: (expression) => page.evaluate(expression),
      click: (path) => page.locator(`xpath=${path}`).click(),
      type: (path, text) => page.locator(`xpath=${path}`).pressSequentially(text),
      checkLayouts: (each) => checkLayouts(page, each),
    };
  },
  async Firefox({ skip }) {
    skip(!hasFirefox, 'there is no Firefox in .cache/firefox');
    const folder = mkdtempSync(join(tmpdir(), 'leasehold-firefox-'));
    onTestFinished(() => rmSync(folder, { recursive: true, maxRetries: 10 }));
    const { open, run, send } = await startFirefox(folder);
    const act = (value, action, body) =>
      retry(async () => {
        const [id] = Object.values(await send('/element', { using: 'xpath', value }));
        await send(`/element/${id}/${action}`, body);
      });
    return { open, run, click: (path) => act(path, 'click'), type: (path, text) => act(path, 'value', { text }) };
  },
};

/** The user `ops` may write under `app/`, and `viewer` only read. */
async function start(driver: Driver) {
  const cluster = await ProcessCluster.start({ members: 1, proxied: false });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  const { endpoints } = cluster;
  const post = (path, body) =>
    fetch(`http://${endpoints[0]}/v3/auth/${path}`, { method: 'POST', body: JSON.stringify(body) });
  for (const [user, permType] of Object.entries({ root: 'READ', ops: 'READWRITE', viewer: 'READ' })) {
    await post('user/add', { name: user, password: 'secret' });
    await post('role/add', { name: user });
    await post('role/grant', { name: user, perm: { permType, key: btoa('app/'), range_end: btoa('app0') } });
    await post('user/grant', { user, role: user });
  }
  await post('enable', {});
  const connect = (label: string) => {
    const client = new Client({ endpoints, label, namespace: 'app/', auth: { user: 'ops', password: 'secret' } });
    onTestFinished(() => client.close());
    return client;
  };
  const texts = (selector) =>
    driver.run(`[...document.querySelectorAll(${JSON.stringify(selector)})].map((e) => e.innerText)`);
  const expectText = (selector, text) => expect.poll(async () => (await texts(selector)).join('\n')).toContain(text);
  const signIn = async (user: string) => {
    await driver.type('//input[@name="name"]', user);
    await driver.type('//input[@name="password"]', 'secret');
    await driver.click('//button[.="Sign in"]');
    await expectText('#user', user);
  };
  await driver.open(`http://${endpoints[0]}/console`);
  return {
    connect,
    texts,
    expectText,
    signIn,
    go: (title) => driver.click(`//nav/a[starts-with(., "${title}")]`),
    /** Confirms the open question, and closes it after the result. */
    async confirm(result: string) {
      await driver.click('//dialog//button[@type="submit"]');
      await expectText('#outcome', result);
      await driver.click('//dialog//button[.="Close"]');
    },
  };
}

describe.each(Object.keys(drivers))('in %s', (browser) => {
  test('each view shows its part of the cluster, and its address opens it again', async (context) => {
    const driver = await drivers[browser](context);
    const { connect, texts, expectText, signIn, go } = await start(driver);
    const [first, second] = [connect('first'), connect('second')];
    const held = await first.lock(name);
    const waiting = second.lock(name);
    const serve = ({ signal }) => sleep(600_000, undefined, { signal });
    for (const client of [first, second]) await client.partitions('tenants', { count: 64, ttl: '5s' }, serve);
    await first.once(name, { occurrence: 'short' }, () => sleep(300));
    await first
      .once(name, { occurrence: 'long' }, () => sleep(2_000).then(() => Promise.reject(new Error(name))))
      .catch(ignore);
    await first.unlock(name, { token: held.token });
    await waiting;
    first.lock(name).catch(ignore);
    await signIn('ops');
    await expectText('#notices', `The job ${name} has failed`);
    await expectText('#notices pre', name);

    await go('Locks');
    await expect.poll(() => texts('#locks td:first-child')).toEqual([name]);
    await driver.click('//*[@id="locks"]//a');
    await expectText('#holders', '(second)');
    await expectText('#waiters', '(first)');
    const bars = (lane) => `[...document.querySelectorAll('.lane:nth-child(${lane}) i')].map((e) => e.className)`;
    await expect
      .poll(() => driver.run(`[${bars(1)}, ${bars(2)}].sort()`))
      .toEqual([
        ['held lost', 'waited'],
        ['waited', 'held'],
      ]);
    await expectText('#why', 'unlocked it');
    await driver.checkLayouts?.('lock');

    await go('Jobs');
    await driver.click('//*[@id="jobs"]//a');
    await expect.poll(() => texts('#runs .badge')).toEqual(['failed', 'succeeded']);
    const [long, short] = await driver.run(`[...document.querySelectorAll('.duration i')].map((e) => e.offsetWidth)`);
    expect(long).toBeGreaterThan(1.5 * short);
    await driver.checkLayouts?.('job');

    await go('Partitions');
    await expect.poll(() => texts('.owners strong')).toEqual(['32', '32']);
    await driver.checkLayouts?.('partitions');
    await driver.click('//*[@id="groups"]//a');
    await expect.poll(() => texts('#instances [data-title=Count]')).toEqual(['32', '32']);
    const [{ instances }] = await first.listPartitions();
    await driver.type('//*[@id="filter"]', String(instances[1].partitions[0]));
    await expectText('#partition', '(second)');
    await driver.checkLayouts?.('group');
    const address = await driver.run('location.href');
    await driver.open('about:blank');
    await driver.open(address);
    await signIn('ops');
    await expectText('#partition', '(second)');
    await driver.click('//a[.="Open its lock"]');
    await expectText('#holders', '(second)');

    await driver.type('//*[@id="why-name"]', 'tenants');
    await driver.click('//button[.="Explain"]');
    await driver.click('//a[.="Open the group"]');
    await expectText('.title', '64 of 64 partitions owned by 2 instances');
    await go('Members');
    await expectText('#members', 'leader');
    await go('Leases');
    await expectText('#leases', 'partitions:tenants/64/');
    await first.unlock(name);
    await go('Events');
    await expectText('#events', `(second) lost the lock ${name}.`);
    expect(await texts('main b, #notices b')).toEqual([]);
  }, 180_000);

  test('each action asks first, does what its command does, is audited, and is not offered without permission', async (context) => {
    const driver = await drivers[browser](context);
    const { connect, texts, expectText, signIn, go, confirm } = await start(driver);
    const client = connect('worker');
    const holders = [];
    for (const label of ['a', 'b', 'c']) holders.push(await client.semaphore(name, { limit: 3, label }));
    const aborted = () => holders.map(({ signal }) => signal.aborted);
    const signals = [];
    await client.schedule('sync/all', { cron: '0 0 1 1 *', timeZone: 'UTC', onError: ignore }, async ({ signal }) => {
      // The first run hangs.
      if (signals.push(signal) === 1) await sleep(600_000, undefined, { signal });
    });
    const job = client.job('sync/all');
    const endHolder = (label) => driver.click(`//tr[contains(., "(${label})")]//button[.="End holder"]`);
    const press = (label) => driver.click(`//*[@id="job-actions"]/button[.="${label}"]`);
    const openFirst = async (title) => {
      await go(title);
      await driver.click(`//*[@id="${title.toLowerCase()}"]//a`);
    };
    const runCommand = async () => {
      const [command] = await texts('dialog code');
      const line = command.replace('leasectl', `'${process.execPath}' dist/bin/leasectl.js --password=secret`);
      await promisify(execFile)('sh', ['-c', line]);
    };

    await signIn('viewer');
    await openFirst('Locks');
    const expectForbidden = async () => {
      await expectText('#outcome', 'Your user may only read this');
      expect(await texts('dialog .actions button')).toEqual(['Close']);
      await driver.checkLayouts?.('read-only');
      await driver.click('//dialog//button[.="Close"]');
    };
    await endHolder('b');
    await expectForbidden();
    await openFirst('Jobs');
    await press('Pause');
    await expectForbidden();
    // If the page cannot read the user's roles, the members refuse the action.
    await driver.run(`void (window.realFetch = window.fetch.bind(window))`);
    await driver.run(`void (window.fetch = (url, init) => realFetch(url.replace('/user/get', '/missing'), init))`);
    await press('Pause');
    await confirm('Your user may not do this');
    await driver.run('void (window.fetch = realFetch)');
    expect([aborted(), (await job.show()).status]).toEqual([[false, false, false], 'ok']);
    await driver.click('//button[.="Sign out"]');

    await signIn('ops');
    await openFirst('Locks');
    await endHolder('a');
    await driver.click('//dialog//button[.="Cancel"]');
    await endHolder('b');
    await expectText('#question', `(b) on ${name}?`);
    await driver.checkLayouts?.('confirmation');
    await confirm(`with the token ${holders[1].token} has ended`);
    await expect.poll(aborted).toEqual([false, true, false]);
    await expectText('#why', 'when ops in the console unlocked it');
    // A successor has taken the permit while the question was open.
    await endHolder('c');
    await runCommand();
    holders.push(await client.semaphore(name, { limit: 3, label: 'c' }));
    await confirm('had already ended');
    await expect.poll(aborted).toEqual([false, true, true, false]);

    await openFirst('Jobs');
    await press('Run now');
    await driver.click('//dialog//button[@type="submit"]');
    await expect.poll(() => signals.length).toBe(1);
    await driver.click('//dialog//button[.="Close"]');
    await press('End run');
    await expectText('#question', 'End the run of sync/all on');
    await confirm('has ended');
    await expect.poll(() => signals[0].aborted).toBe(true);
    await expectText('#notices', 'The job sync/all has failed');
    await press('Run again');
    await confirm('has succeeded');
    await press('Run now');
    await confirm('has already succeeded');
    await press('Run now');
    await driver.click('//dialog//input[@type="checkbox"]');
    await expectText('dialog code', 'job run --force');
    await confirm('has succeeded on');
    expect(signals).toHaveLength(3);

    await press('Pause');
    await driver.type('//dialog//select', '1 h');
    await driver.type('//dialog//input', "it's late");
    await runCommand();
    expect((await job.show()).pause).toMatchObject({ why: "it's late", until: expect.any(String) });
    await job.resume();
    await confirm('is paused for 1h');
    const { from, until, ...pause } = (await job.show()).pause;
    expect([Date.parse(until) - Date.parse(from), pause]).toEqual([
      3_600_000,
      { by: 'ops in the console', why: "it's late" },
    ]);
    await press('Resume');
    await confirm('is resumed');
    expect((await job.show()).status).toBe('ok');

    await driver.click('//button[.="Sign out"]');
    await signIn('root');
    await go('Events');
    await expectText('#events', `key: app/${Buffer.from(holders[1].key).toString().slice(0, 20)}`);
    await expectText('#events', 'lock: app/once:sync%2Fall');
    await expectText('#events', 'Audit: job run, by ops');
    for (const act of ['job pause', 'job resume']) await expectText('#events', `Audit: ${act}, by ops`);
    await expectText('#events', 'job: app/sync/all Logged 2 times');
  }, 180_000);
});

/**
 * The console in Chromium: with a team's certificate, through a proxy, and before a user has signed in.
 * @module-tag slow
 */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { join } from 'node:path';
import { type Browser, chromium } from 'playwright-core';
import { afterAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { Client } from '../../../src/client/client.ts';
import { createCluster } from '../../cluster/cluster-file/fixture.ts';
import { findChromium } from './browser.ts';
import { checkLayouts, expectPageText, explain, openView } from './page-checks.ts';

const program = findChromium();
let browser: Browser;

beforeEach(async (context) => {
  if (program === undefined) context.skip('there is no chromium on the PATH, nor in CHROMIUM');
  browser ??= await chromium.launch({ executablePath: program });
});
afterAll(() => browser?.close());

async function startCluster(flags: readonly string[] = []) {
  const cluster = await ProcessCluster.start({ proxied: false, flags });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  return cluster;
}

async function openPage(url: string, options = {}) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 844 }, ...options });
  onTestFinished(() => page.close());
  await page.goto(url);
  return { page, expectText: (selector, text) => expectPageText(page, selector, text) };
}

/** Sends each request to the next of its `targets`, and responds with 502 if that is down. */
async function startProxy() {
  const targets: string[] = [];
  let count = 0;
  const server = createServer((incoming, response) => {
    const { method, headers, url } = incoming;
    const outgoing = request(`http://${targets[count++ % targets.length]}${url}`, { method, headers }, (reply) => {
      reply.on('error', () => response.destroy()).pipe(response.writeHead(reply.statusCode, reply.headers));
    });
    outgoing.on('error', () =>
      response.headersSent ? response.destroy() : response.writeHead(502).end('Bad Gateway'),
    );
    response.on('close', () => outgoing.destroy());
    incoming.pipe(outgoing);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return { targets, origin: `http://127.0.0.1:${server.address().port}` };
}

test("a team's certificate signs it in, and shows only its own locks and jobs until it is withdrawn", async () => {
  const cluster = await createCluster(['a']);
  await cluster.startAll();
  const run = (file, ...args) => expect(cluster.leasectl(`--cluster-file=${file}`, ...args).status).toBe(0);
  run(cluster.memberFile, 'team', 'add', 'billing', '--out=billing');
  run('billing/client.json', 'cert');
  const billing = cluster.client({ clusterFile: join(cluster.folder, 'billing/client.json') });
  const { token } = await billing.lock('invoice/42', { ttl: '60s', label: 'own' });
  await billing.once('report', { occurrence: 'monday' }, () => {});
  await cluster.client().lock('shop/order', { ttl: '60s' });
  const origin = `https://${cluster.addresses.a}`;
  const pfxPath = join(cluster.folder, 'certs/client/client.p12');
  const clientCertificates = [{ origin, pfxPath, passphrase: 'leasehold' }];
  const { page, expectText } = await openPage(origin, { clientCertificates, ignoreHTTPSErrors: true });
  await expectText('#user', 'team billing, in the namespace billing/');
  const names = () => page.locator('td:first-child').allInnerTexts();
  await expect.poll(names).toEqual(['invoice/42', 'report']);
  for (const [name, text] of [
    ['invoice/42', '(own)'],
    ['report', 'monday'],
    ['billing/invoice/42', '(own)'],
  ]) {
    await page.locator('#why-name').fill(name);
    await page.keyboard.press('Enter');
    await expectText('#why', text);
  }
  await checkLayouts(page, 'team');
  expect(await page.content()).not.toContain('shop/');
  expect(cluster.log('a')).not.toContain('refused a request');
  await page.locator('#change-user').click();
  await page.locator('#sign-in [name=password]').fill('cancelled');
  await page.locator('#change-user').click();
  await page.locator('#change-user').click();
  expect(await page.locator('#sign-in [name=password]').inputValue()).toBe('');
  await page.locator('#change-user').click();
  await openView(page, 'lock?name=billing/invoice/42');
  await page.getByRole('button', { name: 'End holder' }).click();
  await expectText('dialog code', `--cluster-file=client.json unlock --token=${token} invoice/42`);
  await page.keyboard.press('Escape');
  await openView(page, '');
  await expect.poll(names).toEqual(['invoice/42', 'report']);
  await billing.partitions('tenants', { count: 2 }, ({ signal }) => once(signal, 'abort'));
  await billing.lock(' padded ', { label: 'spaces' });
  for (const [view, text] of [
    ['lock?name=invoice/42', '(own)'],
    ['job?name=report', 'monday'],
    ['group?name=tenants', '2 of 2 partitions owned'],
    ['group?namespace=shop/&name=tenants', 'may not read'],
  ]) {
    await openView(page, view);
    await expectText('#view', text);
  }
  await explain(page, ' padded ');
  await expectText('#why', '(spaces)');
  run(cluster.memberFile, 'team', 'rekey', 'billing', '--out=billing2');
  await expect.poll(names).toEqual([]);
  await expectText('#notices', 'An operator has replaced the file, or removed the team');
  expect(await page.locator('body').innerText()).not.toMatch(/Try|rekey/);
}, 120_000);

test('behind a load balancer, the page works without reaching any member directly', async () => {
  const { targets, origin } = await startProxy();
  const cluster = await startCluster([`--cors=${origin}`]);
  targets.push(...cluster.endpoints);
  await using client = new Client({ endpoints: cluster.endpoints });
  await client.lock('invoice/42', { ttl: '60s', label: 'billing' });
  const { page, expectText } = await openPage(origin);
  await page.route(
    (url) => url.origin !== origin,
    (route) => route.abort(),
  );
  await expectText('#summary', '3 of 3 members responding');
  await page.locator('#locks a').click();
  await expectText('#why', '(billing)');
  await expectText('#why', 'active');
  await cluster.members[0].stop('SIGKILL');
  targets.shift();
  await expectText('#notices', `${cluster.members[0].name} is not responding`);
  await client.lock('later');
  await openView(page, 'locks');
  await expectText('#locks', 'later');
  targets.splice(0, 2, cluster.endpoints[0]);
  await expectText('#notices', 'This page cannot reach any member');
  await expectText('.stale-mark', 'Not current');
  await page.unrouteAll();
  await expectText('#error-banner', 'is not responding. Showing data from n');
}, 120_000);

test('the sign-in form reports an outage, and uses another member if its own has died', async () => {
  const cluster = await startCluster();
  const [own, second, third] = cluster.members;
  for (const [path, body] of [
    ['user/add', { name: 'root', password: 'secret' }],
    ['user/grant', { user: 'root', role: 'root' }],
    ['enable', {}],
  ]) {
    await fetch(`http://${own.endpoint}/v3/auth/${path}`, { method: 'POST', body: JSON.stringify(body) });
  }
  await Promise.all([second, third].map((member) => member.stop('SIGKILL')));
  const { page, expectText } = await openPage(`http://${own.endpoint}/console`);
  await page.locator('#sign-in [name=name]').fill('root');
  await page.locator('#sign-in [name=password]').fill('secret');
  await expectText('#notices .outage', 'Signing in needs a quorum');
  await page.keyboard.press('Enter');
  await expectText('#sign-in-error', 'signing in needs a quorum');
  await page.getByRole('button', { name: 'Sign in', exact: true }).waitFor();
  await checkLayouts(page, 'sign-in-outage');
  for (const member of [second, third]) member.start();
  await page.locator('#notices').waitFor({ state: 'hidden' });
  expect(await page.locator('#sign-in-error').innerText()).toBe('');
  await cluster.ready(60_000);
  await own.stop('SIGKILL');
  await expectText('#error-banner', `${own.name} is not responding. Signing in at n`);
  await page.keyboard.press('Enter');
  await expectText('#summary', '2 of 3 members responding');
}, 120_000);

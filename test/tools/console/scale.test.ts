/**
 * The console with 10,000 locks, 1,000 jobs and 16,384 partitions. On Linux, it also prints and bounds the share of a
 * CPU that an open page costs the member.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { Client } from '../../../src/client/client.ts';
import { findChromium } from './browser.ts';
import { checkLayouts, expectPageText, openView } from './page-checks.ts';

const program = findChromium();
const range = (length: number) => Array.from({ length }, (_, index) => index);

/** Writes the keys of locks and partitions as the library does, without a client that would work beside the page. */
async function fill(endpoint: string) {
  const post = async (path, body) => {
    const response = await fetch(`http://${endpoint}${path}`, { method: 'POST', body: JSON.stringify(body) });
    expect(response.status, await response.text()).toBe(200);
  };
  const lease = (host: number) => 0xa000_0000_0000 + host;
  for (const host of range(64)) await post('/v3/lease/grant', { ID: lease(host), TTL: 3_600 });
  const put = (prefix: string, host: number) => {
    const value = btoa(JSON.stringify({ client: 'leasehold', host: `web-${host}`, pid: 1 }));
    return { request_put: { key: btoa(prefix + lease(host).toString(16)), value, lease: lease(host) } };
  };
  const puts = [
    ...range(10_000).map((n) => put(`order/${n}/`, n % 32)),
    put('order/9000/', 31),
    ...range(32).map((n) => put('partitions:tenants/16384/instance:', 32 + n)),
    ...range(16_384).map((n) => put(`partitions:tenants/16384/${n}/`, 32 + (n >> 9))),
  ];
  for (let from = 0; from < puts.length; from += 128) {
    await post('/v3/kv/txn', { success: puts.slice(from, from + 128) });
  }
  await using client = new Client({ endpoints: [endpoint] });
  const run = (n) =>
    client.once(
      `job/${n}`,
      { occurrence: 'x' },
      async () => void (n % 100 === 99 && (await Promise.reject(new Error('broken')))),
    );
  for (const batch of range(10)) await Promise.allSettled(range(100).map((n) => run(100 * batch + n)));
}

/** The process's share of a CPU during this time. The kernel counts hundredths of a second. */
async function measureCpu(pid: number, ms: number) {
  const read = () => {
    const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ').slice(11);
    return 10 * (Number(user) + Number(system));
  };
  const before = read();
  await sleep(ms);
  return (read() - before) / ms;
}

test('every view stays small and complete, and the page costs the member a bounded share', async ({ skip }) => {
  skip(program === undefined, 'there is no chromium on the PATH, nor in CHROMIUM');
  const cluster = await ProcessCluster.start({ members: 1, proxied: false });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  const [{ endpoint, pid }] = cluster.members;
  await fill(endpoint);
  const idle = process.platform === 'linux' ? await measureCpu(pid, 10_000) : 0;
  await using browser = await chromium.launch({ executablePath: program });
  const page = await browser.newPage({ viewport: { width: 1280, height: 844 } });
  const expectText = (selector, text) => expectPageText(page, selector, text);
  const startMs = performance.now();
  await page.goto(`http://${endpoint}/console`);
  await expectText('#view', '10\u202f000 in total, 1 with waiters');
  console.log(`the overview took ${Math.round(performance.now() - startMs)} ms`);
  await expectText('#view', '1\u202f000 in total, 10 with problems');
  await expectText('#groups', '16\u202f384 of 16\u202f384');
  await expectText('#locks tbody tr', 'order/9000');
  expect(await page.locator('.notice').count()).toBeLessThan(5);
  await checkLayouts(page, 'large');
  for (const [view, filter, selector, text] of [
    ['locks', 'order/9999', '#locks tbody', 'web-15 pid 1'],
    ['locks', 'web-7 ', '.pager', 'of 313'],
    ['jobs', 'failed', '.title', '10 in total'],
    ['group?name=tenants', '16000', '#partition', 'owned by web-63'],
  ]) {
    await openView(page, view);
    await page.locator('.pager').waitFor();
    expect(await page.locator('*').count()).toBeLessThan(1_500);
    await page.locator('#filter').fill(filter);
    await expectText(selector, text);
    await openView(page, '');
  }
  await openView(page, 'group?name=tenants');
  await checkLayouts(page, 'large-group');
  if (process.platform !== 'linux') return;
  await openView(page, 'locks');
  const open = await measureCpu(pid, 45_000);
  console.log(
    `the member used ${(100 * idle).toFixed(1)} % of a CPU alone, and ${(100 * open).toFixed(1)} % with the page`,
  );
  expect(open - idle).toBeLessThan(0.15);
}, 300_000);

/**
 * The faults and verdicts of `leasehold-cluster --chaos`, and its report in Chromium.
 * @module-tag slow
 * @module-tag linux
 */
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { chromium } from 'playwright-core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { checkPackages, debian } from '../../../real-clients/targets.ts';
import { findChromium } from '../../../tools/console/browser.ts';
import { checkLayouts } from '../../../tools/console/page-checks.ts';
import { createApp, ledgerArgs, prelude, startChaos } from './chaos-run.ts';

vi.setConfig({ testTimeout: 180_000 });

const startApp = (program, ...flags) =>
  startChaos([...flags, '--', 'node', 'app.mjs'], { cwd: createApp({ 'app.mjs': `${prelude}\n${program}` }) });

async function openReport(path, skip) {
  const executablePath = findChromium();
  if (executablePath === undefined) skip('needs Chromium');
  const browser = await chromium.launch({ executablePath });
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(pathToFileURL(path).href);
  return page;
}

test('the unfenced ledger loses an update, and the report shows the pause', async ({ skip }) => {
  const run = startChaos(ledgerArgs('unfenced', '--fault=pause-holder', '--minutes=1'));
  const { code, failure, faults, lostLocks } = await run.ended();
  expect(code).toBe(1);
  expect(failure.text).toBe('the check exited with 1 after pause-holder');
  const [, deposits, balance] = /^(\d+) deposits, and the balance is (\d+)$/.exec(failure.output[0]);
  expect(Number(deposits)).toBeGreaterThan(Number(balance));
  const { copy, text } = faults.at(-1);
  expect(lostLocks).toContainEqual(
    expect.objectContaining({ copy, lock: 'ledger', cause: 'its lease expired', fault: text }),
  );
  const source = readFileSync('examples/ledger.mjs', 'utf8').split('\n');
  const write = new RegExp(
    `Fence the write at \\S*ledger.mjs:${source.findIndex((line) => line.includes('(writes).commit()')) + 1}\\. `,
  );
  expect(run.stdout).toMatch(write);
  expect(readFileSync(/the guide: (.*)/.exec(run.stdout)[1], 'utf8')).toMatch(/^# Fencing tokens/);

  const page = await openReport(run.page, skip);
  expect(await page.locator('.advice').textContent()).toMatch(write);
  expect(await page.locator('.advice a').getAttribute('href')).toMatch(/^file:.*fencing-tokens\.md$/);
  expect(await page.locator('.key span:has(.violation)').textContent()).toBe('failure');
  expect(await page.locator('.verdict').textContent()).toContain(`The last fault: copy ${copy}, which holds the lock`);
  expect(await page.locator('.wide rect.holds').count()).toBeGreaterThan(3);
  expect(await page.locator('.wide rect.lost').first().textContent()).toMatch(
    /lost the lock "ledger" .*: its lease expired/,
  );
  await checkLayouts(page, 'chaos-failed');
});

test('the fenced ledger passes the same pauses', async ({ skip }) => {
  const run = startChaos(ledgerArgs('fenced', '--fault=pause-holder', '--minutes=0.001', '-w', 'json'));
  const { code, ...result } = await run.ended();
  expect(code, run.stderr).toBe(0);
  expect(JSON.parse(run.stdout)).toEqual(result);
  expect(result).toMatchObject({ passed: true, failure: null, checksPassed: result.faults.length + 2 });
  expect(result.events.map(({ text }) => text)).toContainEqual(expect.stringContaining('the write was rejected'));
  expect(result.events.map(({ text }) => text)).toContainEqual(expect.stringContaining('balance 0 -> 1'));
  const holds = result.holds.toSorted((a, b) => a.fromMs - b.fromMs || a.toMs - b.toMs);
  expect(holds.filter(({ fromMs }, index) => fromMs < holds[index - 1]?.toMs)).toEqual([]);
  await checkLayouts(await openReport(run.page, skip), 'chaos-passed');
});

test('output and lock names stay text in the terminal and in the report', async ({ skip }) => {
  const markup = '</td></title><img src=x onerror=alert(1)><script>alert(2)</script>';
  const hostile = JSON.stringify(`${markup}\u001b]0;title\u0007\u001b[2J\u009b`);
  const run = startApp(
    `console.log(${hostile});
    await client.lock(${hostile}, { ttl: '2s' }, (held) => sleep(60_000, 0, { signal: held.signal })).catch(() => {});
    console.error(${hostile});
    process.exit(4);`,
    '--instances=1',
    '--write-out=json',
  );
  expect(await run.ended()).toMatchObject({ code: 1, failure: { type: 'exit' } });
  expect(run.stderr).toContain('copy 1 exited with 4; if its supervisor would start it again, use --restart');
  expect((run.stdout + run.stderr).replaceAll('\n', '')).not.toMatch(/\p{Cc}/u);
  const page = await openReport(run.page, skip);
  expect(await page.locator('img, script').count()).toBe(0);
  expect(await page.locator('.events .output').first().textContent()).toContain(`copy 1: ${markup}`);
});

const givesUp = `setInterval(() => {}, 1_000);
  const job = (held) => sleep(600_000, 0, { signal: held.signal });
  await client.lock('job', { ttl: '2s' }, job).catch(() => {});`;

test('copies that give up after a loss leave their lock vacant, unless they exit and are restarted', async () => {
  const flags = ['--instances=2', '--fault=isolate-holder'];
  const vacant = startApp(givesUp, ...flags, '--minutes=1');
  const restarted = startApp(`${givesUp} process.exit(1);`, ...flags, '--minutes=0.25', '--restart');
  const { code, failure, faults } = await vacant.ended();
  expect({ code, type: failure.type }).toEqual({ code: 1, type: 'vacant' });
  expect(failure.text).toContain('"job" had contenders, but stayed vacant');
  expect(faults.map(({ copy }) => copy).sort()).toEqual([1, 2]);
  expect(await restarted.ended(), restarted.stdout).toMatchObject({ code: 0 });
  expect(restarted.stdout).toMatch(/copy \d exited with 1, and is started again/);
});

test('a fault that the holder evades is no hit', async () => {
  const run = startApp(
    `const { members } = await (await fetch(\`http://\${process.env.LEASEHOLD_ENDPOINTS.split(',')[0]}/v3/cluster/member/list\`, { method: 'POST', body: '{}' })).json();
    delete process.env.LEASEHOLD_CHAOS_ENDPOINTS;
    const direct = new Client({ endpoints: members.flatMap(({ clientURLs }) => clientURLs) });
    await direct.lock('job', { ttl: '2s' }, () => sleep(600_000));`,
    '--instances=1',
    '--fault=isolate-holder',
    '--minutes=0.001',
  );
  const { failure, warnings } = await run.ended();
  expect(failure.type).toBe('notHit');
  expect(warnings).toContainEqual(expect.stringContaining('kept its lock through isolate-holder'));
});

test('a seed repeats the faults, and a run without a lock says so', async () => {
  const program = `console.log(process.env.LEASEHOLD_INSTANCE, process.env.ETCDCTL_ENDPOINTS.split(',').length);
    for (;;) await Promise.all([client.get('x').catch(() => {}), sleep(500)]);`;
  const flags = ['--instances=2', '--minutes=0.4', '--fault=kill-member,pause-member,slow-members', '--seed=0x7'];
  const [first, second] = await Promise.all([1, 2].map(() => startApp(program, ...flags).ended()));
  // Which member leads is not the test's choice.
  const choices = ({ faults }) => faults.slice(0, 3).map(({ text }) => text.replace(/n\d/, ''));
  expect(new Set(choices(first)).size).toBe(3);
  expect(choices(second)).toEqual(choices(first));
  expect(first).toMatchObject({ code: 0, acquisitions: 0 });
  expect(first.warnings).toContain('the application never took a lock or led an election, so no holder was tested');
  expect(first.events).toContainEqual(expect.objectContaining({ source: 'copy 2', text: '2 3' }));
});

test("the holder is found among copies that use Python's etcd3", async ({ skip }) => {
  const missing = checkPackages({ 'python3-etcd3': debian['python3-etcd3'] });
  if (missing !== undefined) skip(missing);
  const program = `import etcd3, os, time
host, port = os.environ['ETCDCTL_ENDPOINTS'].split(',')[0].split(':')
lock = etcd3.client(host, int(port)).lock('job', ttl=3)
while not lock.acquire(timeout=0): time.sleep(0.2)
print('holds', flush=True)
while True:
    lock.refresh()
    time.sleep(0.5)`;
  const run = startChaos(['--minutes=0.001', '--fault=kill-holder', '--', '/usr/bin/python3', '-c', program]);
  const { code, faults, events, lostLocks } = await run.ended();
  expect(code, run.stdout).toBe(0);
  const holders = events.filter(({ text }) => text === 'holds').map(({ source }) => source);
  expect(holders).toHaveLength(2);
  expect(faults[0].text).toContain(`${holders[0]}, which holds the lock "/locks/job"`);
  expect(lostLocks).toMatchObject([{ copy: faults[0].copy, cause: 'its lease expired' }]);
});

/**
 * `leasehold-cluster --chaos` hits every kind of lock, or does not pass.
 * @module-tag slow
 * @module-tag linux
 */
import { expect, test, vi } from 'vitest';
import { createApp, prelude, startChaos } from './chaos-run.ts';

vi.setConfig({ testTimeout: 240_000 });

const helpers = `import fs from 'node:fs/promises';
  const ttl = '2s';
  const repeat = async (step) => { for (;;) await step().then(() => sleep(300), () => sleep(300)); };
  const untilLost = ({ signal }) => sleep(1e6, 0, { signal });
  const lead = () => repeat(() => client.election('boss', { ttl }).lead('me', {}, untilLost));`;

function startApp(program, ...flags) {
  const cwd = createApp({ 'app.mjs': `${prelude}\n${helpers}\n${program}` });
  return startChaos([...flags, '--', 'node', 'app.mjs'], { cwd });
}

test('each kind is paused, even a lock with an empty callback', async () => {
  const run = startApp(
    `lead();
    repeat(() => client.lock('customer/' + crypto.randomUUID(), { ttl }, () => {}));
    repeat(() => client.semaphore('pool', { limit: 2, ttl }, () => sleep(5)));
    repeat(() => client.once('report', { every: '1s', ttl }, () => sleep(1)));
    client.partitions('orders', { count: 6, ttl }, untilLost);`,
    '--instances=2',
    '--fault=pause-holder',
  );
  const ended = () => run.stdout.split('pause-holder has ended').length - 1;
  await expect.poll(ended, { timeout: 200_000 }).toBeGreaterThanOrEqual(6);
  run.child.kill('SIGINT');
  const { code, kinds, events } = await run.ended();
  expect(code, run.stdout).toBe(0);
  const hit = kinds.filter(({ hits }) => hits['pause-holder'] > 0).map(({ type, pattern }) => `${type} ${pattern}`);
  expect(hit.sort()).toEqual(['election boss', 'job report', 'lock customer/*', 'partitions orders', 'semaphore pool']);
  expect(events.map(({ text }) => text)).toContainEqual(expect.stringMatching(/partitions:orders.* and \d like it/));
});

test('an unfenced update of a millisecond fails beside an election', async () => {
  const run = startApp(
    `lead();
    const [counter, log] = ['counter', 'log'].map((name) => process.env.LEASEHOLD_CHAOS_DIR + '/' + name);
    repeat(() => client.lock('counter', { ttl }, async () => {
      const count = Number(await fs.readFile(counter, 'utf8').catch(() => 0));
      await sleep(1);
      await fs.writeFile(counter, String(count + 1));
      await fs.appendFile(log, count + '\\n');
    }));`,
    '--instances=2',
    '--fault=pause-holder',
    '--minutes=3',
    '--check=test -z "$(sort $LEASEHOLD_CHAOS_DIR/log | uniq -d)"',
  );
  const { code, failure } = await run.ended();
  expect({ code, type: failure?.type }, run.stdout).toEqual({ code: 1, type: 'check' });
  expect(failure.afterFault).toContain('the lock "counter"');
});

test('a lock that is taken only at the start, and a job that never runs, keep the run from passing', async () => {
  const run = startApp(
    `await client.lock('migrate', { ttl }, () => {});
    await client.lock('seed', { ttl }, () => {});
    client.schedule('yearly', { cron: '0 0 29 2 *', ttl }, () => {});`,
    '--instances=1',
    '--minutes=0.01',
    '--skip-lock=seed',
  );
  expect(await run.ended(), run.stdout).toMatchObject({ code: 1, passed: false, failure: { type: 'notHit' } });
  expect(run.stdout).toContain('no pause-holder hit the lock "migrate" (held once), the job "yearly" (never held)');
  expect(run.stdout).toContain('--skip-lock=migrate,yearly');
});

test('a leadership that is lost with the quorum is reported', async () => {
  const run = startApp('lead();', '--instances=1', '--fault=lose-quorum', '--minutes=0.001');
  const { code, lostLocks, faults } = await run.ended();
  expect(code, run.stdout).toBe(0);
  expect(lostLocks).toContainEqual(expect.objectContaining({ type: 'election', copy: 1, fault: faults[0].text }));
  expect(run.stdout).toContain('copy 1 lost the leadership of "boss"');
});

test('a lock that expires after the copies were stopped is no loss', async () => {
  const run = startApp(
    "repeat(() => client.lock('a', { ttl }, untilLost));",
    '--instances=1',
    '--fault=pause-holder',
    '--minutes=0.001',
    '--check=sleep 3',
  );
  const { code, lostLocks, faults } = await run.ended();
  expect(code, run.stdout).toBe(0);
  expect(lostLocks.filter(({ atMs }) => atMs > faults[0].toMs)).toEqual([]);
});

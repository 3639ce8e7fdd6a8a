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

const sourceOf = (program) => `${prelude}\n${helpers}\n${program}`;

function startApp(program, ...flags) {
  const cwd = createApp({ 'app.mjs': sourceOf(program) });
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

/** The lock "counter" is held for 250 ms, of which less than one is between the read and the write. */
const briefUpdate = (write) => `lead();
  repeat(() => client.semaphore('pool', { limit: 2, ttl }, () => sleep(5)));
  let isFirst = true;
  repeat(() => client.lock('counter', { ttl }, async (held) => {
    if (isFirst) await sleep(1);
    isFirst = false;
    await sleep(250);
    const count = Number((await client.get('counter'))?.text ?? 0);
    if (!held.held()) return;
    const { succeeded } = await ${write}.then((t) => t.put('counter', String(count + 1))).commit(); // the write
    if (succeeded) await fs.appendFile(process.env.LEASEHOLD_CHAOS_DIR + '/log', count + '\\n');
  }));`;
const noCountTwice = '--check=test -z "$(sort $LEASEHOLD_CHAOS_DIR/log | uniq -d)"';

test('an unfenced write fails however brief its window and the run are, and its line is named', async () => {
  const program = briefUpdate('client.txn()');
  const run = startApp(program, '--instances=2', '--minutes=0.001', noCountTwice);
  const { code, failure } = await run.ended();
  expect({ code, type: failure?.type }, run.stdout).toEqual({ code: 1, type: 'check' });
  const line =
    sourceOf(program)
      .split('\n')
      .findIndex((text) => text.endsWith('// the write')) + 1;
  expect(failure.afterFault).toMatch(new RegExp(`the lock "counter" .* at app.mjs:${line},`));
});

test('its fenced twin passes after --minutes, although one branch is never taken again', async () => {
  const run = startApp(briefUpdate('client.txn().if(held.guard)'), '--instances=2', '--minutes=0.001', noCountTwice);
  const { code, kinds } = await run.ended();
  expect(code, run.stdout).toBe(0);
  const { points } = kinds.find(({ pattern }) => pattern === 'counter');
  expect(points.map(({ isHit }) => isHit).sort()).toEqual([false, true, true, true, true]);
  expect(run.stdout).toMatch(/--minutes has passed, but the verdict needs \d+ more hits of pause-holder/);
});

test('a fence that is raised only with the write fails', async () => {
  const run = startApp(
    `const log = process.env.LEASEHOLD_CHAOS_DIR + '/log';
    const commit = (count, fence) => client.txn()
      .if((c) => c.key('fence').value.lt(fence))
      .then((t) => [t.put('fence', fence), t.put('counter', String(count + 1))]).commit();
    await client.txn().if((c) => c.key('fence').version.eq(0n)).then((t) => t.put('fence', '0')).commit();
    repeat(() => client.lock('counter', { ttl }, async ({ token }) => {
      const count = Number((await client.get('counter'))?.text ?? 0);
      if ((await commit(count, String(token).padStart(20, '0'))).succeeded) await fs.appendFile(log, count + '\\n');
    }));`,
    '--instances=2',
    '--minutes=0.001',
    noCountTwice,
  );
  expect(await run.ended(), run.stdout).toMatchObject({ code: 1, failure: { type: 'check' } });
  expect(run.stdout).toMatch(/copy \d resumes while copy \d is paused at that point/);
});

test('an unfenced job fails although its next run comes long after its TTL', async () => {
  const run = startApp(
    `const [counter, log] = ['counter', 'log'].map((name) => process.env.LEASEHOLD_CHAOS_DIR + '/' + name);
    await client.schedule('count', { cron: '*/12 * * * * *', ttl }, async () => {
      const count = Number(await fs.readFile(counter, 'utf8').catch(() => 0));
      await Promise.all([fs.writeFile(counter, String(count + 1)), fs.appendFile(log, count + '\\n')]);
    });`,
    '--instances=2',
    '--minutes=0.001',
    noCountTwice,
  );
  expect(await run.ended(), run.stdout).toMatchObject({ code: 1, failure: { type: 'check' } });
});

test('an unfenced leader fails although the next one writes long after its election', async () => {
  const run = startApp(
    `const update = async () => {
      const count = Number((await client.get('counter'))?.text ?? 0);
      await client.put('counter', String(count + 1));
      await fs.appendFile(process.env.LEASEHOLD_CHAOS_DIR + '/log', count + '\\n');
    };
    for await (const term of client.election('boss', { ttl }).campaign('me')) {
      await sleep(9_000);
      while (!term.signal.aborted) {
        await update();
        await sleep(300);
      }
    }`,
    '--instances=2',
    '--fault=pause-holder',
    '--minutes=1',
    noCountTwice,
  );
  expect(await run.ended(), run.stdout).toMatchObject({ code: 1, failure: { type: 'check' } });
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

/** Which instance of a schedule makes a run, and what that costs. */
import { expect, test, vi } from 'vitest';
import { RecentTime } from '../../src/client/once/cluster-time.ts';
import { onHost } from './on-host.ts';
import { fail, scheduled } from './scheduled.ts';

const onError = () => {};

test.each([false, true])('24 jobs that are due together spread evenly over three instances (etcd: %s)', (etcd) =>
  scheduled(
    async ({ start, wait }) => {
      const counts = [0, 0, 0];
      for (const index of [0, 1, 2]) {
        const { client } = await start({ cron: '@yearly' });
        const job = () => wait(10_000 + counts[index]++);
        for (let n = 0; n < 24; n++) await client.schedule(`job-${n}`, { cron: '1 0 * * *' }, job);
      }
      await wait(90_000);
      expect([counts[0] + counts[1] + counts[2], Math.max(...counts) <= 9]).toEqual([24, true]);
    },
    { etcd },
  ),
);

test('an instance that is alone starts 200 long jobs within two seconds', () =>
  scheduled(async ({ clock, start, wait }) => {
    const { client } = await start({ cron: '@yearly' });
    const lateMs = [];
    const job = ({ occurrence }) => wait(10_000 + lateMs.push(clock.wallMs() - Date.parse(occurrence)));
    await Promise.all(Array.from({ length: 200 }, (_, n) => client.schedule(`job-${n}`, { cron: '1 0 * * *' }, job)));
    await wait(90_000);
    expect([lateMs.length, Math.min(...lateMs) < 50, Math.max(...lateMs) < 2_200]).toEqual([200, true, true]);
  }));

test('a further attempt goes to another host, then to another process, and last to the same one', () =>
  scheduled(async ({ newHost, wait }) => {
    const attempts = [];
    const open = (host, name) =>
      onHost(host, () => newHost().client()).schedule('a', { cron: '*/2 * * * *', attempts: 4, onError }, () =>
        fail(attempts.push(name)),
      );
    await open('broken', 'first');
    await Promise.all([open('broken', 'neighbour'), open('other', 'remote')]);
    await wait(150_000);
    expect(attempts).toEqual(['first', 'remote', 'neighbour', expect.any(String)]);
  }));

test('the host of a crashed run goes after the others, although its process is new', () =>
  scheduled(async ({ newHost, wait }) => {
    const attempts = [];
    const open = (name, host = newHost()) =>
      onHost(name, () => host.client()).schedule('a', { cron: '1 0 * * *', attempts: 2, ttl: '5s' }, () => {
        attempts.push(name);
        return name === 'crashing' ? new Promise(() => host.kill()) : undefined;
      });
    await open('crashing');
    await wait(62_000);
    await Promise.all(['crashing', 'crashing', 'crashing', 'crashing', 'healthy'].map((name) => open(name)));
    await wait(8_000);
    expect(attempts).toEqual(['crashing', 'healthy']);
  }));

test('V21: an instance that has missed the end of a crashed run keeps its turn', () =>
  scheduled(async ({ clock, start, newHost, wait }) => {
    const [host, lateMs] = [newHost(), []];
    const options = { cron: '* * * * *', ttl: '5s' };
    await start(options, () => new Promise(() => host.kill()), host);
    await start(options, ({ occurrence }) => lateMs.push(clock.wallMs() - Date.parse(occurrence)));
    await wait(130_000);
    expect(lateMs).toEqual([expect.toSatisfy((ms) => ms < 500)]);
  }));

test('an instance that always fails loses a job with one attempt to a healthy one', () =>
  scheduled(async ({ start, wait, errors }) => {
    await start({ cron: '* * * * *' }, fail);
    await start({ cron: '* * * * *' });
    await wait(20 * 60_000);
    expect(errors.length).toBeLessThan(6);
  }));

test.each([
  ['a short run', 1, 10],
  ['a long run with further attempts', 3, 30_000],
])('%s among 100 instances costs a few calls, also without the instance that ran last', (_, attempts, runMs) =>
  scheduled(async ({ start, wait, runs }) => {
    const open = () => start({ cron: '* * * * *', attempts }, () => wait(runMs));
    const first = await open();
    const instances = await Promise.all(Array.from({ length: 100 }, open));
    await first.schedule.close();
    const spies = instances.map(({ client }) => vi.spyOn(client.clientContext.calls, 'call'));
    await wait(170_000);
    expect(runs).toEqual(['01 00:01', '01 00:02']);
    expect(spies.flatMap((spy) => spy.mock.calls).length).toBeLessThan(2 * 25);
  }),
);

/** Opens six jobs on each of three hosts, and returns the runs as `host job`. They are due every 15 s. */
async function shareSixJobs({ newHost, wait }, fails) {
  const runs = [];
  for (const host of ['bad', 'b', 'c']) {
    const client = onHost(host, () => newHost().client());
    for (let n = 0; n < 6; n++) {
      await client.schedule(`job-${n}`, { cron: '*/15 * * * * *', onError }, () => {
        runs.push(`${host} ${n}`);
        return host === 'bad' && fails(n) ? fail() : wait(3_000);
      });
    }
  }
  return runs;
}

test('V21: an instance that fails every job at once does not count as idle, and gets its share once it works', () =>
  scheduled(async (setup) => {
    let isBroken = true;
    const runs = await shareSixJobs(setup, () => isBroken);
    const countBad = (some) => some.filter((run) => run.startsWith('bad')).length;
    await setup.wait(155_000);
    expect(runs).toHaveLength(60);
    expect(countBad(runs)).toBeLessThanOrEqual(4);
    isBroken = false;
    await setup.wait(300_000);
    expect(countBad(runs.slice(-6))).toBe(2);
  }));

test('V21: an instance that fails one job goes last for it, although its other jobs succeed', () =>
  scheduled(async (setup) => {
    const runs = await shareSixJobs(setup, (n) => n < 5);
    await setup.wait(80_000);
    const failed = runs.filter((run) => /^bad [0-4]/.test(run));
    expect([runs.length, failed]).toEqual([30, [...new Set(failed)]]);
  }));

/** Opens `count` jobs on each instance, which are all due at 00:01, and returns the clients and their calls. */
async function openBurst({ newHost }, instances, count, job) {
  const clients = Array.from({ length: instances }, (_, index) => onHost(`host-${index}`, () => newHost().client()));
  for (const [index, client] of clients.entries()) {
    const options = { cron: '1 0 * * *', onError };
    await Promise.all(Array.from({ length: count }, (_, n) => client.schedule(`job-${n}`, options, () => job(index))));
  }
  const spies = clients.map((client) => vi.spyOn(client.clientContext.calls, 'call'));
  return { clients, countCalls: () => spies.flatMap((spy) => spy.mock.calls).length };
}

test.each([1, 3, 12])(
  'a burst of 200 short runs on %i instances starts at once, with four calls for each',
  (instances) =>
    scheduled(async (setup) => {
      const lateMs = [];
      const { countCalls } = await openBurst(setup, instances, 200, () => lateMs.push(setup.clock.wallMs() % 60_000));
      await setup.wait(70_000);
      expect(lateMs).toHaveLength(200);
      expect(Math.max(...lateMs)).toBeLessThan(500);
      expect(countCalls()).toBeLessThanOrEqual(4 * 200);
    }),
);

test('V21: a burst of long runs spreads, although one instance has stored all schedules', () =>
  scheduled(async (setup) => {
    const counts = [0, 0, 0];
    await openBurst(setup, 3, 210, (index) => setup.wait(10_000 + counts[index]++));
    await setup.wait(80_000);
    expect(counts[0] + counts[1] + counts[2]).toBe(210);
    expect(Math.max(...counts)).toBeLessThan(80);
  }));

test('V21: an instance that fails at once gets little of a burst, although it has stored all schedules', () =>
  scheduled(async (setup) => {
    const counts = [0, 0, 0];
    await openBurst(setup, 3, 210, (index) => ++counts[index] && index === 0 && fail());
    await setup.wait(70_000);
    expect(counts[0] + counts[1] + counts[2]).toBe(210);
    expect(counts[0]).toBeLessThan(50);
  }));

test('F14: a start shares a read only if that is recent, and agrees with its copy on the time', () => {
  const now = { monotonic: 0, wall: 0 };
  const recent = new RecentTime({ monotonicMs: () => now.monotonic, wallMs: () => now.wall });
  const at = (nowMs) => ({ state: { recoveryRevision: 0n }, nowMs });
  expect(recent.confirms(at(5_000))).toBe(false);
  recent.record(at(5_000));
  Object.assign(now, { monotonic: 100, wall: 100 });
  expect([5_100, 5_900, 3_600_000].map((ms) => recent.confirms(at(ms)))).toEqual([true, false, false]);
  // Only one start reads again before the read is too old.
  Object.assign(now, { monotonic: 1_500, wall: 1_500 });
  expect([1, 2, 3].map(() => recent.confirms(at(6_500)))).toEqual([false, true, true]);
  // The machine was suspended.
  now.wall += 60_000;
  expect(recent.confirms(at(6_500))).toBe(false);
});

test("an operator reaches each of a client's many schedules, and closing them leaves no timer", () =>
  scheduled(async ({ newHost, wait, other }) => {
    const [host, runs] = [newHost(), []];
    const client = host.client();
    const open = (_, n) => client.schedule(`job-${n}`, { cron: '@yearly' }, () => runs.push(n));
    const schedules = await Promise.all(Array.from({ length: 40 }, open));
    await wait(1_000);
    for (const n of [0, 39]) await other.job(`job-${n}`).run({ force: true });
    await other.job('job-38').unschedule();
    await wait(1_000);
    expect([runs, (await other.listJobs()).length]).toEqual([[0, 39], 40]);
    await Promise.all(schedules.map((each) => each.close()));
    await client.close();
    expect(host.pending).toBe(0);
  }));

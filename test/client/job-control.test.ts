/** `client.job`, and how a time keeps its identity under schedules, `once` and an operator's runs. */
import { describe, expect, test } from 'vitest';
import { unlessAborted } from '../../src/client/abort.ts';
import { fail, nightly, scheduled } from './scheduled.ts';

const hourly = { cron: '0 * * * *', catchUp: '3d' };
const byCron = { ...nightly, timeZone: 'UTC' };
const at = (time) => `2026-01-${time.replace(' ', 'T')}:00.000Z`;
const call = async (client, options) => {
  const result = await client.once('a', options, (job) => job.attempt);
  return result.ran ? result.value : result.reason;
};

describe.each([false, true])('on etcd: %s', (etcd) => {
  const run = (body) => () => scheduled(body, { etcd });

  test(
    'a pause survives a deploy, raises no alert, and is not made up',
    run(async ({ start, skipTo, runs, errors, other }) => {
      const job = other.job('a');
      const old = await start(hourly);
      await skipTo('01 01:00');
      await job.pause({ why: 'migration' });
      await skipTo('01 02:00');
      await old.schedule.close();
      await skipTo('01 03:10');
      await start({ ...hourly, cron: '30 * * * *' });
      await skipTo('01 04:40');
      const pause = { why: 'migration', until: undefined };
      expect(await job.show()).toMatchObject({ status: 'paused', cron: '30 * * * *', next: undefined, pause });
      expect([await job.resume(), await job.resume()]).toEqual([true, false]);
      expect(await job.show()).toMatchObject({ status: 'ok', next: at('01 05:30'), pause: undefined });
      await skipTo('01 04:50', '01 05:30');
      expect([runs, errors]).toEqual([['01 01:00', '01 05:30'], []]);
    }),
  );

  test(
    'a pause with a length ends by itself, and the job is overdue only for a time after it',
    run(async ({ start, skipTo, runs, errors, other }) => {
      const job = other.job('a');
      await (await start(hourly)).schedule.close();
      await job.pause({ for: '150m' });
      await skipTo('01 02:45');
      expect(await job.show()).toMatchObject({ status: 'ok', next: at('01 03:00') });
      await skipTo('01 03:05');
      expect((await job.show()).status).toBe('overdue');
      await start(hourly);
      await skipTo('01 03:10');
      expect([runs, errors]).toEqual([['01 03:00'], []]);
    }),
  );

  test(
    'the times before and between pauses are still made up, and those within them are not',
    run(async ({ start, skipTo, runs, errors, other }) => {
      await (await start(hourly)).schedule.close();
      for (const time of ['01 01:30', '01 03:30']) {
        await skipTo(time);
        await other.job('a').pause({ for: '1h' });
      }
      await skipTo('01 05:30');
      await start(hourly);
      await skipTo('01 05:35');
      expect([runs, errors]).toEqual([['01 01:00', '01 03:00', '01 05:00'], []]);
    }),
  );

  test(
    'unscheduling a paused job reaches its instances at once, which make up nothing of the pause',
    run(async ({ start, wait, runs, errors, other }) => {
      const job = other.job('a');
      await Promise.all([1, 2].map(() => start({ cron: '* * * * *', catchUp: '1h' })));
      await wait(70_000);
      await job.pause();
      await wait(200_000);
      await job.unschedule();
      await wait(1_000);
      expect(await job.show()).toMatchObject({ status: 'ok', next: at('01 00:05') });
      await wait(40_000);
      expect([runs, errors]).toEqual([['01 00:01', '01 00:05'], []]);
    }),
  );

  test(
    'show lists the failed times until each is repeated, whatever has succeeded since',
    run(async ({ start, skipTo, other }) => {
      const job = other.job('a');
      let isBroken = false;
      await start(hourly, () => isBroken && fail());
      await skipTo('01 01:10');
      isBroken = true;
      await skipTo('01 04:10');
      await job.run({ at: '2025-12-31 23:00:00+00' }).catch(() => {});
      isBroken = false;
      await skipTo('01 12:10');
      const backfill = '2025-12-31T23:00:00.000Z';
      const failures = [...['01 04:00', '01 03:00', '01 02:00'].map(at), backfill];
      expect(await job.show()).toMatchObject({ status: 'ok', failures });
      await job.run({ at: 'Thu Jan 1 04:00:00 2026 +0100' });
      isBroken = true;
      await job.run({ at: at('01 01:00'), force: true }).catch(() => {});
      expect((await job.show()).failures).toEqual([at('01 04:00'), at('01 02:00'), backfill]);
    }),
  );

  test(
    'a pause lets a run end, and holds back its further attempts',
    run(async ({ start, wait, runs, other }) => {
      await start({ cron: '1 0 * * *', attempts: 2 }, () => wait(10_000).then(fail));
      await wait(65_000);
      await other.job('a').pause();
      await wait(60_000);
      expect((await other.job('a').show()).runs).toMatchObject([{ result: 'failed', error: 'disk full' }]);
      await other.job('a').resume();
      await wait(6_000);
      expect(runs).toEqual(['01 00:01', '01 00:01 #2']);
    }),
  );

  test.each([
    [byCron, 'paused'],
    [{ every: '1h' }, 1],
    [{ occurrence: 'release' }, 1],
  ])('a pause holds for once with %j', (options, afterResume) =>
    run(async ({ skipTo, other }) => {
      await skipTo('01 02:30');
      await call(other, 'occurrence' in options ? { occurrence: 'first' } : options);
      await other.job('a').pause();
      await skipTo('02 02:30');
      expect(await call(other, { ...options, retry: true })).toBe('paused');
      await other.job('a').resume();
      expect(await call(other, options)).toBe(afterResume);
      await skipTo('03 02:30');
      await call(other, options);
      expect(await other.job('a').show()).toMatchObject({ status: 'ok', missed: undefined });
      expect(await other.count('once:a%schedule')).toBe(Number('cron' in options));
    })(),
  );

  test(
    'run repeats a failed time on one instance, refuses it after its success, and runs it if forced',
    run(async ({ start, skipTo, runs, other }) => {
      let isBroken = true;
      const work = () => (isBroken ? fail() : undefined);
      await Promise.all([1, 2].map(() => start(nightly, work)));
      await skipTo('01 02:30');
      const job = other.job('a');
      const cause = { attempt: 2, error: 'disk full' };
      await expect(job.run()).rejects.toMatchObject({ code: 'job_failed', cause });
      isBroken = false;
      const both = await Promise.all([job.run(), job.run()]);
      expect(both).toMatchObject(Array(2).fill({ occurrence: at('01 02:30'), attempt: 3, result: 'succeeded' }));
      expect((await job.show()).status).toBe('ok');
      await expect(job.run()).rejects.toThrow('has already succeeded');
      isBroken = true;
      await expect(job.run({ force: true })).rejects.toMatchObject({ code: 'job_failed' });
      expect(await call(other, { ...byCron, retry: true })).toBe('succeeded');
      expect(runs).toEqual(['01 02:30', '01 02:30 #2', '01 02:30 #3', '01 02:30 #4']);
    }),
  );

  test(
    'run makes up a paused time, also during the pause, and knows the times before the last five runs',
    run(async ({ start, skipTo, runs, other }) => {
      const job = other.job('a');
      await start(hourly, ({ occurrence, attempt }) => occurrence === at('01 04:00') && attempt === 1 && fail());
      await skipTo('01 12:10');
      await job.pause();
      await skipTo('01 14:10');
      runs.length = 0;
      for (const time of ['01 01:00', '01 02:00', '01 06:00']) {
        await expect(job.run({ at: at(time) })).rejects.toThrow('has already succeeded');
      }
      for (const time of ['2026-01-01T14:00+01:00', new Date(at('01 04:00'))]) await job.run({ at: time });
      await expect(job.run({ at: at('01 13:00') })).rejects.toThrow('has already succeeded');
      await job.resume();
      await skipTo('01 15:00');
      expect(runs).toEqual(['01 13:00', '01 04:00 #2', '01 15:00']);
    }),
  );

  test(
    'run waits for a long run, and fails without an instance, which then does not run it later',
    run(async ({ start, wait, runs, other }) => {
      const job = other.job('a');
      const { schedule } = await start({ cron: '1 0 * * *' }, () => wait(runs.length === 1 ? 200_000 : 1));
      await wait(65_000);
      expect(await job.run({ at: '2025-12-31T00:01:00Z' })).toMatchObject({ result: 'succeeded' });
      await schedule.close();
      await expect(job.run({ force: true })).rejects.toThrow('no instance has taken job "a" within 15 s');
      const cancel = new AbortController();
      const cancelled = job.run({ force: true, signal: cancel.signal });
      await wait(1_000);
      cancel.abort();
      await expect(cancelled).rejects.toMatchObject({ code: 'cancelled' });
      await start({ cron: '1 0 * * *' });
      await wait(10_000);
      expect(runs).toEqual(['01 00:01', '31 00:01']);
    }),
  );
});

test('run fails if its instance crashes', () =>
  scheduled(async ({ start, newHost, other }) => {
    const host = newHost();
    await start(nightly, () => new Promise(() => host.kill()), host);
    await expect(other.job('a').run()).rejects.toMatchObject({ code: 'job_failed', cause: { result: 'lost' } });
  }));

test('the request of an operator who has died starts no run later', () =>
  scheduled(async ({ start, newHost, wait, runs }) => {
    await (await start(nightly)).schedule.close();
    const host = newHost();
    void host.client().job('a').run();
    await wait(1_000);
    host.kill();
    await wait(60_000);
    await start(nightly);
    await wait(10_000);
    expect(runs).toEqual([]);
  }));

test.each([
  ['run', { at: '2025-12-31' }, 'is not a time with an offset, such as 2025-12-31T02:30:00.000Z'],
  ['run', { at: '2025-02-30T02:30:00Z' }, 'February 2025 has the days 1 to 28'],
  ['run', { at: '2025-12-30T02:30:00+01:00' }, 'the nearest are 2025-12-29T02:30:00.000Z and 2025-12-30T02:30:00.000Z'],
  ['run', { at: at('01 02:30'), force: true }, 'lies in the future'],
  ['run', { at: 5 }, 'the option at must be a Date'],
  ['pause', { for: 0 }, 'omit it for a pause without an end'],
  ['pause', { for: '2 months' }, 'is not a duration'],
  ['pause', { until: 'noon' }, 'there is no option until'],
])('%s refuses %j', (method, options, text) =>
  scheduled(async ({ start, other }) => {
    await start(nightly);
    const expected = { code: 'invalid_argument', message: expect.stringContaining(text) };
    await expect(other.job('a')[method](options)).rejects.toMatchObject(expected);
  }),
);

test('a misspelled name is not paused, and a job of once has no instance to run it', () =>
  scheduled(async ({ other }) => {
    await call(other, { every: '1h' });
    await expect(other.job('b').pause()).rejects.toMatchObject({ code: 'key_not_found' });
    expect([await other.job('b').show(), await other.job('b').unschedule()]).toEqual([undefined, false]);
    await expect(other.job('a').run()).rejects.toThrow('with the time as its occurrence');
  }));

test('run refuses a job of once with cron at once, until an instance has its schedule', () =>
  scheduled(async ({ start, skipTo, other }) => {
    const job = other.job('a');
    await skipTo('01 02:30');
    await call(other, byCron);
    const refusal = { code: 'invalid_argument', message: expect.stringContaining('with the time as its occurrence') };
    await expect(job.run({ force: true })).rejects.toMatchObject(refusal);
    const { schedule } = await start(nightly);
    expect(await job.run({ force: true })).toMatchObject({ attempt: 2 });
    // The instance stores its schedule again, with all that a request needs.
    await job.unschedule();
    await skipTo('01 03:00');
    expect(await job.run({ force: true })).toMatchObject({ attempt: 3 });
    await schedule.close();
    await job.unschedule();
    await expect(job.run()).rejects.toThrow(/it was unscheduled; start an instance with its schedule$/);
  }));

test('a backfill that succeeds does not hide a failed night, and one that fails is named', () =>
  scheduled(async ({ start, skipTo, other }) => {
    const job = other.job('a');
    let isBroken = true;
    await start(nightly, () => isBroken && fail());
    await skipTo('01 02:30');
    isBroken = false;
    for (let day = 20; day < 26; day++) await job.run({ at: `2025-12-${day}T02:30:00Z` });
    expect(await job.show()).toMatchObject({ status: 'failed', failed: at('01 02:30') });
    await job.run();
    expect(await job.show()).toMatchObject({ status: 'ok', failed: undefined });
    isBroken = true;
    const old = '2025-12-26T02:30:00.000Z';
    await expect(job.run({ at: old })).rejects.toMatchObject({ code: 'job_failed' });
    expect(await job.show()).toMatchObject({ status: 'failed', failed: old });
    await expect(job.run()).rejects.toThrow(`the time that has failed is ${old}`);
  }));

test('of many failed times, show lists the latest, and no repeated one returns when its name is archived', () =>
  scheduled(async ({ start, wait, other }) => {
    const job = other.job('a');
    const time = (second) => new Date(Date.UTC(2026, 0, 1, 0, 0, second)).toISOString();
    const failsOnce = ({ occurrence, attempt }) => occurrence <= time(110) && attempt === 1 && fail();
    await start({ cron: '* * 0 * * *', catchUp: '1h' }, failsOnce);
    await wait(115_000);
    await job.pause();
    const { failures } = await job.show();
    expect([failures.length, failures[0], failures[99]]).toEqual([100, time(110), time(11)]);
    const since = await job.failuresSince({ kind: 'time', timeMs: Date.parse(time(8)) }, {});
    expect([since.failures.length, since.forgotten]).toEqual([103, undefined]);
    for (const each of since.failures.slice(1)) await job.run({ at: each });
    expect(await other.count({ prefix: 'once:a%ran/' })).toBe(2);
    expect((await job.show()).failures.slice(0, 2)).toEqual([time(110), time(7)]);
  }));

test('listJobs has the jobs with a prefix, except those that were unscheduled, until they return', () =>
  scheduled(async ({ skipTo, other }) => {
    const names = async (prefix) => (await other.listJobs({ prefix })).map(({ name }) => name);
    const open = (name) => other.schedule(name, { ...nightly, onError() {} }, () => name === 't/1' && fail());
    const schedules = await Promise.all(['t/1', 't/2', 'u'].map(open));
    await other.once('t/every', { every: '1h' }, () => {});
    await skipTo('01 02:30');
    await other.job('t/2').run({ at: '2025-12-30T02:30:00Z' });
    expect(await other.listJobs({ prefix: 't/' })).toMatchObject([
      { name: 't/1', status: 'failed', cron: nightly.cron, next: at('02 02:30'), runs: [{ error: 'disk full' }] },
      { name: 't/2', status: 'ok' },
      { name: 't/every', cron: undefined },
    ]);
    await Promise.all(schedules.map((each) => each.close()));
    for (const name of await names('t/')) {
      expect([await other.job(name).unschedule(), await other.job(name).unschedule()]).toEqual([true, false]);
    }
    expect(await names()).toEqual(['u']);
    await open('t/2');
    await expect(other.job('t/2').run()).rejects.toThrow('has already succeeded');
    await other.once('t/every', { every: '1h' }, () => {});
    expect(await names()).toEqual(['t/2', 't/every', 'u']);
  }));

test('a job stays removed if an instance closes and unschedules it while it is storing the schedule again', () =>
  scheduled(async ({ start, wait, other }) => {
    const { schedule, client } = await start(nightly);
    const { calls } = client.clientContext;
    const send = calls.call.bind(calls);
    // A write is slow to be applied, and cancelling its call does not stop that.
    calls.call = (name, request, plan, { signal = new AbortController().signal }) => {
      const response = wait(plan.kind === 'read' ? 0 : 1_000).then(() => send(name, request, plan));
      return unlessAborted(response, signal);
    };
    await other.job('a').unschedule();
    await wait(500);
    await schedule.close();
    await other.job('a').unschedule();
    await wait(2_000);
    expect(await other.listJobs()).toEqual([]);
  }));

test('a job that is unscheduled during its last run records the result, and leaves the list', () =>
  scheduled(async ({ start, wait, other }) => {
    const { schedule } = await start({ cron: '1 0 * * *' }, () => wait(20_000));
    await wait(65_000);
    const closed = schedule.close();
    await other.job('a').unschedule();
    await closed;
    expect([(await other.job('a').show()).runs[0].result, await other.listJobs()]).toEqual(['succeeded', []]);
  }));

test('a backfill does not hide a missed night', () =>
  scheduled(async ({ start, skipTo, other }) => {
    const job = other.job('a');
    await (await start(nightly)).schedule.close();
    await skipTo('01 12:00');
    await start({ ...nightly, catchUp: 0 });
    await skipTo('01 12:05');
    await job.run({ at: '2025-12-20T02:30:00Z' });
    expect((await job.show()).status).toBe('missed');
    await job.run();
    expect((await job.show()).status).toBe('ok');
  }));

test.each([byCron, { every: '30m' }])('a job with %j refuses a future time, and is backfilled in a pause', (options) =>
  scheduled(async ({ skipTo, other }) => {
    await skipTo('01 02:30');
    await call(other, options);
    await expect(call(other, { occurrence: at('02 02:30') })).rejects.toThrow('lies in the future');
    await other.job('a').pause();
    await skipTo('04 02:30');
    expect(await call(other, { ...options, retry: true })).toBe('paused');
    expect(await call(other, { occurrence: '2026-01-04', retry: true })).toBe('paused');
    expect(await call(other, { occurrence: at('02 02:30'), retry: true })).toBe(1);
  }),
);

test('a job that only has names accepts a future time, and its pause holds for times', () =>
  scheduled(async ({ other }) => {
    expect(await call(other, { occurrence: at('09 02:30') })).toBe(1);
    await other.job('a').pause();
    expect(await call(other, { occurrence: at('01 00:00'), retry: true })).toBe('paused');
  }));

test('after a change of the expression, run takes the times that the job had before', () =>
  scheduled(async ({ start, skipTo, runs, other }) => {
    const job = other.job('a');
    const old = await start(nightly, () => runs.length === 1 && fail());
    await skipTo('01 02:30', '02 02:30', '02 12:00');
    await old.schedule.close();
    await start({ cron: '0 3 * * *' });
    await expect(job.run()).rejects.toThrow(`has already succeeded for ${at('02 02:30')}`);
    await expect(job.run({ at: at('02 03:00') })).rejects.toThrow(/before the expression was changed.*use force$/);
    await job.run({ at: at('01 02:30') });
    await job.run({ at: '2025-12-31T02:30:00Z', force: true });
    await skipTo('03 03:00');
    await expect(job.run()).rejects.toThrow(`has already succeeded for ${at('03 03:00')}`);
    expect(runs).toEqual(['01 02:30', '02 02:30', '01 02:30 #2', '31 02:30', '03 03:00']);
  }));

test('a pause loses its end only on request', () =>
  scheduled(async ({ start, other }) => {
    const job = other.job('a');
    await start(nightly);
    await job.pause({ for: '2h' });
    await expect(job.pause()).rejects.toThrow('is already paused until 2026-01-01T02:00');
    await job.pause({ for: Infinity });
    await job.pause();
    expect(await job.show()).toMatchObject({ status: 'paused', pause: { until: undefined } });
  }));

test.each([
  [2, 'succeeded', ['30 02:30', '30 02:30 #2']],
  [1, 'job_failed', ['30 02:30']],
])('with %i attempts, a requested run that a shutdown stops ends as %s', (attempts, outcome, expected) =>
  scheduled(async ({ start, wait, runs, other }) => {
    const untilAborted = ({ signal }) => new Promise((_, reject) => signal.addEventListener('abort', reject));
    const { schedule } = await start({ ...nightly, attempts }, untilAborted);
    const requested = other.job('a').run({ at: '2025-12-30T02:30:00Z' });
    const ended = requested.then(({ result }) => result).catch(({ code }) => code);
    await wait(2_000);
    await start({ ...nightly, attempts });
    await schedule.close({ grace: '1s' });
    expect([await ended, runs]).toEqual([outcome, expected]);
  }),
);

test.each([byCron, { every: '30m' }])('F11: a time that has run by %j does not run again by its name', (options) =>
  scheduled(async ({ skipTo, other }) => {
    const stepMs = 'cron' in options ? 86_400_000 : 1_800_000;
    const time = (n) => new Date(Date.parse(at('01 02:30')) + n * stepMs).toISOString();
    for (let n = 0; n < 12; n++) {
      await skipTo(time(n).slice(8, 16).replace('T', ' '));
      if (n !== 4) await other.once('a', options, () => n === 5 && fail()).catch(() => {});
    }
    const results = [];
    for (const n of [0, 1, 4, 4, 5, 11]) results.push(await call(other, { occurrence: time(n).replace('.000', '') }));
    expect(results).toEqual(['succeeded', 'succeeded', 1, 'succeeded', 'failed', 'succeeded']);
    expect(await call(other, { occurrence: time(5), retry: true })).toBe(2);
    expect(await call(other, { occurrence: '2026-01-01T03:30:00+01:00' })).toBe('succeeded');
    // It lies between two times of the job.
    expect(await call(other, { occurrence: '2026-01-01T02:45:00Z' })).toBe(1);
  }),
);

test('F14: a time that has run by its name runs neither by once nor by a schedule, and is not overdue', () =>
  scheduled(async ({ start, skipTo, runs, errors, other }) => {
    await (await start(nightly)).schedule.close();
    await skipTo('01 02:28');
    await call(other, { occurrence: '2026-01-01T03:30+01:00' });
    await skipTo('01 02:35');
    expect([await call(other, byCron), (await other.job('a').show()).status]).toEqual(['succeeded', 'ok']);
    await start(nightly);
    await skipTo('02 02:28');
    await call(other, { occurrence: '2026-01-02T03:30+01:00' });
    await skipTo('02 02:35');
    expect([runs, errors, (await other.job('a').show()).status]).toEqual([[], [], 'ok']);
  }));

test('F11: a time keeps its identity after a hundred later names', () =>
  scheduled(async ({ other }) => {
    await call(other, { occurrence: '2025-06-01T12:00:00+02:00' });
    for (let n = 0; n < 101; n++) await call(other, { occurrence: `release ${n}` });
    expect(await call(other, { occurrence: '2025-06-01T10:00Z' })).toBe('succeeded');
  }));

test('the record has one entry for consecutive successes, and calls a time unknown once it has dropped it', () =>
  scheduled(async ({ start, wait, runs, other }) => {
    await start({ cron: '* * * * * *' }, () => runs.length > 20 && runs.length % 2 === 0 && fail());
    await wait(15_000);
    expect((await other.get('once:a:last')).json().past.spans).toHaveLength(1);
    await wait(65_000);
    expect((await other.get('once:a:last')).json().past.spans).toHaveLength(50);
    expect(await call(other, { occurrence: '2026-01-01T00:00:10Z' })).toBe('unknown');
    await expect(other.job('a').run({ at: '2026-01-01T00:00:10Z' })).rejects.toThrow('may have run');
  }));

describe('after a restore of the keys', () => {
  /** Returns a function that puts the job's present keys back, and makes the member report that as a recovery. */
  async function backUp({ other, clock }) {
    const { items } = await other.list({ prefix: 'once:a' }, { withLocks: true });
    return async (...clients) => {
      for (const { key, bytes } of items) await other.put(key, bytes);
      const recovery = {
        recoveryRevision: (await other.put('x', '')).revision,
        recoveryTimeMs: BigInt(Math.floor(clock.wallMs())),
      };
      for (const { clientContext } of clients) {
        const send = clientContext.calls.call.bind(clientContext.calls);
        clientContext.calls.call = async (...args) => ({ ...(await send(...args)), ...recovery });
      }
    };
  }

  test.each([
    [1, ['03 02:30'], [expect.stringMatching(/^unknown: .* may or may not have run for 2026-01-02T02:30:00Z:/)]],
    [2, ['02 02:30', '03 02:30'], []],
  ])('F14: a new instance with %i attempts runs %j', (attempts, expected, reported) =>
    scheduled(async (setup) => {
      const { start, newHost, skipTo, runs, errors } = setup;
      const { schedule } = await start(nightly);
      await skipTo('01 02:30');
      const restore = await backUp(setup);
      await skipTo('02 02:30');
      await schedule.close();
      const client = newHost().client();
      await restore(client);
      runs.length = 0;
      const onError = (error, { kind }) => errors.push(`${kind}: ${error.message}`);
      await client.schedule('a', { ...nightly, attempts, onError }, (job) =>
        runs.push(job.occurrence.slice(8, 16).replace('T', ' ')),
      );
      await skipTo('02 03:00', '03 02:30');
      expect([runs, errors]).toEqual([expected, reported]);
    }),
  );

  test("F14: a start that shares another job's read notices the recovery", () =>
    scheduled(async (setup) => {
      const { start, wait, runs, errors } = setup;
      const { client } = await start({ cron: '1 0 * * *' });
      await client.schedule('often', { cron: '* * * * * *', onError() {} }, () => {});
      await wait(50_000);
      // The restored keys are those that the instance knows, and the old cluster has run 00:01 on another instance.
      const { calls } = client.clientContext;
      const [send, { revision }] = [calls.call.bind(calls), await client.put('x', '')];
      const recovery = { recoveryRevision: revision, recoveryTimeMs: BigInt(Date.parse(at('01 00:01')) + 500) };
      calls.call = async (...args) => ({ ...(await send(...args)), ...recovery });
      await client.schedule('new', { cron: '* * * * * *' }, () => {});
      await wait(20_000);
      expect([runs, errors]).toEqual([[], [expect.stringMatching(/^unknown: /)]]);
    }));

  test('F14: an instance that has seen the run does not repeat it, even on etcd', () =>
    scheduled(
      async (setup) => {
        const { start, skipTo, runs, other } = setup;
        await start({ ...nightly, attempts: 3 });
        await skipTo('01 02:30');
        const restore = await backUp(setup);
        await skipTo('02 02:30');
        await restore();
        await skipTo('02 04:00');
        expect([runs, (await other.job('a').show()).status]).toEqual([['01 02:30', '02 02:30'], 'ok']);
      },
      { etcd: true },
    ));

  test.each([byCron, { every: '1h' }])('F11: once with %j repeats the time only with retry', (options) =>
    scheduled(async (setup) => {
      const { skipTo, other } = setup;
      await skipTo('01 02:30');
      await call(other, options);
      const restore = await backUp(setup);
      await skipTo('02 02:30');
      await call(other, options);
      await restore(other);
      expect(await call(other, options)).toBe('unknown');
      expect((await other.job('a').show()).status).toBe('cron' in options ? 'missed' : 'ok');
      expect(await call(other, { ...options, retry: true })).toBe(1);
      expect((await other.job('a').show()).status).toBe('ok');
      expect(await other.once('newer', options, () => {})).toMatchObject({ ran: true });
    }),
  );
});

/** `client.once` in scripted cases. Random faults are in test/sim/once. */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { sleep } from '../../src/client/clock.ts';
import { asOnEtcd } from './as-on-etcd.ts';
import { simulated } from './simulated.ts';

const every = '20s';
const everyMs = 20_000;
const hang = () => new Promise(() => {});
const fail = () => Promise.reject(new Error('disk full'));
const outcome = (result) => (result.ran ? 'ran' : result.reason);
const untilNextPeriod = ({ clock }, earlyMs = 0) =>
  sleep(clock, everyMs - ((clock.wallMs() + 3_000) % everyMs) + 3_000 - earlyMs);

const onEtcd = (run) =>
  simulated((simulation) =>
    run({ ...simulation, client: asOnEtcd(simulation.client), other: asOnEtcd(simulation.other) }),
  );

let warn: ReturnType<typeof vi.spyOn>;
beforeEach(() => {
  warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
});
afterEach(() => warn.mockRestore());

test('a timer that is early or late by turns runs each period once', () =>
  simulated(async ({ cluster, client, other }) => {
    const occurrences = [];
    for (const earlyMs of [0, 2_000, -2_000, 1, 0]) {
      await untilNextPeriod(cluster, earlyMs);
      for (const each of [client, other]) await each.once('a', { every }, (job) => occurrences.push(job.occurrence));
    }
    const minutes = ['00:20', '00:40', '01:00', '01:20', '01:40'];
    expect(occurrences).toEqual(minutes.map((time) => `2026-01-01T00:${time}.000Z`));
    expect(warn).not.toHaveBeenCalled();
  }));

test.each([365 * 86_400_000, -365 * 86_400_000, 7_000])('a clock that is wrong by %i ms changes nothing', (wrongMs) =>
  simulated(async ({ cluster, host, client, other }) => {
    host.jumpWall(wrongMs);
    const occurrences = [];
    for (const callers of [[client, other], [other, client], [client]]) {
      await untilNextPeriod(cluster);
      for (const each of callers) await each.once('a', { every }, (job) => occurrences.push(job.occurrence));
    }
    expect(occurrences).toEqual(['00:20', '00:40', '01:00'].map((time) => `2026-01-01T00:${time}.000Z`));
    await sleep(cluster.clock, 20_000);
    expect([await other.leases(), warn.mock.calls]).toEqual([[], []]);
  }),
);

test("a run's start time is the cluster's if the caller's clock is wrong", () =>
  simulated(async ({ cluster, host, client, other }) => {
    host.jumpWall(86_400_000);
    await untilNextPeriod(cluster);
    await client.once('a', { every }, () => {});
    const { lastRun } = await other.once('a', { every }, () => {});
    expect(Math.abs(lastRun.startedAt - cluster.clock.wallMs())).toBeLessThan(2_000);
  }));

test("a record in the cluster's future is an error that names its key", () =>
  simulated(async ({ host, client, other }) => {
    host.jumpWall(86_400_000);
    await asOnEtcd(client).once('a', { every }, () => {});
    await expect(other.once('a', { every }, hang)).rejects.toThrow(
      /last ran for 2026-01-02.*delete the key once:a:last/,
    );
  }));

test('a schedule at 23:59 runs once a day, although some calls are late', () =>
  simulated(async ({ cluster, client, other }) => {
    // Ten minutes stand for a day, in which a call may be as early.
    const [{ clock }, dayMs, days] = [cluster, 600_000, []];
    const originMs = Math.round(clock.wallMs() / dayMs) * dayMs;
    for (const [day, lateMs] of [
      [0, 0],
      [1, 0],
      [1, 35_000],
      [2, 35_000],
      [2, 40_000],
      [3, 0],
      [4, 65_000],
      [5, 0],
    ]) {
      await sleep(clock, originMs + (day + 1) * dayMs - 60_000 + lateMs - clock.wallMs());
      const record = ({ occurrence }) => days.push((Date.parse(occurrence) - originMs) / dayMs);
      await (lateMs > 0 ? other : client).once('a', { every: '10m' }, record);
    }
    expect(days).toEqual([0, 1, 2, 3, 4, 5]);
  }));

test.each([
  ['a second host is late at the first firing', '10m', [540, 585, 1_140, 1_185, 1_740], [0, 2, 4]],
  ['a second host is late after an outage', '10m', [545, 1_145, 2_945, 3_000, 3_545], [0, 1, 2, 4]],
  ['the first firing is late', '10m', [580, 1_140, 1_740, 2_340], [0, 1, 2, 3]],
  ['calls fall on either side of the start of a period', '1m', [52.7, 112.4, 172.7, 232.4], [0, 1, 2, 3]],
])('each firing runs once if %s', (_, every, seconds, expected) =>
  simulated(async ({ cluster: { clock }, client }) => {
    const [originMs, runs] = [Math.round(clock.wallMs() / 600_000) * 600_000, []];
    for (const [index, second] of seconds.entries()) {
      await sleep(clock, originMs + second * 1_000 - clock.wallMs());
      await client.once('a', { every }, () => runs.push(index));
    }
    expect(runs).toEqual(expected);
  }),
);

test("with every alone, a late host's first call is the same as the call after a run by hand; with cron it is not", () =>
  simulated(async ({ cluster: { clock }, client, other }) => {
    // Calls at 00:09:00 and 00:10:00. Either the schedule is at :09 and the second host is late, or it is at :10.
    const jobs = {
      every: { every: '10m' },
      late: { cron: '9-59/10 * * * *', timeZone: 'UTC' },
      byHand: { cron: '*/10 * * * *', timeZone: 'UTC' },
    };
    const runs = { every: 0, late: 0, byHand: 0 };
    for (const [caller, minute] of [
      [client, 9],
      [other, 10],
    ]) {
      await sleep(clock, Date.UTC(2026, 0, 1, 0, minute) - clock.wallMs());
      for (const [name, options] of Object.entries(jobs)) await caller.once(name, options, () => runs[name]++);
    }
    expect(runs).toEqual({ every: 2, late: 1, byHand: 2 });
  }));

test.each(['61m', '6h', '1d', '7d', '30d', '1M', 'month'])('every %s is refused, and the error names cron', (every) =>
  simulated(async ({ client }) => {
    await expect(client.once('a', { every }, hang)).rejects.toMatchObject({
      code: 'invalid_argument',
      message: expect.stringMatching(/^every .*cron.*Usage: .*\{ cron: '30 2 \* \* \*', timeZone: /),
    });
  }),
);

test('with cron, calls at midnight in London and on the first of each month each run once', () =>
  onEtcd(async ({ cluster: { clock }, host, client }) => {
    const runs = [];
    const callAt = async (time, errorMs, name, cron) => {
      host.jumpWall(Date.parse(time) + errorMs - host.clock.wallMs());
      const options = { cron, timeZone: 'Europe/London' };
      for (const _ of [1, 2]) await client.once(name, options, (job) => runs.push(job.occurrence.slice(0, 16)));
      await sleep(clock, 10);
    };
    const months = ['2027-01-01T03:00', '2027-02-01T03:00', '2027-03-01T03:00'];
    const days = ['2027-03-27T00:00', '2027-03-28T00:00', '2027-03-28T23:00', '2027-03-29T23:00'];
    for (const time of months) await callAt(`${time}Z`, 0, 'monthly', '0 3 1 * *');
    for (const [i, time] of days.entries()) await callAt(`${time}Z`, i % 2 ? -5_000 : 90_000, 'daily', '0 0 * * *');
    expect(runs).toEqual([...months, ...days]);
  }));

test("with cron, the cluster's time decides, and a time without a call is recorded as missed", () =>
  simulated(async ({ cluster: { clock }, host, client }) => {
    host.jumpWall(365 * 86_400_000);
    const call = () => client.once('a', { cron: '*/20 * * * * *', timeZone: 'UTC' }, () => {});
    await untilNextPeriod({ clock });
    expect((await call()).occurrence).toBe('2026-01-01T00:00:20.000Z');
    await sleep(clock, 3 * everyMs);
    expect((await call()).occurrence).toBe('2026-01-01T00:01:20.000Z');
    const at = (second) => Date.UTC(2026, 0, 1, 0, 0, second);
    expect((await client.get('once:a%schedule')).json()).toMatchObject({
      nextMs: at(100),
      missed: { fromMs: at(40), toMs: at(60) },
    });
  }));

test('with cron, a host whose zone is not UTC must name the zone', () =>
  simulated(async ({ client }) => {
    onTestFinished(() => vi.unstubAllEnvs());
    const call = () => client.once('a', { cron: '0 0 * * *' }, () => {});
    vi.stubEnv('TZ', 'Europe/London');
    await expect(call()).rejects.toThrow('give the time zone of its scheduler: Europe/London or UTC');
    vi.stubEnv('TZ', 'Asia/Tokyo');
    await expect(call()).rejects.toThrow('Asia/Tokyo or UTC');
    vi.stubEnv('TZ', 'Africa/Abidjan');
    expect((await call()).occurrence).toBe('2026-01-01T00:00:00.000Z');
  }));

test.each([{ occurrence: 'b' }, { occurrence: 'a', retry: true }])(
  'a job that waits for itself is rejected: %o',
  (inner) =>
    simulated(async ({ client, timed }) => {
      const { error, ms } = await timed(client.once('j', { occurrence: 'a' }, () => client.once('j', inner, () => {})));
      expect(error).toMatchObject({ code: 'invalid_argument', message: expect.stringContaining('by its own run') });
      expect(ms).toBeLessThan(8_000);
    }),
);

test('a run by hand just before a period does not replace the scheduled one', () =>
  simulated(async ({ cluster, client }) => {
    const call = async () => outcome(await client.once('a', { every: '10m' }, () => {}));
    await sleep(cluster.clock, 600_000 - 45_000);
    expect(await call()).toBe('ran');
    await sleep(cluster.clock, 45_000);
    expect(await call()).toBe('ran');
  }));

test('a call with retry repeats a run that fails long after its period', () =>
  simulated(async ({ cluster, client, other }) => {
    await untilNextPeriod(cluster, 4_000);
    const failing = client.once('a', { every }, () => sleep(cluster.clock, 3 * everyMs).then(fail)).catch(() => {});
    await sleep(cluster.clock, 100);
    expect(await other.once('a', { every, retry: true }, (job) => job.attempt)).toMatchObject({ value: 2 });
    await failing;
  }));

test('on etcd, a clock that was a year ahead suppresses no run and is reported, until the record is deleted', () =>
  onEtcd(async ({ cluster, host, client, other }) => {
    host.jumpWall(365 * 86_400_000);
    await untilNextPeriod(cluster);
    await client.once('a', { every }, () => {});
    const call = async () => {
      await untilNextPeriod(cluster);
      return [await other.once('a', { every }, () => {}), await other.once('a', { every }, () => {})];
    };
    expect([...(await call()), ...(await call())].map(outcome)).toEqual(['ran', 'succeeded', 'ran', 'succeeded']);
    expect(warn.mock.calls).toEqual([
      [expect.stringMatching(/1576800 periods behind.*once:a:last/), 'LeaseholdWarning'],
    ]);
    await other.delete('once:a:last');
    await call();
    expect((await call())[0]).toMatchObject({ ran: true, occurrence: '2026-01-01T00:01:40.000Z' });
  }));

test('on etcd without its lease, a job repeats nothing, and a clock that is behind still runs it', () =>
  onEtcd(async ({ cluster, host, client, other }) => {
    await other.once('a', { every }, () => {});
    await sleep(cluster.clock, 100);
    for (const id of await other.leases()) await other.revoke(id);
    expect(outcome(await other.once('a', { every }, () => {}))).toBe('succeeded');
    host.jumpWall(-1_000 * everyMs);
    await untilNextPeriod(cluster);
    expect(await client.once('a', { every }, () => {})).toMatchObject({
      ran: true,
      occurrence: '2026-01-01T00:00:20.000Z',
    });
  }));

test('a failure is repeated only by a call with retry, and a success by none', () =>
  simulated(async ({ client, other }) => {
    await expect(client.once('a', { occurrence: 'x' }, fail)).rejects.toThrow('disk full');
    expect(await other.once('a', { occurrence: 'x' }, hang)).toMatchObject({
      reason: 'failed',
      lastRun: { result: 'failed', error: 'disk full', attempt: 1 },
    });
    expect((await other.once('a', { occurrence: 'x', retry: true }, (job) => job.attempt)).value).toBe(2);
    expect(outcome(await other.once('a', { occurrence: 'x', retry: true }, hang))).toBe('succeeded');
  }));

test('a call with retry waits for a run, and repeats it after its process has crashed', () =>
  simulated(async ({ cluster, host, client, other, timed }) => {
    void client.once('a', { occurrence: 'x', ttl: '5s' }, hang);
    await sleep(cluster.clock, 100);
    expect(await timed(other.once('a', { occurrence: 'x' }, hang).then(outcome))).toMatchObject({ value: 'running' });
    cluster.clock.after(30_000, () => host.kill());
    const { value, ms } = await timed(other.once('a', { occurrence: 'x', retry: true }, (job) => job.attempt));
    expect(value.value).toBe(2);
    expect(ms).toBeGreaterThan(30_000);
    expect(ms).toBeLessThan(37_500);
  }));

test('calls without a wait that come together see the run, not a busy lock', () =>
  simulated(async ({ cluster }) => {
    const call = async (delayMs) => {
      await sleep(cluster.clock, delayMs);
      return outcome(
        await cluster.client().once('a', { occurrence: 'x', timeout: 0 }, () => sleep(cluster.clock, 5_000)),
      );
    };
    const outcomes = await Promise.all([0, 0, 1, 2, 3, 5, 8].map(call));
    expect(outcomes.sort()).toEqual(['ran', ...Array(6).fill('running')]);
  }));

test('a run that hangs makes later calls wait for their period, until maxHold ends it', () =>
  simulated(async ({ cluster, client, other, timed }) => {
    await untilNextPeriod(cluster);
    const hanging = client.once('a', { every, maxHold: 2.5 * everyMs }, hang).catch((error) => error.code);
    await sleep(cluster.clock, everyMs);
    expect(await timed(other.once('a', { every, timeout: 0 }, hang).then(outcome))).toMatchObject({ value: 'busy' });
    const { value, ms } = await timed(other.once('a', { every }, hang));
    expect(value.message).toMatch(/^job "a" did not run for .*00:40.000Z: .*00:20.000Z is still running on/);
    expect(Math.round(ms / 500)).toBe(40);
    expect(outcome(await other.once('a', { every }, () => {}))).toBe('ran');
    expect(await hanging).toBe('not_held');
  }));

test('a job whose lock is lost is recorded as lost, even if it returns', () =>
  simulated(async ({ cluster, client, other }) => {
    const job = async ({ signal }) => {
      await other.unlock('once:a');
      await sleep(cluster.clock, 5_000, signal);
    };
    await expect(client.once('a', { occurrence: 'x' }, job)).rejects.toMatchObject({
      code: 'not_held',
      mayHaveApplied: true,
    });
    expect((await other.once('a', { occurrence: 'x' }, hang)).lastRun.result).toBe('lost');
  }));

test.each([
  [/^an operator ended it: the lock was unlocked by \S+ pid \d+/, (other) => other.unlock('once:a')],
  [/^the lock key was deleted by another client/, (other, { lock }) => other.delete(lock.key)],
])('a run that is ended records the error %s', (error, end) =>
  simulated(async ({ cluster, client, other }) => {
    const job = (run) => end(other, run).then(() => sleep(cluster.clock, 5_000, run.signal));
    await expect(client.once('a', { occurrence: 'x' }, job)).rejects.toMatchObject({ code: 'not_held' });
    expect((await other.job('a').show()).runs[0].error).toMatch(error);
  }),
);

test('a start whose response was lost does not cost the occurrence its run', () =>
  simulated(async ({ cluster, host, client, other }) => {
    const watch = other.watch({ prefix: 'once:a/' });
    await sleep(cluster.clock, 100);
    // Responses are slow, so that the start is sent well after the lock was acquired, and answered well after that.
    host.slow(0, 200);
    const call = client.once('a', { occurrence: 'x', ttl: '3s' }, (job) => job.attempt);
    await watch[Symbol.asyncIterator]().next();
    await sleep(cluster.clock, 300);
    host.isolate('answers');
    await sleep(cluster.clock, 8_000);
    expect((await other.once('a', { occurrence: 'x' }, hang)).lastRun.result).toBe('lost');
    host.heal();
    expect(await call).toMatchObject({ ran: true, value: 1 });
  }));

test('named occurrences are remembered in any order and number, for 400 days', () =>
  simulated(async ({ client, other }) => {
    const run = async (occurrence, retry) => outcome(await client.once('a', { occurrence, retry }, () => {}));
    await other.once('a', { occurrence: 'failed' }, fail).catch(() => {});
    const days = Array.from({ length: 250 }, (_, day) => `day ${(day * 7) % 250}`);
    for (const expected of ['ran', 'succeeded']) for (const day of days) expect(await run(day)).toBe(expected);
    expect([await run('failed'), await run('failed', true), await run('failed', true)]).toEqual([
      'failed',
      'ran',
      'succeeded',
    ]);
    await other.delete('once:a%ran/failed');
    for (const [age, expected] of [
      [399, 'succeeded'],
      [401, 'ran'],
    ]) {
      const stored = (await other.get('once:a%ran/day 0')).json();
      await other.put('once:a%ran/day 0', JSON.stringify({ ...stored, atMs: Date.UTC(2026, 0, 1 - age) }));
      await run(`after ${age} days`);
      expect(await run('day 0')).toBe(expected);
    }
  }));

test('on etcd, the leases do not grow', () =>
  onEtcd(async ({ cluster, host, client }) => {
    for (let period = 0; period < 20; period++) {
      host.jumpWall(everyMs);
      await client.once('b', { every }, () => {});
    }
    await sleep(cluster.clock, 20_000);
    expect(await client.leases()).toHaveLength(1);
  }));

test('a lease that someone has written into the record is not revoked', () =>
  onEtcd(async ({ cluster, client, other }) => {
    const held = await other.lock('payments');
    const [{ lease }] = (await other.list({ prefix: 'payments/' }, { withLocks: true })).items;
    await client.once('a', { every }, () => {});
    const record = (await other.get('once:a:last')).json();
    await other.put('once:a:last', JSON.stringify({ ...record, period: { ...record.period, lease: String(lease) } }));
    await sleep(cluster.clock, everyMs);
    expect(outcome(await client.once('a', { every }, () => {}))).toBe('ran');
    await held.release();
  }));

test('jobs with nested names are independent of each other and of locks', () =>
  simulated(async ({ client }) => {
    const inner = () => client.once('backup', { every, timeout: 0 }, () => client.tryLock('backup', () => 'free'));
    expect(await client.once('backup/db', { every }, inner)).toMatchObject({ value: { value: 'free' } });
  }));

test('a key that is no record is reported and kept', () =>
  simulated(async ({ client }) => {
    await client.put('once:a:last', '{"client":"leasehold"}');
    await expect(client.once('a', { every }, hang)).rejects.toThrow('"once:a:last" is not the record of a job');
    expect((await client.get('once:a:last')).text).toBe('{"client":"leasehold"}');
  }));

test('a wait outlasts an outage, and ends with its signal or its client', () =>
  simulated(async ({ cluster, host, client, other }) => {
    await client.count('a');
    host.isolate();
    cluster.clock.after(30_000, () => host.heal());
    expect(outcome(await client.once('a', { occurrence: 'x' }, () => {}))).toBe('ran');
    await other.lock('once:a');
    const stop = new AbortController();
    const calls = [stop.signal, undefined].map((signal) =>
      client.once('a', { occurrence: 'y', signal }, hang).catch((error) => error.code),
    );
    await sleep(cluster.clock, 10_000);
    stop.abort();
    expect(await calls[0]).toBe('cancelled');
    await client.close();
    expect(await calls[1]).toBe('closed');
  }));

test('a client that has never reached the cluster warns, and waits for up to a minute', () =>
  simulated(async ({ cluster, host, client, timed }) => {
    host.isolate();
    const { error, ms } = await timed(client.once('a', { occurrence: 'x' }, hang));
    expect([error.code, error.mayHaveApplied, Math.floor(ms / 10_000)]).toEqual(['unavailable', false, 6]);
    expect(warn.mock.calls).toEqual([[expect.stringContaining('has not reached the cluster'), 'LeaseholdWarning']]);
    cluster.clock.after(20_000, () => host.heal());
    expect(outcome(await client.once('a', { occurrence: 'x' }, () => {}))).toBe('ran');
  }));

test('the timeout bounds an outage, and a wait for another run', () =>
  simulated(async ({ host, client, other, timed }) => {
    await other.lock('once:a');
    const call = () => timed(client.once('a', { every, timeout: 500 }, hang));
    expect(await call()).toMatchObject({
      value: { reason: 'busy' },
      ms: expect.toSatisfy((ms) => ms >= 500 && ms < 600),
    });
    host.isolate();
    expect(await call()).toMatchObject({ error: { retryable: true }, ms: expect.toSatisfy((ms) => ms < 600) });
  }));

test('a call that takes up its own start keeps its period, and leaves one lease', () =>
  onEtcd(async ({ cluster, host, client, other }) => {
    const [{ clock }, runs] = [cluster, []];
    const options = { every: '2s', ttl: '3s', timeout: '1m' };
    const job = ({ occurrence }) => runs.push(occurrence);
    await sleep(clock, 2_000 - (clock.wallMs() % 2_000));
    await other.once('a', options, job);
    await sleep(clock, 100);
    for (const id of await other.leases()) await other.revoke(id);
    host.jumpWall(-2_000_000);
    await client.count('a');
    await sleep(clock, 2_000 - (clock.wallMs() % 2_000));
    host.slow(0, 20);
    const call = client.once('a', options, job);
    while (!(await other.get('once:a:last')).text.includes('running')) await sleep(clock, 1);
    host.isolate('answers');
    await sleep(clock, 8_500);
    host.heal();
    await call;
    expect(Date.parse(runs[1]) - Date.parse(runs[0])).toBe(2_000);
    await sleep(clock, 10_000);
    expect(await other.leases()).toHaveLength(1);
  }));

test('attempts are counted for each occurrence', () =>
  simulated(async ({ client }) => {
    const attempts = [];
    const job = ({ attempt }) => Promise.reject(attempts.push(attempt));
    for (const occurrence of ['x', 'x', 'y', 'x']) {
      await client.once('a', { occurrence, retry: true }, job).catch(() => {});
    }
    expect(attempts).toEqual([1, 2, 1, 3]);
  }));

test('a job that was unlocked before it could notice is lost too', () =>
  simulated(async ({ client, other }) => {
    await expect(client.once('a', { every }, () => other.unlock('once:a'))).rejects.toMatchObject({ code: 'not_held' });
    expect((await other.once('a', { every }, hang)).lastRun.result).toBe('lost');
  }));

test('maxHold counts only the job', () =>
  simulated(async ({ host, client }) => {
    host.slow(0, 200);
    expect(outcome(await client.once('a', { every, maxHold: 100 }, () => {}))).toBe('ran');
  }));

test('a thrown value that has no text leaves no lock', () =>
  simulated(async ({ client }) => {
    const thrown = Object.defineProperty({}, 'message', { get: () => undefined.text });
    expect((await client.once('a', { every }, () => Promise.reject(thrown)).catch((error) => error)) === thrown).toBe(
      true,
    );
    expect(await client.count({ prefix: 'once:a/' }, { withLocks: true })).toBe(0);
  }));

/** `client.schedule` in scripted cases. A year with random faults is in test/sim/once. */
import { once } from 'node:events';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { TestCluster } from '../../src/testing/test-cluster.ts';
import { fail, nightly, scheduled } from './scheduled.ts';

let warn: ReturnType<typeof vi.spyOn>;
beforeEach(() => {
  warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
});
afterEach(() => warn.mockRestore());

test.each([false, true])('three instances run each time once, punctually (etcd: %s)', (etcd) =>
  scheduled(
    async ({ clock, start, wait, errors }) => {
      const lateMs = [];
      const job = ({ occurrence }) => lateMs.push([occurrence.slice(17), clock.wallMs() - Date.parse(occurrence)]);
      const [{ schedule }] = await Promise.all([1, 2, 3].map(() => start({ cron: '*/10 * * * * *' }, job)));
      expect(schedule.next).toBe('2026-01-01T00:00:10.000Z');
      await wait(35_000);
      const punctual = expect.toSatisfy((ms) => ms >= 0 && ms < 200);
      expect(lateMs).toEqual(['10.000Z', '20.000Z', '30.000Z'].map((time) => [time, punctual]));
      expect(errors).toEqual([]);
    },
    { etcd },
  ),
);

test("TestCluster's advance runs a schedule", async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const runs = [];
  const options = { cron: '2 1 * * *', timeZone: 'Europe/Berlin' };
  await using _ = await cluster.until(cluster.client().schedule('a', options, (job) => runs.push(job.occurrence)));
  await cluster.advance('3m');
  expect(runs).toEqual(['2026-01-01T00:02:00.000Z']);
});

test.each([-86_400_000, 7_000, 365 * 86_400_000])('a clock that is wrong by %i ms changes nothing', (skewMs) =>
  scheduled(async ({ clock, start, newHost, wait }) => {
    const lateMs = [];
    const job = ({ occurrence }) => lateMs.push(Math.round((clock.wallMs() - Date.parse(occurrence)) / 1_000));
    await start({ cron: '*/20 * * * * *' }, job, newHost(skewMs));
    await wait(65_000);
    expect(lateMs).toEqual([0, 0, 0]);
  }),
);

test("V18: a member whose clock is a year ahead gives up no run, even before it knows the others' clocks", async () => {
  let members = [];
  await using cluster = await TestCluster.start({ look: (all) => (members = all) });
  const index = (cluster.leader + 1) % 3;
  members[index].host.jumpWall(365 * 86_400_000);
  const client = cluster.client({ endpoints: [cluster.endpoints[index]] });
  // As just after a restart.
  const { clocksMs } = members[index].node.health;
  const learnedAtMs = cluster.clock.monotonicMs() + 1_000;
  members[index].node.health.clocksMs = function () {
    return new Map([...clocksMs.call(this)].slice(0, cluster.clock.monotonicMs() < learnedAtMs ? 1 : 3));
  };
  const runs = [];
  await cluster.until(client.schedule('a', { cron: '*/20 * * * * *' }, (job) => runs.push(job.occurrence)));
  await cluster.advance('25s');
  expect([runs, warn.mock.calls]).toEqual([['2026-01-01T00:00:20.000Z'], []]);
});

test('a first deployment makes up nothing, but its first time is not lost to a later one', () =>
  scheduled(async ({ start, skipTo, runs, errors }) => {
    await skipTo('01 12:00');
    await (await start({ ...nightly, catchUp: '7d' })).schedule.close();
    await skipTo('02 09:00');
    await start(nightly);
    await skipTo('02 09:05');
    expect([runs, errors]).toEqual([['02 02:30'], []]);
  }));

test.each([
  [undefined, ['04 02:30'], '01T02:30:00Z to 2026-01-03T02:30:00Z'],
  ['3d', ['02 02:30', '03 02:30', '04 02:30'], '01T02:30:00Z:'],
  ['12h', [], '01T02:30:00Z to 2026-01-04T02:30:00Z'],
])('after four days without instances, catchUp %s makes up %j, and reports the rest', (catchUp, made, missed) =>
  scheduled(async ({ start, skipTo, runs, errors }) => {
    await (await start(nightly)).schedule.close();
    await skipTo('04 20:00');
    await Promise.all([1, 2].map(() => start({ ...nightly, catchUp })));
    await skipTo('04 20:05', '05 02:29');
    expect(runs).toEqual([...made, '05 02:30']);
    expect([...new Set(errors)]).toEqual([expect.stringContaining(`missed: job "a" missed 2026-01-${missed}`)]);
  }),
);

test('catchUp 0 runs what is punctual', () =>
  scheduled(async ({ start, skipTo, runs }) => {
    await start({ ...nightly, catchUp: 0 });
    await skipTo('01 02:28', '01 02:29:30', '02 02:32');
    expect(runs).toEqual(['01 02:30']);
  }));

test('a time without a quorum is made up, without an error', () =>
  scheduled(async ({ cluster, start, wait, runs, errors }) => {
    await start({ cron: '1 0 * * *' });
    cluster.kill(0);
    await wait(120_000);
    cluster.restart(0);
    await wait(20_000);
    expect([runs, errors]).toEqual([['01 00:01'], []]);
  }));

test('attempts count across instances, with delays of 1, 2 and 4 s, and the next time runs as usual', () =>
  scheduled(async ({ clock, start, wait, runs, errors }) => {
    const seconds = [];
    const job = () => fail(seconds.push(Math.floor(clock.wallMs() / 1_000) % 60));
    await Promise.all([1, 2, 3, 4].map(() => start({ cron: '* * * * *', attempts: 4 }, job)));
    await wait(122_500 - (clock.wallMs() % 60_000));
    expect(runs).toEqual(['01 00:01', '01 00:01 #2', '01 00:01 #3', '01 00:01 #4', '01 00:02']);
    // Each instance also waits up to 0.3 s for its turn, and for the next time almost 2 s, because all have failed.
    expect(seconds).toEqual([0, 1, 3, expect.toBeOneOf([7, 8]), 1]);
    expect(errors).toEqual(Array(5).fill('failed: disk full'));
  }));

test.each([
  [1, ['01 02:30']],
  [3, ['01 02:30', '01 02:30 #2']],
])('with %i attempts, a crash in a run leads to %j', (attempts, expected) =>
  scheduled(async ({ start, newHost, skipTo, runs }) => {
    const host = newHost();
    await start({ ...nightly, attempts }, () => new Promise(() => host.kill()), host);
    await skipTo('01 02:30');
    await start({ ...nightly, attempts });
    await skipTo('01 02:35');
    expect(runs).toEqual(expected);
  }),
);

test('attempts end when the next time is due', () =>
  scheduled(async ({ start, wait, runs }) => {
    await start({ cron: '* * * * *', attempts: Number.POSITIVE_INFINITY }, fail);
    await wait(122_500);
    expect(runs.slice(5, 7)).toEqual(['01 00:01 #6', '01 00:02']);
  }));

test('a start whose response was lost does not cost the time its only attempt', () =>
  scheduled(async ({ start, wait, runs, other }) => {
    const { host } = await start({ cron: '1 0 * * *', ttl: '3s' });
    host.slow(0, 200);
    await other.watch('once:a:last')[Symbol.asyncIterator]().next();
    host.isolate('answers');
    await wait(20_000);
    expect(runs).toEqual([]);
    host.heal();
    await wait(20_000);
    expect(runs).toEqual(['01 00:01']);
  }));

test('V18: a start whose response was lost is reported by the instance that goes on to later times', () =>
  scheduled(async ({ start, wait, runs, errors, other }) => {
    const options = { cron: '* * * * *', ttl: '3s', catchUp: '1h' };
    const { host } = await start(options);
    host.slow(0, 200);
    await other.watch('once:a:last')[Symbol.asyncIterator]().next();
    host.isolate('answers');
    await start(options);
    await wait(70_000);
    host.heal();
    await wait(20_000);
    expect([runs, errors]).toEqual([['01 00:02'], [expect.stringMatching(/^failed: the run on host-1 .* was lost/)]]);
  }));

test('V18: a crash is reported by a successor that stores other attempts', () =>
  scheduled(async ({ start, newHost, wait, errors }) => {
    const host = newHost();
    await start({ cron: '1-20 * * * *', attempts: 2 }, () => new Promise(() => host.kill()), host);
    await wait(100_000);
    await start({ cron: '1-20 * * * *' });
    await wait(60_000);
    expect(errors).toEqual([expect.stringMatching(/^failed: the run on host-1 .* was lost/)]);
  }));

test('V18: missed times reach onError once, although the response to their record is lost', () =>
  scheduled(async ({ start, skipTo, wait, errors, other }) => {
    const { host } = await start({ ...nightly, catchUp: 0 });
    host.isolate();
    await skipTo('01 03:00');
    const written = other.watch('once:a%schedule')[Symbol.asyncIterator]().next();
    host.heal();
    host.slow(0, 200);
    await written;
    host.isolate('answers');
    await wait(30_000);
    host.heal();
    await wait(30_000);
    expect(errors).toEqual([expect.stringContaining('missed 2026-01-01T02:30:00Z')]);
  }));

test('without onError, or if it throws, an error is a warning with its stack', () =>
  scheduled(async ({ start, wait }) => {
    for (const onError of [undefined, () => Promise.reject(new Error('no logger'))]) {
      const { schedule } = await start({ cron: '* * * * *', onError }, fail);
      await wait(61_000);
      await schedule.close();
    }
    const failed = expect.stringMatching(/^job "a" failed for 2026.*, attempt 1 of 1\nError: disk full\n +at /);
    expect(warn.mock.calls.map(([text]) => text)).toEqual([failed, failed, expect.stringContaining('no logger')]);
  }));

test('close waits for the run without aborting it, and leaves no timer', () =>
  scheduled(async ({ start, wait, runs, other }) => {
    const { schedule, client, host } = await start({ cron: '* * * * *' }, ({ signal }) =>
      wait(90_000).then(() => signal.throwIfAborted()),
    );
    await wait(61_000);
    await schedule.close();
    expect((await other.get('once:a:last')).json().lastRun).toMatchObject({ result: 'succeeded', duration: 90_000 });
    await client.close();
    expect([runs, host.pending]).toEqual([['01 00:01'], 0]);
  }));

test.each([
  ['throws', ({ signal }) => signal.throwIfAborted()],
  ['returns', () => {}],
])('close with a grace aborts a long run, and another instance repeats it if it then %s', (_, end) =>
  scheduled(async ({ clock, start, wait, runs, errors }) => {
    const options = { cron: '1 0 * * *', attempts: 2 };
    const { schedule, client, host } = await start(options, (job) => once(job.signal, 'abort').then(() => end(job)));
    await wait(70_000);
    await start(options);
    const closedMs = clock.wallMs();
    await schedule.close({ grace: '20s' });
    expect(Math.floor((clock.wallMs() - closedMs) / 1_000)).toBe(20);
    await client.close();
    await wait(2_000);
    expect([runs, host.pending]).toEqual([['01 00:01', '01 00:01 #2'], 0]);
    expect(errors).toEqual(['failed: the run was stopped, because its schedule was closed']);
  }),
);

test('a run that ends within the grace succeeds, and the grace leaves no timer', () =>
  scheduled(async ({ start, wait, errors }) => {
    const { schedule, client, host } = await start({ cron: '1 0 * * *' }, () => wait(15_000));
    await wait(70_000);
    await expect(schedule.close({ grace: 'soon' })).rejects.toThrow('grace "soon" is not a duration');
    await schedule.close({ grace: '1h' });
    await client.close();
    expect([errors, host.pending]).toEqual([[], 0]);
  }));

test('a run can close its own schedule, and closing the client ends one', () =>
  scheduled(async ({ start, wait, runs, errors }) => {
    const first = await start({ cron: '* * * * *' }, () => first.schedule.close());
    const { client, host } = await start({ cron: '* * * * *' });
    await client.close();
    await wait(130_000);
    await first.schedule.close();
    expect([runs, errors, host.pending]).toEqual([['01 00:01'], [], 0]);
  }));

test('a run that outlasts its interval delays the next, and what is too late is reported', () =>
  scheduled(async ({ start, wait, runs, errors }) => {
    const job = () => wait(runs.length === 1 ? 130_000 : 1);
    await Promise.all([1, 2].map(() => start({ cron: '* * * * *' }, job)));
    await wait(245_000);
    expect(runs).toEqual(['01 00:01', '01 00:03', '01 00:04']);
    expect(errors).toEqual([expect.stringContaining('missed 2026-01-01T00:02:00Z:')]);
  }));

test.each([
  ['a later time, at noon', '30 2', '0 3', '02 12:00', '02 12:05', ['03 03:00']],
  ['an earlier time, at noon', '0 3', '30 2', '02 12:00', '02 12:05', ['03 02:30']],
  ['an earlier time, between the two', '0 3', '30 2', '02 02:40', '02 02:45', ['02 03:00', '03 02:30']],
  ['a later time, with an outage over both', '30 2', '0 3', '02 01:00', '02 09:00', ['02 02:30', '03 03:00']],
])('a deploy to %s runs once each night', (_, before, after, stopAt, startAt, expected) =>
  scheduled(async ({ start, skipTo, runs, errors }) => {
    const old = await start({ cron: `${before} * * *`, catchUp: '2d' });
    await skipTo('01 04:00', stopAt);
    await old.schedule.close();
    await skipTo(startAt);
    const runsBefore = runs.length;
    await start({ cron: `${after} * * *`, catchUp: '2d' });
    await skipTo('03 04:00');
    expect([runs.length, runs.slice(runsBefore), errors]).toEqual([3, expected, []]);
  }),
);

test.each([
  ['monthly to every ten minutes', '0 0 1 * *', '*/10 * * * *', '25 12:01', '25 12:10'],
  ['Sundays to daily, on a Friday', '0 2 * * SUN', '0 3 * * *', '09 12:00', '10 03:00'],
  ['Sundays to daily, on a Saturday', '0 2 * * SUN', '0 3 * * *', '10 12:00', '11 03:00'],
  ['the 30th to the 20th and 30th', '0 0 30 * *', '0 0 20,30 * *', '27 12:00', '30 00:00'],
  ['03:00 to 02:30, between the two', '0 3 * * *', '30 2 * * *', '06 02:40', '06 03:00'],
])('a deploy from %s runs and reports nothing', (_, before, after, deployAt, next) =>
  scheduled(async ({ start, skipTo, runs, errors }) => {
    await skipTo('05 04:00');
    await (await start({ cron: before })).schedule.close();
    await skipTo(deployAt);
    const instances = await Promise.all([0, '30d'].map((catchUp) => start({ cron: after, catchUp })));
    await skipTo(`${deployAt.slice(0, -1)}5`);
    expect([runs, errors]).toEqual([[], []]);
    for (const { schedule } of instances) expect(schedule.next).toBe(`2026-01-${next.replace(' ', 'T')}:00.000Z`);
    await skipTo(next);
    expect([runs, errors]).toEqual([[next], []]);
  }),
);

test.each([
  ['the 15th to the 1st', '0 9 15 * *', '0 9 1 * *', '02-15T09', '03-02T09', ['03-15T09', '04-01T09']],
  ['23:00 to 06:00, at noon', '0 23 * * *', '0 6 * * *', '01-02T23', '01-03T12', ['01-03T23', '01-04T06']],
  ['the same on weekdays', '0 23 * * 1-5', '0 6 * * 1-5', '01-02T23', '01-05T12', ['01-05T23', '01-06T06']],
  ['Friday to Monday, on a Wednesday', '0 9 * * FRI', '0 9 * * MON', '01-02T09', '01-07T09', ['01-09T09', '01-12T09']],
  ['Sunday to Monday, on a Tuesday', '0 9 * * SUN', '0 9 * * MON', '01-04T09', '01-06T09', ['01-11T09', '01-12T09']],
  ['the 15th to the 1st, after the run', '0 9 15 * *', '0 9 1 * *', '02-15T09', '02-20T09', ['03-01T09']],
  ['the 1st to the 15th, after both', '0 9 1 * *', '0 9 15 * *', '02-01T09', '02-20T09', ['03-15T09']],
  ['twice a month to once', '0 9 1,25 * *', '0 9 2 * *', '02-01T09', '02-03T09', ['03-02T09']],
])('V18: a move from %s leaves no period without a run, and adds none', (_, before, after, lastRun, deploy, expected) =>
  scheduled(async ({ cluster, start, wait, errors }) => {
    const occurrences = [];
    const job = ({ occurrence }) => occurrences.push(occurrence.slice(5, 13));
    const moveTo = (time, byMs = 0) => {
      cluster.setTime(new Date(Date.parse(`2026-${time}:00Z`) + byMs));
      return wait(70_000);
    };
    await moveTo(lastRun, -3_600_000);
    const old = await start({ cron: before }, job);
    for (const time of [lastRun, deploy]) await moveTo(time);
    await old.schedule.close();
    // The expression is restarted in between, as by another deploy.
    await (await start({ cron: after }, job)).schedule.close();
    await start({ cron: after }, job);
    for (const time of expected) await moveTo(time);
    expect([occurrences, errors]).toEqual([[lastRun, ...expected], []]);
  }),
);

test('a success whose response is lost stays one, although it has released the lock for later runs', () =>
  scheduled(async ({ start, newHost, wait, runs, errors }) => {
    const host = newHost();
    const options = { cron: '*/2 * * * * *', ttl: '30s' };
    const { schedule } = await start(options, () => void host.isolate('answers'), host);
    await wait(3_000);
    const closed = schedule.close();
    await start(options);
    await wait(4_000);
    expect(runs.length).toBeGreaterThan(1);
    host.heal();
    await closed;
    expect([errors, warn.mock.calls]).toEqual([[], []]);
  }));

test('instances with different expressions run the times of both, each once', () =>
  scheduled(async ({ start, wait, runs, errors }) => {
    await Promise.all(['*/2 * * * *', '*/3 * * * *'].map((cron) => start({ cron })));
    await wait(6.5 * 60_000);
    expect([runs, errors]).toEqual([['01 00:02', '01 00:03', '01 00:04', '01 00:06'], []]);
  }));

test('an old instance that runs last in a deploy does not leave the job overdue', () =>
  scheduled(async ({ start, wait, stored }) => {
    const old = await start({ cron: '* * * * *' });
    await start(nightly);
    await wait(130_000);
    await old.schedule.close();
    expect((await stored()).cron).toBe('* * * * *');
    await wait(100_000);
    expect(await stored()).toMatchObject({ cron: nightly.cron, nextMs: Date.UTC(2026, 0, 1, 2, 30) });
  }));

test('an instance whose schedule was deleted loses no run, and stores it again', () =>
  scheduled(async ({ start, skipTo, runs, other, stored }) => {
    await start(nightly);
    await other.delete('once:a%schedule');
    await skipTo('01 02:31');
    expect([runs, (await stored()).nextMs]).toEqual([['01 02:30'], Date.UTC(2026, 0, 2, 2, 30)]);
  }));

test('a schedule shares its times with once, which can repeat a failed one by hand', () =>
  scheduled(async ({ start, skipTo, other }) => {
    await start(nightly, fail);
    await skipTo('01 02:30');
    const call = (retry) => other.once('a', { ...nightly, timeZone: 'UTC', retry }, (job) => job.attempt);
    expect(await call(false)).toMatchObject({ reason: 'failed', occurrence: '2026-01-01T02:30:00.000Z' });
    expect(await call(true)).toMatchObject({ value: 2 });
  }));

test('on etcd, a run by a clock far ahead is reported once by the others, which go on after the remedy', () =>
  scheduled(
    async ({ start, wait, runs, errors, other }) => {
      const ahead = await start({ cron: '* * * * *' });
      await start({ cron: '* * * * *' });
      ahead.host.jumpWall(10 * 86_400_000);
      await wait(61_000);
      ahead.host.kill();
      await wait(180_000);
      expect(errors.filter((text) => text.startsWith('stuck'))).toEqual([
        expect.stringMatching(/has reached 2026-01-11.*delete the keys once:a:last and once:a%schedule/),
      ]);
      await other.delete({ prefix: 'once:a' }, { withLocks: true });
      await wait(120_000);
      expect(runs.at(-1)).toMatch(/^01 00:0[56]/);
    },
    { etcd: true },
  ));

test('a client that has never reached the cluster rejects', () =>
  scheduled(async ({ start, newHost }) => {
    const host = newHost();
    host.isolate();
    await expect(start(nightly, fail, host)).rejects.toMatchObject({ retryable: true });
  }));

test.each([
  [{}, 'the option cron is missing'],
  [{ cron: '30 2 * *' }, '"30 2 * *" is not a cron expression, [second] minute hour day month weekday'],
  [{ cron: '0 0 0 1 1 * 2030' }, 'is not a cron expression'],
  [{ cron: '* *' }, 'it needs five or six fields'],
  [{ cron: '2027-01-04T02:30:00' }, 'is not a cron expression'],
  [{ cron: '0 24 * * *' }, 'hour: 24'],
  [{ cron: '0 0 30 2 *' }, 'matches no date'],
  [{ cron: 5 }, "the option cron must be a string, such as '30 2 * * *'"],
  [{ ...nightly, timeZone: 'Berlin' }, 'the time zone "Berlin" is unknown; give a name such as Europe/Berlin'],
  [{ ...nightly, timezone: 'UTC' }, 'there is no option timezone'],
  [{ ...nightly, attempts: 0 }, 'attempts is 0'],
  [{ ...nightly, attempts: 1.5 }, 'attempts is 1.5'],
  [{ every: '1h' }, 'there is no option every'],
])('%j is refused with the right call', (options, text) =>
  scheduled(async ({ other }) => {
    const error = await other.schedule('a', options, fail).catch((thrown) => thrown);
    expect([error.code, error.message]).toEqual(['invalid_argument', expect.stringContaining(text)]);
    expect(error.message).toMatch(/Usage: await client\.schedule\(.*cron.*timeZone/);
  }),
);

test.each([
  [undefined, ['04 02:30'], [expect.stringContaining('missed 2026-01-01T02:30:00Z to 2026-01-03T02:30:00Z')]],
  ['7d', ['01 02:30', '02 02:30', '03 02:30', '04 02:30'], []],
])('V18: a new expression with catchUp %s first makes up what the old one owed: %j', (catchUp, made, reported) =>
  scheduled(async ({ start, skipTo, runs, errors, stored }) => {
    await (await start(nightly)).schedule.close();
    await skipTo('04 03:00');
    await start({ cron: '0 12 * * WED', catchUp });
    await skipTo('04 03:05');
    expect([runs, errors, (await stored()).cron]).toEqual([made, reported, '0 12 * * WED']);
    await skipTo('05 02:30', '07 12:00');
    expect(runs.slice(made.length)).toEqual(['07 12:00']);
  }),
);

test('a deploy that is rolled back does not leave the job overdue', () =>
  scheduled(async ({ start, wait, stored }) => {
    await start(nightly);
    await wait(5_000);
    await (await start({ cron: '* * * * *' })).schedule.close();
    await wait(100_000);
    expect((await stored()).cron).toBe(nightly.cron);
  }));

test('once does not give up the times that a schedule is still to make up', () =>
  scheduled(async ({ start, skipTo, runs, other }) => {
    await (await start({ ...nightly, catchUp: '7d' })).schedule.close();
    await skipTo('03 12:00');
    const byHand = () => other.once('a', { ...nightly, timeZone: 'UTC', retry: true }, () => {});
    await expect(byHand()).rejects.toThrow('is still to make up 2026-01-01T02:30:00.000Z');
    await start({ ...nightly, catchUp: '7d' });
    await skipTo('03 12:05');
    expect([runs, (await byHand()).reason]).toEqual([['01 02:30', '02 02:30', '03 02:30'], 'succeeded']);
  }));

test('a call of once in another time zone than the schedule is told of that', () =>
  scheduled(async ({ start, skipTo, other }) => {
    await start({ ...nightly, timeZone: 'America/New_York' });
    await skipTo('01 07:30');
    const { message } = await other.once('a', { ...nightly, timeZone: 'UTC' }, () => {});
    expect(message).toContain('by "30 2 * * *" in America/New_York');
  }));

test('with a timeout, it waits for a cluster that has yet to start, and its signal closes it', () =>
  scheduled(async ({ start, newHost, wait, runs }) => {
    const [host, stop] = [newHost(), new AbortController()];
    host.isolate();
    const started = start({ cron: '* * * * *', timeout: Infinity, signal: stop.signal }, undefined, host);
    await wait(90_000);
    host.heal();
    await started;
    await wait(60_000);
    stop.abort();
    await wait(120_000);
    expect(runs).toEqual(['01 00:02']);
  }));

test("TestCluster's setTime reaches the start of summer time, also for a later process", async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  cluster.setTime('2027-03-27T12:00:00Z');
  const runs = [];
  const options = { cron: '30 2 * * *', timeZone: 'Europe/Berlin' };
  const client = cluster.process().client();
  await using _ = await cluster.until(client.schedule('a', options, (job) => runs.push(job.occurrence)));
  for (const time of ['2027-03-28T01:00:00Z', new Date('2027-03-29T00:30:00Z')]) {
    cluster.setTime(time);
    await cluster.advance('61s');
  }
  expect(runs).toEqual(['2027-03-28T01:00:00.000Z', '2027-03-29T00:30:00.000Z']);
  for (const time of ['2027-03-01T00:00:00Z', 'tomorrow']) expect(() => cluster.setTime(time)).toThrow('a later time');
});

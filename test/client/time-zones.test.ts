/** `schedule` and `once` with other schedulers' expressions, hosts in other zones, and different time zone data. */
import { AsyncLocalStorage } from 'node:async_hooks';
import * as fs from 'node:fs';
import { afterEach, expect, test, vi } from 'vitest';
import { JobScan } from '../../src/client/listing/job-scan.ts';
import { Cron } from '../../src/client/once/cron.ts';
import { TimeZone } from '../../src/client/once/time-zone.ts';
import { TestCluster } from '../../src/testing/test-cluster.ts';

vi.mock('node:fs', { spy: true });
afterEach(() => {
  vi.restoreAllMocks();
  vi.resetAllMocks();
  vi.unstubAllEnvs();
});

const hourMs = 3_600_000;
const noop = () => {};

/** Returns a function under which all clocks are an hour behind those of the real time zone data. */
function otherZoneData() {
  const [hasOtherData, { offsetMs }] = [new AsyncLocalStorage(), TimeZone.prototype];
  // Instances with other data are other processes, which share no results.
  vi.spyOn(Cron, 'of').mockImplementation((...args) => new Cron(...args));
  vi.spyOn(TimeZone.prototype, 'offsetMs').mockImplementation(function (atMs) {
    return offsetMs.call(this, atMs) - (hasOtherData.getStore() ? hourMs : 0);
  });
  return (call) => hasOtherData.run(true, call);
}

/** Runs what is due at these hours of a day in January 2026, in UTC. */
async function pass(cluster, day, hours) {
  for (const hour of hours) {
    cluster.setTime(new Date(Date.UTC(2026, 0, day, hour)).toISOString());
    await cluster.advance('65s');
  }
}

test.each([
  ['0 9 * * *', ['01T09', '02T09', '03T10', '04T10']],
  ['0 9,10 * * *', ['01T09', '01T10', '02T09', '02T10', '03T10', '03T11', '04T10', '04T11']],
])(
  'F14: instances with different zone data run each time of %s once, and the later takes over',
  async (cron, times) => {
    await using cluster = await TestCluster.start({ members: 1 });
    const [withOtherData, runs, errors] = [otherZoneData(), [], []];
    const options = { cron, timeZone: 'Europe/London', onError: (error) => errors.push(error) };
    const open = () => cluster.client().schedule('a', options, ({ occurrence }) => runs.push(occurrence.slice(8, 13)));
    const [earlier, later] = await cluster.until(async () => [await open(), await withOtherData(open)]);
    for (const day of [1, 2]) await pass(cluster, day, [9, 10, 11, 12]);
    await cluster.until(() => earlier.close());
    for (const day of [3, 4]) await pass(cluster, day, [9, 10, 11, 12]);
    await cluster.until(() => later.close());
    expect([runs, errors]).toEqual([times, []]);
  },
);

test('an expression that matches every hour keeps its interval when an instance with other zone data takes over', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const [withOtherData, runs] = [otherZoneData(), []];
  const job = ({ occurrence }) => runs.push(occurrence.slice(11, 13));
  const open = () => cluster.client().schedule('a', { cron: '@hourly', timeZone: 'Europe/London' }, job);
  for (const [start, hours] of [
    [open, [1, 2]],
    [() => withOtherData(open), [3, 4]],
  ]) {
    const schedule = await cluster.until(start);
    await pass(cluster, 1, hours);
    await cluster.until(() => schedule.close());
  }
  expect(runs).toEqual(['01', '02', '03', '04']);
});

test('F14: hosts with different zone data share one run of once, also when the later repeats it', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const [withOtherData, client] = [otherZoneData(), cluster.client()];
  const call = async (job, retry = false) => {
    const result = await client.once('a', { cron: '0 9 * * *', timeZone: 'Europe/London', retry }, job);
    return `${result.occurrence.slice(8, 13)} ${result.ran ? 'ran' : result.reason}`;
  };
  const callLater = (retry) => cluster.until(() => withOtherData(() => call(noop, retry)));
  await pass(cluster, 1, [9]);
  await expect(cluster.until(() => call(() => Promise.reject(new Error('disk full'))))).rejects.toThrow('disk full');
  await pass(cluster, 1, [10]);
  const results = [await callLater(), await callLater(true), await callLater()];
  await pass(cluster, 2, [10]);
  results.push(await callLater());
  expect(results).toEqual(['01T09 failed', '01T09 ran', '01T09 succeeded', '02T10 ran']);
  expect((await cluster.until(() => client.get('once:a%schedule'))).json().missed).toBeUndefined();
});

test.each([
  [{ cron: '0 12 * * ? *', timeZone: 'UTC' }, 'write "0 12 * * *"'],
  [{ cron: '0 9 * * *', timeZone: 'BST' }, 'is an abbreviation'],
])('schedule and once refuse %j', async (options, text) => {
  await using cluster = await TestCluster.start({ members: 1 });
  for (const method of ['schedule', 'once']) {
    const result = cluster.until(() => cluster.client()[method]('a', options, noop));
    await expect(result).rejects.toMatchObject({ code: 'invalid_argument', message: expect.stringContaining(text) });
  }
});

test('a stored expression that is now refused is listed, and a deploy with the right spelling replaces it', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const [client, runs, errors] = [cluster.client(), [], []];
  const position = { afterMs: Date.parse('2026-01-01T00:00Z'), nextMs: Date.parse('2026-01-01T00:12Z') };
  const stored = { client: 'leasehold', cron: '0 12 * * ? *', timeZone: 'UTC', ...position };
  const listed = async () => {
    const { key, bytes } = await cluster.until(() => client.get('once:a%schedule'));
    const page = { kvs: [{ key: Buffer.from(key), value: bytes }], more: false, revision: 1n, clocksMs: [] };
    return (await new JobScan({ read: async () => page }).readJobs([''])).map(({ schedule }) => schedule.cron);
  };
  await cluster.until(() => client.put('once:a%schedule', JSON.stringify(stored)));
  await pass(cluster, 1, [2]);
  expect(await listed()).toEqual(['0 12 * * ? *']);
  const options = { cron: '0 12 * * *', onError: (_, { kind }) => errors.push(kind) };
  const schedule = await cluster.until(() => client.schedule('a', options, ({ occurrence }) => runs.push(occurrence)));
  await cluster.advance('5s');
  await pass(cluster, 1, [3, 4, 12]);
  await cluster.until(() => schedule.close());
  // The stored expression had 00:12 and 01:12, of which only the latest is made up.
  const times = runs.map((time) => time.slice(11, 16));
  expect([await listed(), times, errors]).toEqual([['0 12 * * *'], ['01:12', '12:00'], ['missed']]);
});

/** `files` has the POSIX rule of each zone's file. Resolves to the message of the refusal, if there is one. */
async function onceWithoutZone(setting, files) {
  await using cluster = await TestCluster.start({ members: 1 });
  vi.stubEnv('TZ', setting);
  fs.readFileSync.mockImplementation((path) => `TZif2\n\0\n${files[path] ?? expect.fail('no such file')}\n`);
  const result = cluster.until(() => cluster.client().once('a', { cron: '0 9 * * *' }, noop));
  return await result.then(noop, ({ message }) => message);
}

test.each([
  ['CST-8', {}],
  ['GMT0BST,M3.5.0/1,M10.5.0', {}],
  ['<+08>-8', {}],
  [':/etc/zone', { '/etc/zone': 'GMT0BST,M3.5.0/1,M10.5.0' }],
  [undefined, { '/etc/localtime': 'CET-1CEST,M3.5.0,M10.5.0/3' }],
])('once requires the zone on a host with TZ=%s and %j', { tags: ['posix'] }, async (setting, files) => {
  expect(await onceWithoutZone(setting, files)).toContain("this host's time is not UTC");
});

test.each([
  ['', {}],
  ['UTC0', {}],
  ['Etc/GMT0', {}],
  [':/etc/zone', { '/etc/zone': '<-00>0' }],
  [':/etc/missing', {}],
])('once assumes UTC on a host with TZ=%s and %j', { tags: ['posix'] }, async (setting, files) => {
  expect(await onceWithoutZone(setting, files)).toBeUndefined();
});

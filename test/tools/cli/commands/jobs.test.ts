/**
 * `leasectl jobs`, `leasectl job` and `leasectl unschedule`, with a real member.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { until, useCluster } from '../lock/harness.ts';
import { runLeasectl } from '../run-leasectl.ts';

const host = useCluster();
const leasectl = (line) => runLeasectl([...line.split(' '), `--endpoints=${host.cluster.endpoints}`]);
const rows = async (line) =>
  (await leasectl(line)).out
    .trim()
    .split('\n')
    .slice(1)
    .map((row) => row.split(/ {2,}/));
const names = async (line) => (await rows(line)).map(([name]) => name);
const connect = (namespace) => new Client({ endpoints: host.cluster.endpoints, namespace });

/** Leaves a yearly schedule as if its last instance had stopped in 2020. */
async function abandon(client, name) {
  await (await client.schedule(name, { cron: '@yearly' }, () => {})).close();
  const key = `once:${name}%schedule`;
  const times = { afterMs: Date.UTC(2020, 0), nextMs: Date.UTC(2021, 0) };
  await client.put(key, JSON.stringify({ ...(await client.get(key)).json(), ...times }));
}

test('shows the last five runs of a job in any namespace, behind many other keys', async () => {
  await using shop = connect('shop/');
  for (let first = 0; first < 6_000; first += 100) {
    const puts = (t) => Array.from({ length: 100 }, (_, i) => t.put(`data/${first + i}`, ''));
    await host.client.txn().then(puts).commit();
  }
  for (const day of [1, 2, 3, 4, 5, 6]) {
    const job = () => (day % 3 === 0 ? Promise.reject(new Error(`error ${day}`)) : undefined);
    await shop.once('a/b', { occurrence: `day ${day}` }, job).catch(() => {});
  }
  const [row] = await rows('jobs');
  expect([...row.slice(0, 5), row.at(-1)]).toEqual([
    'shop/a/b',
    'failed',
    '-',
    'ok ok failed ok',
    'day 6',
    'failed: error 6',
  ]);
  expect((await rows('jobs shop/a/ --runs')).map((run) => `${run[1]} ${run.at(-1)}`)).toEqual([
    'day 6 failed: error 6',
    'day 5 succeeded',
    'day 4 succeeded',
    'day 3 failed: error 3',
    'day 2 succeeded',
  ]);
  const [job] = JSON.parse((await leasectl('jobs a --namespace=shop/ -w json')).out).jobs;
  expect(job).toMatchObject({ namespace: 'shop/', name: 'a/b', status: 'failed', earlier: { length: 4 } });
});

test('a command for one job does not read the other keys', async () => {
  const sentBytes = async () => {
    const page = await (await fetch(`http://${host.cluster.endpoints[0]}/metrics`)).text();
    return Number(/^etcd_network_client_grpc_sent_bytes_total (\S+)$/m.exec(page)[1]);
  };
  const before = await sentBytes();
  expect((await leasectl('job show shop/a/b')).out).toContain('error 6');
  // The names of the 6,000 keys above have more than 50,000 bytes.
  expect((await sentBytes()) - before).toBeLessThan(20_000);
});

test('a job without instances is overdue, until it is unscheduled', async () => {
  await using team = connect('team-');
  await abandon(team, 'gone');
  expect(await rows('jobs team-')).toEqual([
    ['team-gone', 'overdue', '2021-01-01T00:00:00Z', '-', '-', '-', '-', '-', 'not run yet'],
  ]);
  expect((await leasectl('jobs team- -w fields')).out).toContain('"Cron" : "@yearly"');
  expect(await leasectl('unschedule gone')).toMatchObject({ code: 1, err: expect.stringContaining('no job named') });
  expect(await leasectl('unschedule team-gone')).toMatchObject({ code: 0 });
  expect(await rows('jobs team-')).toEqual([]);
});

test('a name is accepted as the list shows it, also beside --namespace', async () => {
  await using shown = connect('shown/');
  await abandon(shown, 'a\nb');
  const [name] = await names('jobs shown/a --namespace=shown/');
  expect(name).toBe('shown/a\\u000ab');
  expect(await leasectl(`unschedule ${name} --namespace=shown/`)).toMatchObject({ code: 0 });
  expect(await rows('jobs shown/')).toEqual([]);
});

test('--namespace finds a job in a namespace within it, and selects among jobs that are shown alike', async () => {
  await using outer = connect('nest/');
  await using inner = connect('nest/eu-');
  await abandon(inner, 'vat');
  expect(await leasectl('job show eu-vat --namespace=nest/')).toMatchObject({ code: 0 });
  expect((await leasectl('jobs --namespace=nest/')).err).toContain('omit --namespace');
  await abandon(outer, 'eu-vat');
  expect((await leasectl('unschedule nest/eu-vat')).err).toContain('give --namespace');
  expect(await leasectl('unschedule eu-vat --namespace=nest/')).toMatchObject({ code: 0 });
  expect(await names('jobs --namespace=nest/eu-')).toEqual(['nest/eu-vat']);
  expect(await leasectl('unschedule vat --namespace=nest/eu-')).toMatchObject({ code: 0 });
});

test('a job that came back too late shows what it missed', async () => {
  await abandon(host.client, 'late');
  await using _ = await host.client.schedule('late', { cron: '@yearly', catchUp: 0, onError: () => {} }, () => {});
  await until(async () => (await rows('jobs late'))[0][1] === 'missed');
  const year = new Date().getUTCFullYear();
  const [row] = await rows('jobs late');
  expect([row[2], row.at(-1)]).toEqual([
    `${year + 1}-01-01T00:00:00Z`,
    `missed 2021-01-01T00:00:00Z to ${year}-01-01T00:00:00Z`,
  ]);
});

test("an operator pauses, runs and removes a service's job, and each act leaves one audit line", async () => {
  await using service = connect('service/');
  let runs = 0;
  const job = () => ++runs === 1 && Promise.reject(new Error('disk full'));
  const schedule = await service.schedule('report', { cron: '@yearly', onError: () => {} }, job);
  const year = new Date().getUTCFullYear();
  const ctl = (verb, flags = '') => leasectl(`job ${verb} service/report ${flags}`.trim());

  expect((await ctl('pause', '--for=soon')).err).toContain('--for must be a positive duration');
  expect((await ctl('pause', '--for=2h --why=migration')).out).toMatch(/^"service\/report" is paused until 20.*Z\n$/);
  expect((await ctl('pause')).err).toMatch(/already paused until .*--for=forever/);
  expect((await rows('jobs service/'))[0][1]).toBe('paused');
  expect(await ctl('run')).toMatchObject({
    code: 1,
    err: expect.stringMatching(/: disk full\n$/),
  });
  expect((await ctl('show')).out).toContain(`use "job run" with --at=${year}-01-01T00:00:00Z\n`);
  expect((await ctl('run')).out).toContain(`succeeded for ${year}-01-01T00:00:00Z on `);
  expect(await ctl('run')).toMatchObject({ code: 1, err: expect.stringMatching(/already succeeded.*add --force/) });
  expect([(await ctl('run', '--force')).code, runs]).toEqual([0, 3]);
  expect((await ctl('show')).out).toMatch(
    /^status +paused\npaused +from .*: migration\nexpression +@yearly in UTC\nnext .*\n\nOCCURRENCE.*\n.*attempt 3.*\n.*\n.*disk full\n$/,
  );
  expect(JSON.parse((await ctl('show', '-w json')).out)).toMatchObject({ status: 'paused', runs: { length: 3 } });
  for (const format of ['table', 'fields']) expect((await ctl('show', `-w ${format}`)).out).toContain('disk full');
  expect((await ctl('resume')).out).toBe(`"service/report" is resumed; its next time is ${year + 1}-01-01T00:00:00Z\n`);
  expect((await ctl('resume')).out).toContain('is not paused');
  expect((await ctl('pause', '--for=forever')).out).toContain('until it is resumed');
  await schedule.close();
  await leasectl('unschedule service/report');
  expect([await names('jobs service/'), (await ctl('show')).out]).toEqual([
    [],
    expect.stringMatching(/\nexpression +none: the job was unscheduled/),
  ]);
  expect((await ctl('run')).err).toContain('has no schedule');
  expect((await leasectl('job pause raport')).err).toContain('no job named "raport"');
  await service.delete({ prefix: 'once:' });

  const audited = () =>
    readFileSync(host.cluster.members[0].logFile, 'utf8')
      .split('\n')
      .filter((line) => line.includes('"job":"service/report"'))
      .map((line) => JSON.parse(line));
  await expect
    .poll(audited)
    .toMatchObject([
      { caller: 'audit', msg: 'job pause', why: 'migration', until: expect.stringMatching(/Z$/) },
      ...[1, 2, 3].map((attempt) => ({ msg: 'job run', occurrence: `${year}-01-01T00:00:00.000Z`, attempt })),
      { msg: 'job resume' },
      { msg: 'job pause' },
      { msg: 'unschedule' },
    ]);
});

test('the list, job show and doctor name a failed time that a backfill has followed', async () => {
  await using night = connect('night/');
  await night.once('bk', { cron: '@yearly', timeZone: 'UTC' }, () => Promise.reject(new Error('no'))).catch(() => {});
  await night.once('bk', { occurrence: '2020-01-01T00:00:00Z' }, () => {});
  const time = `${new Date().getUTCFullYear()}-01-01T00:00:00Z`;
  const [row] = await rows('jobs night/');
  expect([row[1], row.at(-1)]).toEqual(['failed', `succeeded, but ${time} has failed`]);
  expect((await leasectl('job show night/bk')).out).toMatch(
    new RegExp(`^status +failed\nfailed +${time}; to repeat it, call "once" with --occurrence=${time} --retry\n`),
  );
  const finding = JSON.parse((await leasectl('doctor -w json')).out).find(({ check }) => check === 'jobs');
  expect(finding).toMatchObject({ ok: false, says: expect.stringContaining(`night/bk: failed for ${time}`) });
  expect(finding.fix).toMatch(/^"leasectl --endpoints=\S+ job show \S*[a-z]" has the runs/);
  expect((await leasectl('job show none --namespace=night/')).err).toContain(' jobs --namespace=night/"');
  expect((await leasectl('job show bk --namespace=night')).err).toContain('did you mean --namespace=night/?');
  await night.delete({ prefix: 'once:' });
});

test('one command pauses, resumes or repeats all jobs with a prefix, and can be repeated', async () => {
  await using service = connect('many/');
  const [runs, broken] = [[], new Set(['tenant/1', 'tenant/2', 'other'])];
  const open = (name) =>
    service.schedule(name, { cron: '@yearly', onError: () => {} }, ({ occurrence }) => {
      if (broken.has(name)) throw new Error('bad deploy');
      runs.push(`${name} ${occurrence.slice(0, 4)}`);
    });
  const schedules = await Promise.all(['tenant/1', 'tenant/2', 'tenant/3', 'other'].map(open));
  const ctl = (line) => leasectl(`job ${line} --prefix many/tenant/`);
  const lines = ({ out }) => out.trim().split('\n');
  for (const year of [2020, 2022, 2023]) await leasectl(`job run --prefix many/ --at=${year}-01-01T01:00+01`);
  expect(runs.splice(0)).toEqual(['tenant/3 2020', 'tenant/3 2022', 'tenant/3 2023']);
  expect((await leasectl('job show many/tenant/1')).out).toMatch(
    /\nfailed +2023-\S+\n +2022-\S+\n +2020-\S+\n +to repeat them, use "job run" with --failed --since=2020-01-01T00:00:00Z\n/,
  );

  await leasectl('job pause many/tenant/3 --why=unpaid');
  expect(lines(await ctl('pause --for=1d12h')).sort()).toEqual([
    expect.stringMatching(/^"many\/tenant\/1" is paused until 20/),
    expect.stringMatching(/^"many\/tenant\/2" is paused until 20/),
    '"many/tenant/3" was already paused until it is resumed',
  ]);
  await leasectl('job pause many/tenant/2 --for=1h --why=moving');
  expect(lines(await ctl('pause --why=rollback'))).toEqual(
    Array(3).fill(expect.stringContaining('until it is resumed')),
  );
  expect((await service.listJobs({ prefix: 't' })).map(({ pause }) => pause.why)).toEqual([
    'rollback',
    'moving',
    'unpaid',
  ]);
  expect(lines(await ctl('resume'))).toEqual(Array(3).fill(expect.stringContaining('is resumed')));
  expect((await ctl('pause --for=99999w')).err).toMatch(/3 of 3 jobs are unchanged:\n.*below 300 years/);

  broken.delete('tenant/1');
  const repeat = () => ctl('run --failed --since=2021-06-01T00:00Z');
  const first = await repeat();
  expect([first.code, lines(first)[0], lines(first)[4].slice(0, 5)]).toEqual([1, 'running 4 times of 2 jobs', '[4/4]']);
  expect(first.err).toContain('2 of 4 times did not succeed');
  broken.clear();
  expect(await repeat()).toMatchObject({ code: 0, out: expect.stringMatching(/\n2 succeeded\n$/) });
  expect(await repeat()).toMatchObject({ code: 0, out: expect.stringContaining('no time has failed') });
  expect((await ctl('run --failed --since=2999-01-01T00:00Z')).err).toContain('lies in the future');
  expect((await ctl('run --failed --since=1w')).out).toContain('no time has failed');
  expect(runs).toEqual(['tenant/1 2022', 'tenant/1 2023', 'tenant/2 2022', 'tenant/2 2023']);
  await Promise.all(schedules.map((each) => each.close()));
  await service.delete({ prefix: 'once:' });
});

test('job show and job run say when there are more failed times than they know', async () => {
  await using service = connect('flaky/');
  await service.once('a', { cron: '@yearly', timeZone: 'UTC' }, () => {});
  const schedule = await service.schedule('a', { cron: '@yearly' }, () => {});
  const record = (await service.get('once:a:last')).json();
  const span = { cron: '@daily', timeZone: 'UTC', attempt: 1, fromMs: Date.UTC(2020, 0), toMs: Date.UTC(2020, 5) };
  const store = (succeeded) =>
    service.put(
      'once:a:last',
      JSON.stringify({ ...record, past: { spans: [{ ...span, succeeded }], forgottenMs: Date.UTC(2019, 0) } }),
    );
  await store(false);
  expect((await leasectl('job show flaky/a')).out).toMatch(
    /before the first failure\n.*forgotten +the results up to 2019/s,
  );
  await store(true);
  expect(await leasectl('job run flaky/a --failed --since=2018-01-01T00:00Z')).toMatchObject({
    code: 1,
    out: expect.not.stringContaining('no time has failed'),
    err: expect.stringContaining('has forgotten which times failed up to 2019-01-01T00:00:00Z'),
  });
  expect((await leasectl('job run flaky/a --failed --since=2019-06-01T00:00Z')).code).toBe(0);
  await schedule.close();
  await service.delete({ prefix: 'once:' });
});

test.each([
  ['job run a --failed', '--failed and --since need each other'],
  ['job run a --failed --since=1h --force', 'omit --at and --force'],
  ['job run a --failed --since=2mo', 'give days, such as 30d'],
  ['job run --prefix a --at=2027-01-03T02:30', 'has no offset'],
  ['job pause a --prefix a', 'give either a name or a prefix'],
  ['job pause a --for=1:30', 'write 1h30m or 1m30s'],
  ['job resume --prefix none/', 'no job has a name that begins with "none/"'],
])('%s is refused', async (line, text) => {
  expect(await leasectl(line)).toMatchObject({ out: '', err: expect.stringContaining(text) });
});

test('job resume does not call a time that is past the next one', async () => {
  await using old = connect('old/');
  await abandon(old, 'a');
  await leasectl('job pause old/a');
  expect((await leasectl('job resume old/a')).out).toContain('; it has been due since 2021-01-01T00:00:00Z');
  await leasectl('unschedule old/a');
});

test.each([
  ['job list', 'jobs'],
  ['job unschedule a', 'unschedule'],
])('%s points to %s', async (line, command) => {
  expect((await leasectl(line)).err).toContain(`did you mean "${command}"?`);
});

test('a user sees the jobs that it may read, and no others', async () => {
  await using billing = connect('billing/');
  await using hidden = connect('hidden/');
  await hidden.once('secret', { occurrence: 'x' }, () => {});
  await billing.once('invoices', { occurrence: 'x' }, () => {});
  for (const line of [
    'user add root:secret',
    'user grant-role root root',
    'user add app:secret',
    'role add app',
    'role grant-permission app read billing/ --prefix',
    'role grant-permission app read once:late --prefix',
    'role grant-permission app write hidden/ --prefix',
    'user grant-role app app',
    'auth enable',
  ]) {
    expect(await leasectl(line)).toMatchObject({ code: 0 });
  }
  expect(await names('jobs --user=app:secret')).toEqual(['billing/invoices', 'late']);
  expect(await names('jobs --user=root:secret')).toEqual(['billing/invoices', 'hidden/secret', 'late', 'shop/a/b']);
  expect((await leasectl('unschedule late --user=app:secret')).err).toContain('permission denied');
  await using app = new Client({ endpoints: host.cluster.endpoints, auth: { user: 'app', password: 'secret' } });
  await expect(app.schedule('other', { cron: '@daily' }, () => {})).rejects.toThrow(
    'access to the prefix "once:other"',
  );
});

test('a user who may read only its own jobs has many schedules, and an operator reaches each', async () => {
  await leasectl('role grant-permission app readwrite once:own --prefix --user=root:secret');
  await using app = new Client({ endpoints: host.cluster.endpoints, auth: { user: 'app', password: 'secret' } });
  const errors = [];
  const options = { cron: '@yearly', onError: (error) => errors.push(error) };
  await Promise.all(Array.from({ length: 20 }, (_, n) => app.schedule(`own${n}`, options, () => {})));
  expect((await leasectl('job run --prefix own --user=app:secret')).out).toMatch(/\n20 succeeded\n$/);
  expect(errors).toEqual([]);
});

/**
 * Revisions keep increasing across restores, forced clusters and copied directories (S8, S15).
 * @module-tag slow
 */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { buildMemberFlags, etcdRevisions } from '../../../cluster/launcher/layout.ts';
import { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { bytes } from '../../server/api/wire-client.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { openConnection } from '../support/helpers.ts';
import { RestoredCluster } from '../support/restored-cluster.ts';

const fastElections = ['--heartbeat-interval=30', '--election-timeout=300'];
let source: ProcessCluster;
let backup: string;

/** Retries until the member serves. */
function request({ endpoint }, path, body) {
  return retry(async () => {
    const response = await fetch(`http://${endpoint}/v3/kv/${path}`, { method: 'POST', body: JSON.stringify(body) });
    expect(response.status).toBe(200);
    return response.json();
  });
}

const put = async (member, value) =>
  Number((await request(member, 'put', { key: btoa('k'), value: btoa(value) })).header.revision);

async function get(member) {
  const { header, kvs } = await request(member, 'range', { key: btoa('k') });
  return { value: atob(kvs[0].value), revision: Number(header.revision) };
}

async function save({ endpoint }, name) {
  const file = join(source.directory, name);
  expect(await runLeasectl(['snapshot', 'save', file, `--endpoints=${endpoint}`])).toMatchObject({ code: 0 });
  return file;
}

async function expectCompacted({ endpoint }, startRevision) {
  const connection = openConnection(endpoint);
  onTestFinished(() => connection.close());
  const watch = connection.client.watch();
  watch.send({ createRequest: { key: bytes('k'), startRevision } });
  expect(await watch.next()).toMatchObject({ created: true });
  expect(Number((await watch.next()).compactRevision)).toBeGreaterThan(startRevision);
}

/** The members of a new cluster, each restored and started on demand. */
async function prepareMembers(size) {
  const cluster = await RestoredCluster.create(size);
  const started = [];
  onTestFinished(async () => {
    for (const member of started) await member.stop('SIGKILL');
    await cluster.remove();
  });
  return cluster.layouts.map((layout) => ({
    dataDir: layout.dataDir,
    restore(file, ...flags) {
      this.result = cluster.restore(layout, file, ...flags);
      expect(this.result).toMatchObject({ code: 0, err: '' });
      return this;
    },
    start(flags = [], program = undefined) {
      const all = [...buildMemberFlags(layout, cluster.layouts), ...fastElections, ...flags];
      const member = new MemberProcess(layout, all, { program });
      started.push(member);
      member.start();
      return member;
    },
  }));
}

beforeAll(async () => {
  source = await ProcessCluster.start({ members: 1, proxied: false, flags: [etcdRevisions] });
  await source.ready(60_000);
  expect(await put(source.members[0], 'oldest')).toBe(2);
  backup = await save(source.members[0], 'oldest.db');
});
afterAll(() => source.stop());

test('revisions rise and old watchers resynchronize after each restore of the same or an older backup', async () => {
  const first = (await prepareMembers(1))[0].restore(backup).start();
  await put(first, 'newer');
  const newer = await save(first, 'newer.db');
  let highest = await put(first, 'lost');
  for (const [file, value] of [
    [newer, 'newer'],
    [newer, 'newer'],
    [backup, 'oldest'],
  ]) {
    const member = (await prepareMembers(1))[0].restore(file).start();
    const found = await get(member);
    expect(found.value).toBe(value);
    expect(found.revision).toBeGreaterThan(highest);
    await expectCompacted(member, highest + 1);
    highest = await put(member, 'lost');
  }
});

test('--bump-revision does not lower tokens', async () => {
  const highest = await put((await prepareMembers(1))[0].restore(backup).start(), 'lost');
  const bumped = (await prepareMembers(1))[0].restore(backup, '--bump-revision=1000000000').start();
  expect(await put(bumped, 'new')).toBeGreaterThan(highest);
});

test('a restore that may lower tokens of 16 digits says so, and its remedy prevents that', async () => {
  const restore = async (...args) => (await prepareMembers(1))[0].restore(...args);
  const microseconds = Date.now() * 1_000;
  expect((await restore(backup)).result.out).toMatch(/16 digits.*--bump-revision/);
  const remedied = await restore(backup, `--bump-revision=${microseconds}`);
  const member = remedied.start();
  const token = await put(member, 'long');
  expect(token).toBeGreaterThan(microseconds);
  const later = await restore(await save(member, 'long.db'));
  expect(remedied.result.out + later.result.out).not.toContain('16 digits');
  expect(await put(later.start(), 'later')).toBeGreaterThan(token);
});

test('a member that is restored late joins, and when it lags it can be forced without reusing revisions', async () => {
  const [a, b, c] = await prepareMembers(3);
  const early = [a, b].map((member) => member.restore(backup).start());
  await get(early[0]);
  await put(early[0], 'shared');
  const shared = await get(early[1]);
  const late = c.restore(backup).start();
  expect(await get(late)).toEqual(shared);

  await late.stop('SIGKILL');
  const highest = await put(early[0], 'lost');
  for (const member of early) await member.stop('SIGKILL');
  const forced = c.start(['--force-new-cluster']);
  const found = await get(forced);
  expect(found.value).toBe('shared');
  expect(found.revision).toBeGreaterThan(highest);
  await expectCompacted(forced, highest + 1);

  // A snapshot flushes the backend, so the next start loads the gap from it.
  await save(forced, 'forced.db');
  await forced.stop('SIGKILL');
  const restarted = c.start();
  expect(await put(restarted, 'new')).toBeGreaterThan(found.revision);
  await expectCompacted(restarted, highest + 1);
});

test.each([
  ['follow the clock', []],
  ['are small', [etcdRevisions]],
])('revisions that %s rise after a copy of the directory is put back', async (_, flags) => {
  const [machine] = await prepareMembers(1);
  const { dataDir } = machine;
  let member = machine.start(flags);
  const first = await put(member, 'copied');
  await member.stop('SIGTERM');
  cpSync(dataDir, `${dataDir}.copy`, { recursive: true });
  member = machine.start(flags);
  const lost = await put(member, 'lost');
  expect(lost === first + 1, 'a restart keeps small revisions').toBe(flags.length > 0);
  await put(member, 'lost');
  await member.stop('SIGTERM');
  rmSync(dataDir, { recursive: true });
  renameSync(`${dataDir}.copy`, dataDir);
  member = machine.start(flags);
  expect(await put(member, 'new')).toBeGreaterThan(lost + 1);
  await expectCompacted(member, lost + 2);
});

test("a member with etcd's flags does not start under another member's name", async () => {
  const machines = await prepareMembers(3);
  const members = machines.map((machine) => machine.start());
  await Promise.all(members.map((member) => member.ready(60_000)));
  await members[2].stop('SIGTERM');
  const misnamed = machines[2].start(['--name=n2']);
  await expect.poll(() => misnamed.logTail(40)).toContain('has the data of member n3, and n2 is another member');
  await machines[2].start().ready(60_000);
});

test('scheduled backups keep those of the cluster before a new founding', async () => {
  const [machine] = await prepareMembers(1);
  const folder = `${machine.dataDir}.backups`;
  const backUp = async ({ endpoint }) => {
    // The file names have whole seconds.
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    return (await runLeasectl(['snapshot', 'backup', folder, '--keep=1', `--endpoints=${endpoint}`])).out;
  };
  let member = machine.start();
  await put(member, 'good');
  await backUp(member);
  await member.stop('SIGKILL');
  member = machine.start();
  await put(member, 'good');
  expect(await backUp(member)).toContain('Deleted');
  await member.stop('SIGKILL');
  rmSync(machine.dataDir, { recursive: true });
  member = machine.start();
  await put(member, 'empty');
  const out = await backUp(member);
  expect([out.includes('Deleted'), out.includes('Kept the backups of another history')]).toEqual([false, true]);
});

/**
 * The files of teams through a change of addresses, a rotation and each kind of recovery (A3).
 * @module-tag slow
 */
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { readClusterFile } from '../../../src/credentials/cluster-file.ts';
import { formatMemberFile, toMemberFile } from '../../../src/transport/tls/member-file.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { runProgram } from '../support/helpers.ts';
import { startLoad } from './file-cluster.ts';
import { createCluster } from './fixture.ts';

vi.setConfig({ testTimeout: 180_000 });

const noWait = ['--recovery-wait=0'];

async function start(names = ['a']) {
  const cluster = await createCluster(names);
  await cluster.startAll(noWait);
  const at = (...parts: string[]): string => join(cluster.folder, ...parts);
  const run = (...args: string[]) => runLeasectl([`--cluster-file=${cluster.memberFile}`, ...args]);
  const admin = async (...args: string[]): Promise<string> => {
    const result = await run(...args);
    expect(result, args.join(' ')).toMatchObject({ code: 0 });
    return result.out;
  };
  const tryFile = async (folder: string): Promise<boolean> => {
    const args = [`--cluster-file=${at(folder, 'client.json')}`, '--dial-timeout=3s', '--command-timeout=3s'];
    return (await runLeasectl([...args, 'get', 'a'])).code === 0;
  };
  const restart = async (): Promise<void> => {
    await cluster.kill('a');
    cluster.start('a', noWait);
    await admin('get', 'a', '--dial-timeout=60s', '--command-timeout=60s');
  };
  const listStates = async (): Promise<string[]> =>
    JSON.parse(await admin('team', 'list', '-w', 'json')).teams.map(({ team, state }) => `${team} ${state}`);
  /** Runs the command that `leasehold init` has printed. */
  const runPrinted = (output: string, ...names: string[]) =>
    runLeasectl([...(/^ {2}leasectl (.* team reissue \S+)/m.exec(output)?.[1].split(' ') ?? []), ...names]);
  const works = (...folders: string[]): Promise<boolean[]> => Promise.all(folders.map(tryFile));
  return { cluster, at, run, admin, works, restart, listStates, runPrinted };
}

test('A3: a restore readmits no withdrawn file, and only the teams that are named get new ones', async () => {
  const { cluster, at, admin, works, restart, listStates, runPrinted } = await start();
  await admin('team', 'add', 'billing', `--out=${at('leaked')}`);
  await admin('team', 'add', 'gone', `--out=${at('gone')}`);
  await admin('cert', `--out=${cluster.folder}`);
  await admin('put', 'billing/kept', 'yes');
  await admin('snapshot', 'save', at('backup.db'));
  expect(await works('leaked', 'gone', 'client')).toEqual([true, true, true]);
  await admin('team', 'rekey', 'billing', `--out=${at('billing')}`);
  await admin('team', 'remove', 'gone');
  await admin('team', 'add', 'later', `--out=${at('later')}`);
  await admin('user', 'delete', 'client');

  await cluster.wipe('a');
  const flags = [`--cluster-file=${cluster.memberFile}`, '--name=a', `--data-dir=${cluster.dataDir('a')}`];
  expect((await runProgram(['restore', at('backup.db'), ...flags])).lines.join()).toContain(
    'first run `leasehold init --start-over',
  );
  const output = cluster.init('--start-over', '--found-within=0');
  expect(await runProgram(['restore', at('backup.db'), ...flags])).toMatchObject({ code: 0 });
  await restart();
  expect(await works('leaked', 'gone', 'client')).toEqual([false, false, false]);
  expect(await listStates()).toEqual(['billing ended', 'gone ended']);
  expect(await runPrinted(output)).toMatchObject({ code: 1, err: expect.stringContaining('file: billing, gone.') });

  const { out } = await runPrinted(output, 'billing', 'later');
  expect(out).toMatch(/Added later.*no working file: gone\..*shared client.json still reaches everything/s);
  await runPrinted(output);
  expect(existsSync(at('keys/teams/gone'))).toBe(false);
  expect(await works('keys/teams/billing', 'keys/teams/later')).toEqual([true, true]);
  expect(await works('leaked', 'gone', 'client')).toEqual([false, false, false]);
  expect((await cluster.client({ clusterFile: at('keys/teams/billing/client.json') }).get('kept')).text).toBe('yes');
  expect(await admin('team', 'list')).toMatch(/^billing .* works .*\ngone .* no longer works .*\nlater .* works /m);
});

test('A3: the withdrawn shared file stays withdrawn after a start-over, also in the middle of a rotation', async () => {
  const { cluster, at, admin, works, restart, runPrinted } = await start();
  await admin('team', 'add', 'billing', `--out=${at('billing')}`);
  await admin('cert', `--out=${cluster.folder}`);
  await admin('user', 'delete', 'client');
  cluster.init('--rotate');
  const output = cluster.init('--start-over');
  await restart();
  expect(await works('client')).toEqual([false]);
  const { out } = await runPrinted(output, 'billing');
  expect(out).toMatch(/Enabled authentication.*Added billing.*shared client.json has not been used/s);
  expect(await works('client', 'billing', 'keys/teams/billing')).toEqual([false, false, true]);
});

test('the first team ends a shared file that has not been used, and the printed commands admit it again', async () => {
  const { at, run, admin, works, restart } = await start();
  // The test's own readiness check has used the file.
  await restart();
  const output = await admin('team', 'add', 'billing', `--out=${at('billing')}`);
  const refusal = await runLeasectl([`--cluster-file=${at('keys/client.json')}`, 'get', 'a']);
  expect(refusal.err).toContain("shared client file is no longer valid; use a team's file");
  for (const [, command] of output.matchAll(/^ {2}leasectl \S+ (user .*)/gm)) await run(...command.split(' '));
  expect(await works('keys')).toEqual([true]);
});

test('the first team keeps the shared file in a cluster with keys, whose members may have forgotten its use', async () => {
  const { at, admin, works, restart } = await start();
  await runLeasectl([`--cluster-file=${at('keys/client.json')}`, 'put', 'nightly', 'done']);
  await restart();
  await admin('team', 'add', 'billing', `--out=${at('billing')}`);
  expect(await works('keys')).toEqual([true]);
});

test('a withdrawal names the member from which a forced start would undo it', async () => {
  const { cluster, at, admin } = await start(['a', 'b', 'c']);
  await admin('team', 'add', 'billing', `--out=${at('v1')}`);
  expect(await admin('team', 'rekey', 'billing', `--out=${at('v2')}`)).not.toContain('force');
  await cluster.kill('c');
  await cluster.client({ timeout: '30s' }).get('a');
  expect(await admin('team', 'remove', 'billing')).toContain('c does not respond. If you force a new cluster from it');
});

test('A3: a copy of the directory readmits no withdrawn file', async () => {
  const { cluster, at, admin, works, restart, listStates } = await start();
  await admin('team', 'add', 'shop', `--out=${at('leaked')}`);
  await cluster.kill('a');
  cpSync(cluster.dataDir('a'), at('copy'), { recursive: true });
  await restart();
  await admin('team', 'rekey', 'shop', `--out=${at('lost')}`);
  await cluster.wipe('a');
  cpSync(at('copy'), cluster.dataDir('a'), { recursive: true });
  await restart();
  expect(await works('leaked')).toEqual([false]);
  await expect.poll(listStates).toEqual([]);
  await admin('team', 'add', 'shop', `--out=${at('shop')}`);
  expect(await works('leaked', 'shop')).toEqual([false, true]);
});

test('the command that `init --update` prints gives each team the new addresses, for its newest user', async () => {
  const { cluster, at, run, admin, works, restart, listStates, runPrinted } = await start();
  await admin('team', 'add', 'billing', `--out=${at('v1')}`);
  await admin('team', 'rekey', 'billing', `--out=${at('v2')}`, '--overlap');
  await admin('team', 'add', 'shop', `--out=${at('keys/teams/shop')}`);
  await cluster.assign('a');
  await restart();
  expect(await works('keys/teams/shop')).toEqual([false]);
  expect(await runPrinted(cluster.init('--update'))).toMatchObject({ code: 0 });
  await admin('team', 'rekey', 'billing', '--finish');
  expect(await works('keys/teams/billing', 'keys/teams/shop')).toEqual([true, true]);
  expect(await listStates()).toEqual(['billing current', 'shop current']);

  const shared = readFileSync(cluster.clientFile, 'utf8');
  expect((await run('team', 'reissue', 'keys', `--out=${cluster.folder}`)).err).toContain('is not a file of the team');
  expect([readFileSync(cluster.clientFile, 'utf8'), (await listStates()).length]).toEqual([shared, 2]);
});

test('a team follows a rotation under load, and `team list` marks one that has missed it', async () => {
  const { cluster, at, admin, works, listStates, runPrinted } = await start();
  await admin('team', 'add', 'billing', `--out=${at('keys/teams/billing')}`);
  await admin('team', 'add', 'shop', `--out=${at('shop')}`);
  const load = await startLoad(cluster.client({ clusterFile: at('keys/teams/billing/client.json') }));
  const output = cluster.init('--rotate');
  cluster.copyFileTo('a');
  await cluster.logs('a', 'accepts the old and the new secret');
  expect(await listStates()).toEqual(['billing rotating', 'shop rotating']);
  expect(await runPrinted(output, 'billing')).toMatchObject({ code: 0 });
  expect(await listStates()).toEqual(['billing rotating', 'billing current', 'shop rotating']);
  cluster.init('--finish-rotation');
  cluster.copyFileTo('a');
  await expect.poll(() => works('shop'), { timeout: 30_000 }).toEqual([false]);
  expect(await listStates()).toEqual(['billing current', 'shop ended']);
  expect((await load.finish()).failures).toEqual([]);
});

test('a team from 0.6, whose user does not record its CA, is reissued for as long as its file must work', async () => {
  const { cluster, at, admin, works, listStates, runPrinted } = await start();
  await admin('team', 'add', 'billing', `--out=${at('billing')}`);
  await admin('role', 'delete', /^signed-by-.*/m.exec(await admin('role', 'list'))[0]);
  expect(await listStates()).toEqual(['billing current']);
  expect(await runPrinted(cluster.init('--rotate'))).toMatchObject({ code: 0 });
  expect(await works('billing', 'keys/teams/billing')).toEqual([true, true]);
  cluster.copyFileTo('a');
  await cluster.logs('a', 'accepts the old and the new secret');
  cluster.init('--finish-rotation');
  expect(await listStates()).toEqual(['billing unknown', 'billing current']);
});

test('the files from a start-over by 0.6, which kept the secret, keep working', async () => {
  const { cluster, at, run, admin, works, restart } = await start();
  const file = toMemberFile(readClusterFile(cluster.memberFile));
  const [member, client] = [
    { ...file.member, epoch: 1 },
    { ...file.client, epoch: 1 },
  ];
  writeFileSync(cluster.memberFile, formatMemberFile({ ...file, member, client }));
  expect((await run('get', 'a')).err).toContain('this member is from before the --start-over');
  await restart();
  expect(await works('keys')).toEqual([true]);
  await admin('team', 'add', 'billing', `--out=${at('billing')}`);
  expect(await works('keys', 'billing')).toEqual([true, true]);
});

/**
 * Follows the guide to building a service, with the packed library, real members, PostgreSQL and Prometheus. Only the
 * ports differ from the page. Then checks what the page says about its service and its transaction helper.
 * @module-tag slow
 * @module-tag linux
 */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { startPostgres } from '../../scripts/bench/peer-servers.ts';
import { MissingPrerequisite } from '../../scripts/compat/client.ts';
import { root } from '../../scripts/steps.ts';
import { freePorts } from '../../src/platform/free-ports.ts';
import { tempDir } from '../support/temp.ts';
import { openShell } from './shell.ts';

const page = readFileSync(join(root, 'docs/learn/service.md'), 'utf8');
const exec = promisify(execFile);
const poll = (read) => expect.poll(read, { timeout: 120_000, interval: 200 });

/** Returns the variables for the clients of a new server. */
async function startDatabase(skip) {
  const server = await startPostgres().catch((error) => {
    if (error instanceof MissingPrerequisite) skip(error.message);
    throw error;
  });
  onTestFinished(() => server.stop());
  const [PGHOST, PGPORT] = server.endpoints[0].split(':');
  return { PGHOST, PGPORT, PGUSER: 'bench', PGDATABASE: 'postgres' };
}

/** Saves the page's files, types its commands, and waits for the output that it shows. */
async function followGuide(database) {
  const documentedPorts = [2379, 2381, 2383, 8001, 8002, 9090];
  const free = await freePorts(documentedPorts.length, 2);
  const ports = Object.fromEntries(documentedPorts.map((port, i) => [port, free[i]]));
  const text = page
    .replace(/\b\d{4}\b/g, (number) => ports[number] ?? number)
    .replace('npm pack', `npm pack --ignore-scripts '${root}'`);

  const folder = tempDir('leasehold-service-');
  const project = join(folder, 'shop');
  mkdirSync(join(folder, 'clone'));
  const env = { ...process.env, ...database, npm_config_prefer_offline: 'true', npm_config_audit: 'false' };
  const shell = openShell(join(folder, 'clone'), env);
  shell.type('trap \'echo "failed: $BASH_COMMAND"\' ERR\n');
  const run = async (commands) => {
    shell.output = '';
    shell.type(`${commands}\necho "block ended"\n`);
    await poll(() => shell.output).toContain('block ended');
    expect(shell.output).not.toMatch(/^failed: /m);
    return shell.output;
  };

  for (const [, file, language, block] of text.matchAll(
    /(?:Save this.* as `(\S+)`.*\n\n)?^```(\w+)\n([\s\S]*?)^```$/gm,
  )) {
    if (file !== undefined) writeFileSync(join(project, file), block);
    else if (language === 'sh') await run(block);
    else for (const line of block.trimEnd().split('\n')) await poll(() => shell.output).toContain(line);
  }
  const sql = async (query) => (await exec('psql', ['-Atc', query], { env })).stdout.trim();
  const charge = (port, path) => fetch(`http://localhost:${ports[port]}/charge/${path}`, { method: 'POST' });
  return { project, env, ports, shell, run, sql, charge };
}

async function checkTypes({ project, run }) {
  await run('npm install --save-dev @types/pg');
  const compiler = join(root, 'node_modules/@typescript/native/bin/tsc');
  const flags = '--noEmit --strict --skipLibCheck --module nodenext --target esnext --types node';
  const args = [compiler, ...flags.split(' '), '--allowImportingTsExtensions', 'service.ts'];
  expect(spawnSync(process.execPath, args, { cwd: project, encoding: 'utf8' })).toMatchObject({
    stdout: '',
    status: 0,
  });
}

/** Two instances charge one account at once, and lose no update. Starts the first instance again. */
async function checkContention({ run, sql, charge }) {
  await run(`PORT=$FIRST_PORT node service.ts & FIRST=$!
    curl -s --retry 10 --retry-connrefused localhost:$FIRST_PORT`);
  const responses = await Promise.all(Array.from({ length: 20 }, (_, i) => charge(8001 + (i % 2), 'bob/1')));
  expect(responses.map(({ status }) => status)).toEqual(Array(20).fill(200));
  expect(await sql("select cents from accounts where customer = 'bob'")).toBe('20');
}

/** The first instance is paused inside its transaction, where it has locked the rows of the fence and the account. */
async function checkPausedHolder({ env, run, sql, charge }) {
  // A lock on the table of the transaction's last statement keeps it there until the instance is paused.
  const blocker = spawn('psql', [], { env });
  onTestFinished(() => void blocker.kill());
  blocker.stdin.write('begin; lock table receipts;\n');
  const count = (rows) => sql(`select count(*) from ${rows}`);
  await poll(() => count("pg_locks where relation = 'receipts'::regclass and mode = 'AccessExclusiveLock'")).toBe('1');
  const stalled = charge(8001, 'ada/7');
  await poll(() => count("pg_stat_activity where query like 'insert into receipts%' and state = 'active'")).toBe('1');
  await run('kill -STOP $FIRST');
  blocker.stdin.end('commit;\n');

  const successor = charge(8002, 'ada/1').then((response) => response.text());
  await poll(() => sql("select cents from accounts where customer = 'ada'")).toBe('1001');
  expect(await successor).toBe('total 1001\n');
  await run('kill -CONT $FIRST');
  expect((await stalled).status).toBe(503);
  expect(await (await charge(8001, 'ada/1')).text()).toBe('total 1002\n');
}

/** Each case begins a transaction with the token 1, and misbehaves in it. Its successor has the token 2. */
const helperCases = `
  import { setTimeout as sleep } from 'node:timers/promises';
  import { pool, transaction } from './db.ts';
  const holder = (token, held = () => true) => ({ token, held });
  const outcome = (promise) => promise.then(() => 'committed', (error) => error.message);
  async function misbehave(name, work, held) {
    const begun = Promise.withResolvers();
    const first = outcome(transaction(name, holder(1n, held), (query) => (begun.resolve(), work(query))));
    await begun.promise;
    console.log(name, await outcome(transaction(name, holder(2n), async () => {})));
    return first;
  }
  let held = true;
  const outcomes = await Promise.all([
    misbehave('slow', (query) => query('select pg_sleep(1000)')),
    misbehave('swallowed', (query) => query('select 1 / 0').catch(() => {})),
    misbehave('busy', async (query) => {
      for (let i = 0; ; i++, held = i < 5) await query('select pg_sleep(0.1)');
    }, () => held),
  ]);
  console.log([...outcomes, await outcome(transaction('slow', holder(1n), async () => {}))].join('\\n'));
  await pool.end();`;

const pausedReader = `
  import { transaction } from './db.ts';
  await transaction('reader', { token: 1n, held: () => true }, (query) => {
    setTimeout(() => process.kill(process.pid, 'SIGSTOP'), 100);
    return query("select pg_sleep(case n when 1 then 1 else 0 end), repeat('x', 100000) from generate_series(1, 10000) n");
  });`;

/** The value is too large for the socket's buffers, so the process stops in the middle of sending it. */
const pausedSender = `
  import { transaction } from './db.ts';
  await transaction('sender', { token: 1n, held: () => true }, (query) => {
    setImmediate(() => process.kill(process.pid, 'SIGSTOP'));
    return query('select length($1::text) as sent', ['x'.repeat(20e6)]);
  });`;

const sendersSuccessor = `
  import { pool, transaction } from './db.ts';
  await transaction('sender', { token: 2n, held: () => true }, async () => {});
  await pool.end();`;

async function checkHelper({ project, env, sql }) {
  const options = { cwd: project, env, timeout: 120_000 };
  const { stdout } = await exec(process.execPath, ['--input-type=module', '-e', helperCases], options);
  expect(stdout.trimEnd().split('\n').sort()).toEqual([
    'a statement failed, so the transaction was rolled back',
    'busy committed',
    'canceling statement due to statement timeout',
    'slow committed',
    'swallowed committed',
    'the lock busy is lost',
    'the lock slow has a later holder',
  ]);

  const reader = spawn(process.execPath, ['--input-type=module', '-e', pausedReader], { cwd: project, env });
  onTestFinished(() => void reader.kill('SIGKILL'));
  // A transaction that `statement_timeout` has aborted keeps its connection, but has no ID and no locks.
  const waits = () =>
    sql("select wait_event from pg_stat_activity where query like 'select pg_sleep(case%' and backend_xid is not null");
  await poll(waits).toBe('ClientWrite');
  await poll(waits).toBe('');

  const sender = spawn(process.execPath, ['--input-type=module', '-e', pausedSender], { cwd: project, env });
  onTestFinished(() => void sender.kill('SIGKILL'));
  await poll(() => sql("select state, wait_event from pg_stat_activity where query like 'select length%'")).toBe(
    'active|ClientRead',
  );
  await exec(process.execPath, ['--input-type=module', '-e', sendersSuccessor], options);
  expect(await sql("select token from fences where name = 'sender'")).toBe('2');
}

async function checkAlert({ ports, run, charge }) {
  const ask = (path) =>
    fetch(`http://localhost:${ports[9090]}/api/v1/${path}`).then(async (response) => (await response.json()).data);
  await poll(async () => (await ask('query?query=sum(up)')).result[0]?.value[1]).toBe('3');
  await run('kill %3');
  expect(await (await charge(8002, 'eve/1')).text()).toBe('total 1\n');
  await poll(async () => (await ask('alerts')).alerts.map(({ labels }) => labels)).toContainEqual(
    expect.objectContaining({ alertname: 'LeaseholdMemberDown', instance: `localhost:${ports[2383]}` }),
  );
}

test('the guide works as written, and its service survives a stalled holder', { timeout: 900_000 }, async ({
  skip,
}) => {
  if (spawnSync('prometheus', ['--version']).status !== 0) skip('Prometheus is not installed (apt: prometheus)');
  const guide = await followGuide(await startDatabase(skip));
  const { project, ports, run, sql } = guide;
  expect(readdirSync(join(project, 'backups'))).toHaveLength(1);
  await poll(async () => (await run('leasectl locks')).match(/^partitions:receipts\/16\/\d+ /gm)).toHaveLength(16);
  expect(await run('leasectl --cluster-file=keys/member.json locks')).toMatch(/^billing\/partitions:receipts\//m);
  await checkTypes(guide);

  await run(`FIRST_PORT=${ports[8001]}`);
  await checkContention(guide);
  await checkPausedHolder(guide);
  await checkHelper(guide);
  await checkAlert(guide);
  await poll(() => sql('select count(*), bool_and(sent) from receipts')).toBe('25|t');
  await poll(() => sql('select count(*) > 0 from reports')).toBe('t');
  expect(await run('leasectl jobs')).toMatch(/^\S*report +ok /m);

  await run('kill $FIRST $SECOND; wait $FIRST; wait $SECOND');
  expect(await run('leasectl locks')).not.toMatch(/partitions:|customer\//);
});

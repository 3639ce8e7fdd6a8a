/**
 * Patroni, which elects a PostgreSQL primary with a leased key. Two servers must survive the failure of the store's
 * leader, and then of the primary.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import {
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { mountSmallDisk, unmount, writeBallast } from '../../../cluster/chaos/small-disk.ts';
import { until } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { cacheDir, findEtcd } from '../../etcd/program.ts';
import { cachedBuild, runCommand } from '../build-cache.ts';
import { Checks } from '../checks.ts';
import { killOnExit } from '../child-processes.ts';
import { type Check, type Client, type Log, MissingPrerequisite } from '../client.ts';
import { Cluster } from '../cluster.ts';
import { type Credentials, password } from '../credentials.ts';
import { findUnprivilegedUser, postgresBin } from '../postgres.ts';

const version = '5.0.0';

export const patroni: Client = {
  name: 'patroni',
  version,
  what: 'two PostgreSQL servers, one primary; leader failure and primary failover',
  prepare: async () => {
    const tools = await installTools();
    return async (cluster, log) => {
      const faults: Faults = {
        timing: { ttl: 20, retry_timeout: 5 },
        outage: { name: 'leader killed', cause: () => cluster.killLeader() },
        beforeFailover: () => cluster.restartKilled(),
      };
      return runChecks(tools, cluster, faults, log);
    };
  },
};

export const patroniMigration: Client = {
  name: 'patroni-migration',
  version,
  what: 'keeps its primary through a migration from etcd, and fails over while one disk is full',
  members: 0,
  isLeaseholdOnly: true,
  prepare: async () => {
    if (process.getuid?.() !== 0) throw new MissingPrerequisite('only root may mount a small disk');
    const tools = await installTools();
    return async ({ server, folder }, log) => {
      const disk = join(folder, 'n1');
      const problem = mountSmallDisk(disk);
      if (problem !== undefined) throw new Error(problem);
      let cluster: Cluster | undefined;
      try {
        const etcd = await Cluster.start({ name: 'etcd', command: [findEtcd(process.env, cacheDir).program] });
        cluster = etcd;
        const faults: Faults = {
          timing: { ttl: 45, retry_timeout: 20 },
          outage: { name: 'migrated', cause: () => etcd.migrateTo(server, folder) },
          beforeFailover: async () => void writeBallast(disk),
        };
        return await runChecks(tools, etcd, faults, log);
      } finally {
        log(cluster?.logTails() ?? '');
        await cluster?.stop();
        unmount(disk);
      }
    };
  },
};

interface Faults {
  /** Patroni's settings, in seconds. */
  readonly timing: { readonly ttl: number; readonly retry_timeout: number };
  /** It must not change the primary. */
  readonly outage: { readonly name: string; cause(): Promise<void> };
  beforeFailover(): Promise<void>;
}

async function installTools(): Promise<Tools> {
  const bin = postgresBin();
  const user = await findUnprivilegedUser();
  // The user that runs PostgreSQL may not be able to read this user's Python.
  const python = existsSync('/usr/bin/python3') ? '/usr/bin/python3' : 'python3';
  // If that Python has pyOpenSSL, urllib3 checks certificates with it, and then needs idna.
  const requirements = [`patroni[etcd3]==${version}`, 'psycopg2-binary', 'idna'];
  const folder = await cachedBuild('patroni', [python, ...requirements], async (buildDir) => {
    const pip = ['-m', 'pip', '--python', python, 'install', '--quiet', '--disable-pip-version-check'];
    await runCommand('python3', [...pip, '--target', join(buildDir, 'packages'), ...requirements]);
  });
  const env = { PATH: process.env['PATH'], PYTHONPATH: join(folder, 'packages'), PYTHONDONTWRITEBYTECODE: '1' };
  return { bin, user, python, env };
}

interface Tools {
  readonly bin: string;
  readonly user: { readonly uid: number; readonly gid: number } | undefined;
  readonly python: string;
  readonly env: NodeJS.ProcessEnv;
}

/** Copies the certificate into a folder that PostgreSQL's user may read, and returns the settings for it. */
function tlsSettings({ files }: Credentials, folder: string, { user }: Tools): object {
  const copied = Object.entries(files).map(([name, file]) => {
    const copy = join(folder, `${name}.pem`);
    copyFileSync(file, copy);
    if (user !== undefined) chownSync(copy, user.uid, user.gid);
    return [name, copy];
  });
  return { protocol: 'https', username: 'app', password, ...Object.fromEntries(copied) };
}

class PatroniServer {
  readonly name: string;
  readonly #tools: Tools;
  readonly #folder: string;
  readonly #port: number;
  #process: ChildProcess | undefined;

  constructor(
    name: string,
    tools: Tools,
    folder: string,
    ports: readonly [number, number],
    { endpoints, credentials }: Cluster,
    timing: Faults['timing'],
  ) {
    this.name = name;
    this.#tools = tools;
    this.#folder = join(folder, name);
    this.#port = ports[0];
    mkdirSync(this.#folder);
    const [rest, database] = ports.map((port) => `127.0.0.1:${port}`);
    const settings = {
      scope: 'compat',
      name,
      restapi: { listen: rest, connect_address: rest },
      etcd3: { hosts: endpoints, ...(credentials === undefined ? {} : tlsSettings(credentials, this.#folder, tools)) },
      bootstrap: { dcs: { ...timing, loop_wait: 2 }, initdb: [{ encoding: 'UTF8' }] },
      postgresql: {
        listen: database,
        connect_address: database,
        data_dir: join(this.#folder, 'data'),
        bin_dir: tools.bin,
        pgpass: join(this.#folder, 'pgpass'),
        parameters: { unix_socket_directories: this.#folder, shared_buffers: '16MB' },
        pg_hba: ['local all all trust', 'host all all 127.0.0.1/32 trust', 'host replication all 127.0.0.1/32 trust'],
        authentication: { superuser: { username: 'postgres' }, replication: { username: 'copies' } },
      },
    };
    // JSON is valid YAML.
    writeFileSync(join(this.#folder, 'patroni.yml'), JSON.stringify(settings));
    if (tools.user !== undefined) chownSync(this.#folder, tools.user.uid, tools.user.gid);
  }

  start(log: Log): void {
    const { python, env, user } = this.#tools;
    const options = { env: { ...env, HOME: this.#folder }, cwd: this.#folder, ...user, stdio: 'pipe' } as const;
    const child = killOnExit(spawn(python, ['-m', 'patroni', 'patroni.yml'], options));
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => log(`${this.name} ${chunk}`));
    }
    child.on('error', (error) => log(`${this.name} ${error.message}\n`));
    this.#process = child;
  }

  /** `primary` and `replica` mean that the server works. */
  async role(): Promise<string> {
    try {
      const response = await fetch(`http://127.0.0.1:${this.#port}/patroni`, { signal: AbortSignal.timeout(3_000) });
      const { role, state } = (await response.json()) as { readonly role: string; readonly state: string };
      return ['running', 'streaming'].includes(state) ? role : state;
    } catch {
      return 'silent';
    }
  }

  /** Kills both processes, as when a machine fails. */
  async kill(): Promise<void> {
    const child = this.#process;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const exited = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGKILL');
    await exited;
    const file = join(this.#folder, 'data/postmaster.pid');
    const database = existsSync(file) ? Number(readFileSync(file, 'utf8').split('\n')[0]) : 0;
    // SIGQUIT ends it immediately, with its child processes.
    if (database > 0) process.kill(database, 'SIGQUIT');
  }
}

async function runChecks(
  tools: Tools,
  cluster: Cluster,
  { timing, outage, beforeFailover }: Faults,
  log: Log,
): Promise<readonly Check[]> {
  const folder = mkdtempSync(join(tmpdir(), 'compat-patroni-'));
  if (tools.user !== undefined) chownSync(folder, tools.user.uid, tools.user.gid);
  const [a = 0, b = 0, c = 0, d = 0] = await freePorts(4);
  const servers = [
    new PatroniServer('one', tools, folder, [a, b], cluster, timing),
    new PatroniServer('two', tools, folder, [c, d], cluster, timing),
  ];
  const roles = (): Promise<readonly string[]> => Promise.all(servers.map((server) => server.role()));
  const hasRoles = async (...expected: readonly string[]): Promise<boolean> => {
    const seen = await roles();
    return String([...seen].sort()) === String(expected);
  };
  const checks = new Checks();
  try {
    for (const server of servers) server.start(log);
    // A check that fails on etcd too is ignored, so a Patroni that cannot start would pass. This ends the run instead.
    await until(() => hasRoles('primary', 'replica'), 'one leads and one follows', 120_000, 100);
    const before = await roles();
    const seconds = timing.ttl + 5;
    const unchanged = checks.check(`${outage.name}: the primary is unchanged for ${seconds} s`, async () => {
      for (let i = 0; i < 5 * seconds; i++) {
        const now = await roles();
        if (String(now) !== String(before)) throw new Error(`from ${before} to ${now}`);
        await pause(200);
      }
    });
    await Promise.all([unchanged, outage.cause()]);
    await beforeFailover();
    await checks.check('primary killed: the other one takes over', async () => {
      await servers[before.indexOf('primary')]?.kill();
      return until(() => hasRoles('primary', 'silent'), 'it is primary', 60_000, 100);
    });
    return checks.all;
  } finally {
    await Promise.all(servers.map((server) => server.kill()));
    await pause(500);
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Starts the servers that the benchmarks of locks and schedules compare with leasehold and etcd. */
import { type SpawnOptions, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from '../../cluster/launcher/poll.ts';
import { freePorts } from '../../src/platform/free-ports.ts';
import { MissingPrerequisite } from '../compat/client.ts';
import { findUnprivilegedUser, postgresBin } from '../compat/postgres.ts';

export interface Servers {
  /** `host:port` of each server. */
  readonly endpoints: readonly string[];
  stop(): Promise<void>;
}

interface Program {
  readonly command: string;
  readonly args: readonly string[];
  readonly options?: SpawnOptions;
  /** A command that succeeds once the program serves. */
  readonly probe: readonly [string, ...string[]];
}

const startMsMax = 30_000;

/** Independent servers that sync every write. Redlock requires three. */
export async function startRedis(count = 3): Promise<Servers> {
  if (spawnSync('redis-server', ['--version']).error !== undefined) {
    throw new MissingPrerequisite("there is no Redis server; install Debian's redis-server");
  }
  const folder = mkdtempSync(join(tmpdir(), 'bench-redis-'));
  const ports = await freePorts(count);
  const programs = ports.map((port): Program => {
    const dir = join(folder, `${port}`);
    mkdirSync(dir);
    const durability = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
    const args = ['--bind', '127.0.0.1', '--port', `${port}`, '--dir', dir, ...durability];
    return { command: 'redis-server', args, probe: ['redis-cli', '-p', `${port}`, 'ping'] };
  });
  return await run(programs, ports, folder);
}

/** One server. Advisory locks are kept in memory only. */
export async function startPostgres(): Promise<Servers> {
  const bin = postgresBin();
  const user = await findUnprivilegedUser();
  const folder = mkdtempSync(join(tmpdir(), 'bench-postgres-'));
  if (user !== undefined) chownSync(folder, user.uid, user.gid);
  const options = { ...user, cwd: folder };
  const init = spawnSync(join(bin, 'initdb'), ['--username=bench', '--auth=trust', '--no-sync', 'data'], options);
  if (init.status !== 0) throw new MissingPrerequisite(`initdb failed: ${init.stderr}`);
  const ports = await freePorts(1);
  const address = ['-h', '127.0.0.1', '-p', `${ports[0]}`];
  const args = ['-D', 'data', ...address, '-k', folder, '-N', '250'];
  return await run(
    [{ command: join(bin, 'postgres'), args, options, probe: [join(bin, 'pg_isready'), ...address] }],
    ports,
    folder,
  );
}

async function run(programs: readonly Program[], ports: readonly number[], folder: string): Promise<Servers> {
  const children = programs.map(({ command, args, options }) => spawn(command, args, { ...options, stdio: 'ignore' }));
  const exits = children.map((child) => once(child, 'exit'));
  const stop = async (): Promise<void> => {
    for (const child of children) child.kill('SIGINT');
    await Promise.allSettled(exits);
    rmSync(folder, { recursive: true, force: true });
  };
  try {
    for (const {
      command,
      probe: [program, ...args],
    } of programs) {
      await until(() => spawnSync(program, args).status === 0, `the start of ${command}`, startMsMax);
    }
  } catch (error) {
    await stop();
    throw error;
  }
  return { endpoints: ports.map((port) => `127.0.0.1:${port}`), stop };
}

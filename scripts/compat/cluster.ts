/**
 * Three members of leasehold or etcd, started by the same command line. Clients get only their client ports. Owns their processes and data.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { clientTarget, freeLayout, memberFlagsOf, type Place } from '../../cluster/layout.ts';
import { commandOn } from '../../cluster/machines.ts';
import { metric, page } from '../../cluster/member-process.ts';
import { ask } from './gateway.ts';
import { type Guard, Guarded } from './guard.ts';
import { owned } from './owned.ts';

/** The system to run: a command that takes etcd's flags. */
export interface Server {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
}

const startMsMax = 60_000;

export class Cluster {
  readonly server: Server;
  /** `host:port` of each member. */
  readonly endpoints: readonly string[];
  readonly folder: string;
  /** Certificates and users, if clients need them. */
  readonly guarded: Guarded | undefined;
  readonly #places: readonly Place[];
  readonly #flags: readonly (readonly string[])[];
  readonly #processes: (ChildProcess | undefined)[] = [];
  /** Index of the member that `killLeader` killed. */
  #killed: number | undefined;

  private constructor(
    server: Server,
    { folder, guarded }: Pick<Cluster, 'folder' | 'guarded'>,
    places: readonly Place[],
    flags: readonly (readonly string[])[],
  ) {
    this.server = server;
    this.folder = folder;
    this.endpoints = places.map(clientTarget);
    this.#places = places;
    this.guarded = guarded;
    this.#flags = flags;
  }

  /** Resolves when all members serve. Without `guard` they let everybody in. */
  static async start(server: Server, members = 3, guard?: Guard, extraFlags: readonly string[] = []): Promise<Cluster> {
    const folder = mkdtempSync(join(tmpdir(), 'compat-'));
    const places = await freeLayout(members, folder);
    const names = places.map(({ name }) => name);
    const guarded = guard === undefined ? undefined : new Guarded(folder, names, guard);
    const scheme = guard === undefined ? 'http' : 'https';
    const flags = places.map((place) => [
      ...memberFlagsOf(place, places, { token: folder, scheme }),
      ...(guarded?.flagsOf(place.name) ?? []),
      ...extraFlags,
    ]);
    const cluster = new Cluster(server, { folder, guarded }, places, flags);
    try {
      for (const i of cluster.endpoints.keys()) cluster.#start(i);
      for (const i of cluster.endpoints.keys()) await cluster.#serves(i);
      await guarded?.addUsers(cluster.endpoints[0] as string);
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** Resolves when each member stores data in the format of its own version. etcd begins with that of 3.5, and follows seconds later. */
  async versionsKnown(): Promise<void> {
    const endMs = performance.now() + startMsMax;
    for (const i of this.endpoints.keys())
      while (!(await this.#storesAsItself(i))) {
        if (performance.now() > endMs)
          throw new Error(`${this.server.name} keeps an old storage version:\n${this.logTails()}`);
        await pause(50);
      }
  }

  /** The ports, files and process ID of a running member. */
  member(index: number): Place & { readonly pid: number } {
    const pid = this.#processes[index]?.pid;
    if (pid === undefined) throw new Error(`member ${index + 1} of ${this.server.name} is not running`);
    return { ...(this.#places[index] as Place), pid };
  }

  /** Sends SIGKILL, as when a machine fails. */
  async killLeader(): Promise<void> {
    const leader = await this.leader();
    await this.#kill(leader);
    this.#killed = leader;
  }

  /** Restarts the killed member; resolves when it serves. */
  async restartKilled(): Promise<void> {
    if (this.#killed === undefined) return;
    this.#start(this.#killed);
    await this.#serves(this.#killed);
    this.#killed = undefined;
  }

  /** The last lines of the members' logs. */
  logTails(): string {
    return this.endpoints
      .map((endpoint, i) => `${this.server.name} at ${endpoint}:\n${this.#log(i).split('\n').slice(-40).join('\n')}`)
      .join('\n');
  }

  async stop(): Promise<void> {
    await Promise.all(this.endpoints.map((_, i) => this.#kill(i)));
    rmSync(this.folder, { recursive: true, force: true });
  }

  #start(member: number): void {
    const log = openSync(join(this.folder, `n${member + 1}.log`), 'a');
    const [program = '', ...args] = commandOn(`n${member + 1}`, this.server.command);
    const child = owned(spawn(program, [...args, ...(this.#flags[member] ?? [])], { stdio: ['ignore', log, log] }));
    child.on('error', () => {});
    closeSync(log);
    this.#processes[member] = child;
  }

  async #kill(member: number): Promise<void> {
    const child = this.#processes[member];
    this.#processes[member] = undefined;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const gone = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGKILL');
    await gone;
  }

  async #serves(member: number): Promise<void> {
    const endMs = performance.now() + startMsMax;
    while (!(await this.#isHealthy(member))) {
      const child = this.#processes[member];
      if (performance.now() > endMs || child === undefined || child.exitCode !== null)
        throw new Error(`${this.server.name} does not serve:\n${this.#log(member).split('\n').slice(-20).join('\n')}`);
      await pause(50);
    }
  }

  async #isHealthy(member: number): Promise<boolean> {
    const answer = await page(this.#asked(member), 'health');
    return (await answer?.text().catch(() => ''))?.includes('"health":"true"') === true;
  }

  async #storesAsItself(member: number): Promise<boolean> {
    const status = await ask([this.endpoints[member] as string], 'maintenance/status', {}).catch(() => ({}));
    const { version, storageVersion } = status as Readonly<Record<string, unknown>>;
    const series = (text: unknown): string => String(text).split('.', 2).join('.');
    return version !== undefined && series(version) === series(storageVersion);
  }

  /** The index of the leader. */
  async leader(): Promise<number> {
    for (let tries = 0; tries < 400; tries++) {
      for (const i of this.endpoints.keys())
        if ((await metric(this.#asked(i), 'etcd_server_is_leader')) === 1) return i;
      await pause(50);
    }
    throw new Error(`${this.server.name} has no leader`);
  }

  #asked(member: number): Parameters<typeof page>[0] {
    return { endpoint: this.endpoints[member] as string, tls: this.guarded?.certificate.pem };
  }

  #log(member: number): string {
    return readFileSync(join(this.folder, `n${member + 1}.log`), 'utf8').trimEnd();
  }
}

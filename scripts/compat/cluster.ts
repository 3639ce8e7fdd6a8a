/** Starts and stops a cluster of leasehold or etcd, using the same flags for both, and manages its processes and data directories. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { buildMemberFlags, clientTarget, freeLayout, type MemberSpec } from '../../cluster/launcher/layout.ts';
import { fetchPage, metric } from '../../cluster/launcher/member-process.ts';
import { inNamespace } from '../../cluster/launcher/namespaces.ts';
import { PeerLinks } from '../../cluster/launcher/peer-links.ts';
import { killOnExit } from './child-processes.ts';
import { Credentials, type Security } from './credentials.ts';
import { postJson } from './gateway.ts';

/** The system to run: a command that takes etcd's flags. */
export interface Server {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
}

export interface ClusterOptions {
  /** Three by default. */
  readonly members?: number | undefined;
  /** Without it, the members accept any client. */
  readonly security?: Security | undefined;
  readonly extraFlags?: readonly string[];
  /** Routes peer traffic through proxies, for `partitionFollower`. etcd lacks the flag for that. */
  readonly isProxied?: boolean | undefined;
}

const startMsMax = 60_000;

export class Cluster {
  server: Server;
  /** `host:port` of each member. */
  readonly endpoints: readonly string[];
  readonly folder: string;
  /** Certificates and users, if clients need them. */
  readonly credentials: Credentials | undefined;
  readonly #layout: readonly MemberSpec[];
  #flags: readonly (readonly string[])[];
  readonly #links: PeerLinks | undefined;
  readonly #processes: (ChildProcess | undefined)[] = [];
  /** Index of the member that `killLeader` killed. */
  #killed: number | undefined;
  #partitionCount = 0;

  private constructor(
    server: Server,
    { folder, credentials }: Pick<Cluster, 'folder' | 'credentials'>,
    layout: readonly MemberSpec[],
    flags: readonly (readonly string[])[],
    links: PeerLinks | undefined,
  ) {
    this.server = server;
    this.folder = folder;
    this.endpoints = layout.map(clientTarget);
    this.#layout = layout;
    this.credentials = credentials;
    this.#flags = flags;
    this.#links = links;
  }

  /** Resolves when all members serve. */
  static async start(
    server: Server,
    { members = 3, security, extraFlags = [], isProxied = false }: ClusterOptions = {},
  ): Promise<Cluster> {
    const folder = mkdtempSync(join(tmpdir(), 'compat-'));
    const layout = await freeLayout(members, folder);
    const names = layout.map(({ name }) => name);
    const credentials = security === undefined ? undefined : new Credentials(folder, names, security);
    const scheme = security === undefined ? 'http' : 'https';
    const links = isProxied ? await PeerLinks.between(layout) : undefined;
    const flags = layout.map((member) => [
      ...buildMemberFlags(member, layout, { token: folder, scheme, dialPorts: links?.dialPorts(member.name) }),
      ...(credentials?.memberFlags(member.name) ?? []),
      ...extraFlags,
    ]);
    const cluster = new Cluster(server, { folder, credentials }, layout, flags, links);
    try {
      for (const i of cluster.endpoints.keys()) cluster.#start(i);
      for (const i of cluster.endpoints.keys()) await cluster.#waitUntilHealthy(i);
      await credentials?.addUsers(cluster.endpoints[0] as string);
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** Resolves when each member's storage version equals its own version. etcd starts with 3.5 and upgrades a few seconds later. */
  async waitForStorageVersion(): Promise<void> {
    const deadlineMs = performance.now() + startMsMax;
    for (const i of this.endpoints.keys())
      while (!(await this.#hasCurrentStorageVersion(i))) {
        if (performance.now() > deadlineMs)
          throw new Error(`${this.server.name} keeps an old storage version:\n${this.logTails()}`);
        await pause(50);
      }
  }

  /** The ports, files and process ID of a running member. */
  member(index: number): MemberSpec & { readonly pid: number } {
    const pid = this.#processes[index]?.pid;
    if (pid === undefined) throw new Error(`member ${index + 1} of ${this.server.name} is not running`);
    return { ...(this.#layout[index] as MemberSpec), pid };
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
    await this.#waitUntilHealthy(this.#killed);
    this.#killed = undefined;
  }

  /** Stops the leader's process until `endFault`. */
  async pauseLeader(): Promise<void> {
    this.#processes[await this.leader()]?.kill('SIGSTOP');
  }

  /** Cuts a follower off from its peers, but not from clients, until `endFault`. Every second partition resets the connections. */
  async partitionFollower(): Promise<void> {
    if (this.#links === undefined) throw new Error('a partition needs a cluster that was started with isProxied');
    const follower = this.member(((await this.leader()) + 1) % this.endpoints.length);
    this.#links.cut(follower.name, /* silent */ this.#partitionCount++ % 2 === 0);
  }

  /** Ends a pause or partition; resolves when all members serve. */
  async endFault(): Promise<void> {
    for (const child of this.#processes) child?.kill('SIGCONT');
    this.#links?.heal();
    for (const i of this.endpoints.keys()) await this.#waitUntilHealthy(i);
  }

  /** Replaces etcd with leasehold, as docs/operate/migrating-from-etcd.md describes. `parentDir` gets a folder for each member. */
  async migrateTo(server: Server, parentDir = join(this.folder, 'migrated')): Promise<void> {
    await Promise.all(this.endpoints.map((_, i) => this.#kill(i, 'SIGTERM')));
    const dataDirs = this.#layout.map(({ name }) => join(parentDir, name, 'data'));
    this.#flags = this.#flags.map((flags, i) => [...flags, `--data-dir=${dataDirs[i]}`]);
    this.server = server;
    const [program, ...args] = server.command;
    const convert = async (member: number, source: string) => {
      rmSync(dataDirs[member] as string, { recursive: true, force: true });
      const { stdout } = await promisify(execFile)(program, [
        ...args,
        'restore',
        source,
        '--migrate',
        ...(this.#flags[member] ?? []),
      ]);
      const [, state, index] = /state +(\w+) at etcd's index (\d+)/.exec(stdout) ?? [];
      return { source, state, index: Number(index) };
    };
    const results = await Promise.all(this.#layout.map(({ dataDir }, i) => convert(i, dataDir)));
    const latest = results.reduce((a, b) => (b.index > a.index ? b : a));
    await Promise.all(results.map(({ state }, i) => state === latest.state || convert(i, latest.source)));
    for (const i of this.endpoints.keys()) this.#start(i);
    for (const i of this.endpoints.keys()) await this.#waitUntilHealthy(i);
  }

  /** The last lines of the members' logs. */
  logTails(): string {
    return this.endpoints
      .map(
        (endpoint, i) => `${this.server.name} at ${endpoint}:\n${this.#readLog(i).split('\n').slice(-40).join('\n')}`,
      )
      .join('\n');
  }

  async stop(): Promise<void> {
    await Promise.all(this.endpoints.map((_, i) => this.#kill(i)));
    await this.#links?.close();
    rmSync(this.folder, { recursive: true, force: true });
  }

  #start(member: number): void {
    const log = openSync(join(this.folder, `n${member + 1}.log`), 'a');
    const [program = '', ...args] = inNamespace(`n${member + 1}`, this.server.command);
    const child = killOnExit(
      spawn(program, [...args, ...(this.#flags[member] ?? [])], { stdio: ['ignore', log, log] }),
    );
    child.on('error', () => {});
    closeSync(log);
    this.#processes[member] = child;
  }

  async #kill(member: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#processes[member];
    this.#processes[member] = undefined;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const exited = new Promise((resolve) => child.once('exit', resolve));
    child.kill(signal);
    await exited;
  }

  async #waitUntilHealthy(member: number): Promise<void> {
    const deadlineMs = performance.now() + startMsMax;
    while (!(await this.#isHealthy(member))) {
      const child = this.#processes[member];
      if (performance.now() > deadlineMs || child === undefined || child.exitCode !== null)
        throw new Error(
          `${this.server.name} does not serve:\n${this.#readLog(member).split('\n').slice(-20).join('\n')}`,
        );
      await pause(50);
    }
  }

  async #isHealthy(member: number): Promise<boolean> {
    const response = await fetchPage(this.#target(member), 'health');
    return (await response?.text().catch(() => ''))?.includes('"health":"true"') === true;
  }

  async #hasCurrentStorageVersion(member: number): Promise<boolean> {
    const status = await postJson([this.endpoints[member] as string], 'maintenance/status', {}).catch(() => ({}));
    const { version, storageVersion } = status as Readonly<Record<string, unknown>>;
    const series = (text: unknown): string => String(text).split('.', 2).join('.');
    return version !== undefined && series(version) === series(storageVersion);
  }

  /** The index of the leader. */
  async leader(): Promise<number> {
    for (let tries = 0; tries < 400; tries++) {
      for (const i of this.endpoints.keys())
        if ((await metric(this.#target(i), 'etcd_server_is_leader')) === 1) return i;
      await pause(50);
    }
    throw new Error(`${this.server.name} has no leader`);
  }

  #target(member: number): Parameters<typeof fetchPage>[0] {
    return { endpoint: this.endpoints[member] as string, tls: this.credentials?.certificate.pem };
  }

  #readLog(member: number): string {
    return readFileSync(join(this.folder, `n${member + 1}.log`), 'utf8').trimEnd();
  }
}

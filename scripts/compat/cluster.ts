/** A cluster of leasehold or etcd with the same flags for both, and the faults that clients are tested with. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ProcessCluster, proxyPeerLinks, temporaryClusterEnv } from '../../cluster/launcher/cluster.ts';
import { buildMemberFlags, clientTarget, freeLayout, type MemberSpec } from '../../cluster/launcher/layout.ts';
import { MemberProcess } from '../../cluster/launcher/member-process.ts';
import type { PeerLinks } from '../../src/platform/peer-links.ts';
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
  /** The same port for all members, which need network namespaces for that. By default, free ports. */
  readonly clientPort?: number;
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
  readonly #links: PeerLinks | undefined;
  #processes: ProcessCluster;
  readonly #killAll = (): void => this.#processes.kill();
  #killed: MemberProcess | undefined;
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
    this.#links = links;
    this.#processes = this.#spawn(flags);
    process.on('exit', this.#killAll);
  }

  /** Resolves when all members serve. */
  static async start(
    server: Server,
    { members = 3, security, clientPort, extraFlags = [], isProxied = false }: ClusterOptions = {},
  ): Promise<Cluster> {
    const folder = mkdtempSync(join(tmpdir(), 'compat-'));
    const layout = (await freeLayout(members, folder)).map((spec) => ({
      ...spec,
      clientPort: clientPort ?? spec.clientPort,
    }));
    const names = layout.map(({ name }) => name);
    const credentials = security === undefined ? undefined : new Credentials(folder, names, security);
    const scheme = security === undefined ? 'http' : 'https';
    const links = isProxied ? await proxyPeerLinks(layout) : undefined;
    const flags = layout.map((member) => [
      ...buildMemberFlags(member, layout, { token: folder, scheme, dialPorts: links?.dialPorts(member.name) }),
      ...(credentials?.memberFlags(member.name) ?? []),
      ...extraFlags,
    ]);
    const cluster = new Cluster(server, { folder, credentials }, layout, flags, links);
    try {
      await cluster.#processes.healthy(startMsMax);
      await credentials?.addUsers(cluster.endpoints[0] as string);
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** Resolves when each member's storage has its version. etcd starts with 3.5 and upgrades a few seconds later. */
  async waitForStorageVersion(): Promise<void> {
    for (const member of this.#processes.members) {
      await member.until(() => hasCurrentStorageVersion(member), 'the current storage version', startMsMax);
    }
  }

  member(index: number): MemberProcess {
    return this.#processes.members[index] as MemberProcess;
  }

  /** The index of the leader. */
  async leader(): Promise<number> {
    return this.#processes.members.indexOf(await this.#processes.leader(20_000));
  }

  /** Sends SIGKILL, as when a machine fails. */
  async killLeader(): Promise<void> {
    this.#killed = this.member(await this.leader());
    await this.#killed.stop('SIGKILL');
  }

  /** Restarts the killed member; resolves when it serves. */
  async restartKilled(): Promise<void> {
    this.#killed?.start();
    await this.#killed?.ready(startMsMax, 'health');
    this.#killed = undefined;
  }

  /** Stops the leader's process until `endFault`. */
  async pauseLeader(): Promise<void> {
    this.member(await this.leader()).signal('SIGSTOP');
  }

  /**
   * Cuts a follower off from its peers, but not from clients, until `endFault`. Every second partition resets the
   * connections.
   */
  async partitionFollower(): Promise<void> {
    if (this.#links === undefined) throw new Error('a partition needs a cluster that was started with isProxied');
    const follower = this.member(((await this.leader()) + 1) % this.endpoints.length);
    this.#links.cut(follower.name, /* silent */ this.#partitionCount++ % 2 === 0);
  }

  /** Ends a pause or partition; resolves when all members serve. */
  async endFault(): Promise<void> {
    for (const member of this.#processes.members) member.signal('SIGCONT');
    this.#links?.heal();
    await this.#processes.healthy(startMsMax);
  }

  /**
   * Replaces etcd with leasehold, as docs/operate/migrating-from-etcd.md describes. `parentDir` gets a folder for each
   * member.
   */
  async migrateTo(server: Server, parentDir = join(this.folder, 'migrated')): Promise<void> {
    const { members } = this.#processes;
    await Promise.all(members.map((member) => member.stop('SIGTERM')));
    const dataDirs = this.#layout.map(({ name }) => join(parentDir, name, 'data'));
    const flags = members.map((member, i) => [...member.flags, `--data-dir=${dataDirs[i]}`]);
    this.server = server;
    const [program, ...args] = server.command;
    const convert = async (member: number, source: string) => {
      rmSync(dataDirs[member] as string, { recursive: true, force: true });
      const { stdout } = await promisify(execFile)(program, [
        ...args,
        'restore',
        source,
        '--migrate',
        ...(flags[member] ?? []),
      ]);
      const [, state, index] = /state +(\w+) at etcd's index (\d+)/.exec(stdout) ?? [];
      return { source, state, index: Number(index) };
    };
    const results = await Promise.all(this.#layout.map(({ dataDir }, i) => convert(i, dataDir)));
    const latest = results.reduce((a, b) => (b.index > a.index ? b : a));
    await Promise.all(results.map(({ state }, i) => state === latest.state || convert(i, latest.source)));
    this.#processes = this.#spawn(flags.map((each) => [...each, '--initial-cluster-state=existing']));
    await this.#processes.healthy(startMsMax);
  }

  /** The last lines of the members' logs. */
  logTails(): string {
    return this.#processes.members
      .map((member) => `${this.server.name} at ${member.endpoint}:\n${member.logTail(40)}`)
      .join('\n');
  }

  async stop(): Promise<void> {
    process.off('exit', this.#killAll);
    await this.#processes.stop();
    await this.#links?.close();
  }

  #spawn(flags: readonly (readonly string[])[]): ProcessCluster {
    const settings = { command: this.server.command, env: temporaryClusterEnv, tls: this.credentials?.certificate.pem };
    const members = this.#layout.map((spec, i) => new MemberProcess(spec, flags[i] ?? [], settings));
    return new ProcessCluster(members, { directory: this.folder });
  }
}

async function hasCurrentStorageVersion({ endpoint }: MemberProcess): Promise<boolean> {
  const status = await postJson([endpoint], 'maintenance/status', {}).catch(() => ({}));
  const { version, storageVersion } = status as Readonly<Record<string, unknown>>;
  const series = (text: unknown): string => String(text).split('.', 2).join('.');
  return version !== undefined && series(version) === series(storageVersion);
}

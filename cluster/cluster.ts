/**
 * Members on this machine, each a process: starts them, waits until they serve, reports ends, stops them. `npm start` runs a `Cluster`,
 * whose data stay. Tests, benchmarks and chaos use a `ProcessCluster`: free ports, links that can be cut, and everything removed
 * afterwards.
 */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { removePath } from '../src/platform/files.ts';
import { type ClientCertificate, certificateFlags, clientCertificateIn } from './certificates.ts';
import { freeLayout, memberFlagsOf } from './layout.ts';
import { isReady, MemberProcess, metric } from './member-process.ts';
import { PeerLinks } from './peer-links.ts';

/** The result of waiting. */
export type Served =
  | { readonly type: 'serving'; readonly leader: MemberProcess }
  | { readonly type: 'died'; readonly member: MemberProcess; readonly how: string }
  | { readonly type: 'late' }
  | { readonly type: 'stopped' };

const pollMs = 50;

/** The members of one cluster. */
export class Cluster {
  readonly members: readonly MemberProcess[];
  #stopping = false;

  /** Starts all members. `strange`: see `MemberProcess.start`. */
  constructor(members: readonly MemberProcess[], strange?: Readonly<Record<string, string>>) {
    this.members = members;
    for (const member of members) member.start(strange);
  }

  /** Waits until every member is ready and one of them leads. */
  async serving(limitMs: number): Promise<Served> {
    for (const endMs = performance.now() + limitMs; performance.now() < endMs; await pause(pollMs)) {
      if (this.#stopping) return { type: 'stopped' };
      const dead = this.members.find((member) => !member.running);
      if (dead !== undefined) return { type: 'died', member: dead, how: await dead.ended };
      const ready = await Promise.all(this.members.map(isReady));
      const leader = ready.includes(false) ? undefined : await this.#leaderNow();
      if (leader !== undefined) return { type: 'serving', leader };
    }
    return { type: 'late' };
  }

  /** Resolves with the leader as soon as there is one. */
  async leader(limitMs = 15_000): Promise<MemberProcess> {
    for (const endMs = performance.now() + limitMs; performance.now() < endMs; await pause(pollMs / 2)) {
      const leader = await this.#leaderNow();
      if (leader !== undefined) return leader;
    }
    throw new Error(`no leader after ${limitMs} ms`);
  }

  async #leaderNow(): Promise<MemberProcess | undefined> {
    for (const member of this.members)
      if (member.running && (await metric(member, 'etcd_server_is_leader')) === 1) return member;
    return undefined;
  }

  /** Calls `died` for each member that ends before `shutDown`; resolves when all have ended. */
  async watch(died: (member: MemberProcess, how: string) => void): Promise<void> {
    await Promise.all(
      this.members.map(async (member) => {
        const how = await member.ended;
        if (!this.#stopping) died(member, how);
      }),
    );
  }

  /** Sends SIGTERM to all, and SIGKILL to those still running after `graceMs`; returns the latter. */
  async shutDown(graceMs: number): Promise<readonly MemberProcess[]> {
    this.#stopping = true;
    for (const member of this.members) member.signal('SIGTERM');
    let killed: readonly MemberProcess[] = [];
    const timer = setTimeout(() => {
      killed = this.members.filter((member) => member.running);
      this.kill();
    }, graceMs);
    await Promise.all(this.members.map((member) => member.ended));
    clearTimeout(timer);
    return killed;
  }

  /** Sends SIGKILL to all at once. */
  kill(): void {
    this.#stopping = true;
    for (const member of this.members) member.signal('SIGKILL');
  }
}

export interface ClusterSettings {
  readonly members?: number;
  readonly flags?: readonly string[];
  /** Whether links run through proxies, which can cut them but cost time. */
  readonly proxied?: boolean;
  /** Parent of the data directories; by default the cluster's own directory. */
  readonly dataDirs?: string;
  /** Clients may speak TLS as well, on the same ports. */
  readonly tls?: boolean;
  /** Defects of every member's machine on its first start. */
  readonly strange?: Readonly<Record<string, string>>;
  /** The `leasehold.js` of the first start; by default that of this tree. */
  readonly program?: string;
}

/** A cluster for one test or measurement, in its own directory. */
export class ProcessCluster extends Cluster {
  readonly directory: string;
  /** What its clients show, if they may speak TLS. */
  readonly certificate: ClientCertificate | undefined;
  readonly #links: PeerLinks;

  private constructor(
    members: readonly MemberProcess[],
    {
      directory,
      certificate,
      links,
    }: Pick<ProcessCluster, 'directory' | 'certificate'> & { readonly links: PeerLinks },
    strange?: Readonly<Record<string, string>>,
  ) {
    super(members, strange);
    this.directory = directory;
    this.certificate = certificate;
    this.#links = links;
  }

  /** Resolves when the processes are started; `ready` waits until they serve. */
  static async start(settings: ClusterSettings = {}): Promise<ProcessCluster> {
    const directory = mkdtempSync(join(tmpdir(), 'leasehold-'));
    const places = await freeLayout(settings.members ?? 3, settings.dataDirs ?? directory);
    const links = await PeerLinks.between(settings.proxied === false ? [] : places);
    const certs = join(directory, 'certs');
    const names = places.map(({ name }) => name);
    const certificate = settings.tls === true ? clientCertificateIn(certs, names) : undefined;
    const members = places.map((place) => {
      const choices = { token: directory, dialPorts: links.dialPortsOf(place.name) };
      const own =
        certificate === undefined
          ? memberFlagsOf(place, places, choices)
          : [...memberFlagsOf(place, places, { ...choices, scheme: 'both' }), ...certificateFlags(certs, place.name)];
      return new MemberProcess(place, [...own, ...(settings.flags ?? [])], { program: settings.program });
    });
    return new ProcessCluster(members, { directory, certificate, links }, settings.strange);
  }

  get endpoints(): string[] {
    return this.members.map((member) => member.endpoint);
  }

  /** Cuts every peer link of `name`, both ways; its client port stays open. `silent`: see `PeerLinks.cut`. */
  cutPeers(name: string, silent: boolean): void {
    this.#links.cut(name, silent);
  }

  /** Puts the members as far from each other as `roundTripMs` says for each pair. */
  movePeersApart(roundTripMs: () => number): void {
    this.#links.apart(roundTripMs);
  }

  heal(): void {
    this.#links.heal();
  }

  /** See `allReady`. */
  async ready(limitMs = 20_000): Promise<void> {
    await allReady(this.members, limitMs);
  }

  /** Kills the members and removes the directory. */
  async stop(): Promise<void> {
    this.kill();
    await Promise.all(this.members.map((member) => member.ended));
    await this.#links.close();
    await removePath(this.directory);
  }
}

/** Waits until every member answers /readyz with 200; throws as soon as one has ended. */
export async function allReady(members: readonly MemberProcess[], limitMs: number): Promise<void> {
  const endMs = performance.now() + limitMs;
  for (const member of members) {
    while (member.running && !(await isReady(member))) {
      if (performance.now() > endMs)
        throw new Error(`${member.name} is not ready after ${limitMs} ms:\n${member.logTail()}`);
      await pause(pollMs);
    }
    if (!member.running) throw new Error(`${member.name} ended (${member.exits.join(', ')}):\n${member.logTail()}`);
  }
}

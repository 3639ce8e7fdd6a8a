/**
 * Starts, monitors and stops a cluster of local processes. `npm start` uses `Cluster`, which keeps its data. Tests,
 * benchmarks and chaos runs use `ProcessCluster`, which picks free ports, can cut peer links, and removes its data when
 * it stops.
 */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { removePath } from '../../src/platform/files.ts';
import { PeerLinks } from '../../src/platform/peer-links.ts';
import { allCertificateFlags, type ClientCertificate, certificateFlags, ensureCertificates } from './certificates.ts';
import { buildMemberFlags, freeLayout, type MemberSpec } from './layout.ts';
import { isReady, MemberProcess, metric, type ProcessSettings } from './member-process.ts';
import { memberAddress, ownAddress } from './namespaces.ts';
import { until } from './poll.ts';

export type StartupResult =
  | { readonly type: 'serving'; readonly leader: MemberProcess }
  | { readonly type: 'died'; readonly member: MemberProcess; readonly exitReason: string }
  | { readonly type: 'timedOut' }
  | { readonly type: 'stopped' };

const pollMs = 50;

/** The members of one cluster. */
export class Cluster {
  readonly members: readonly MemberProcess[];
  #stopping = false;

  /** Starts all members. See `MemberProcess.start` for `faultEnv`. */
  constructor(members: readonly MemberProcess[], faultEnv?: Readonly<Record<string, string>>) {
    this.members = members;
    for (const member of members) member.start(faultEnv);
  }

  /** Waits until every member is ready and one of them leads. */
  async waitUntilServing(timeoutMs: number): Promise<StartupResult> {
    for (const endMs = performance.now() + timeoutMs; performance.now() < endMs; await pause(pollMs)) {
      if (this.#stopping) return { type: 'stopped' };
      const dead = this.members.find((member) => !member.running);
      if (dead !== undefined) return { type: 'died', member: dead, exitReason: await dead.exited };
      const ready = await Promise.all(this.members.map(isReady));
      const leader = ready.includes(false) ? undefined : await this.#findLeader();
      if (leader !== undefined) return { type: 'serving', leader };
    }
    return { type: 'timedOut' };
  }

  /** Resolves with the leader as soon as there is one. */
  leader(timeoutMs = 15_000): Promise<MemberProcess> {
    return until(() => this.#findLeader(), 'a leader', timeoutMs, pollMs / 2);
  }

  async #findLeader(): Promise<MemberProcess | undefined> {
    for (const member of this.members) {
      if (member.running && (await metric(member, 'etcd_server_is_leader')) === 1) return member;
    }
    return undefined;
  }

  /** Calls `onExit` for each member that exits before `shutDown`. Resolves when all have exited. */
  async watch(onExit: (member: MemberProcess, exitReason: string) => void): Promise<void> {
    await Promise.all(
      this.members.map(async (member) => {
        const exitReason = await member.exited;
        if (!this.#stopping) onExit(member, exitReason);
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
    await Promise.all(this.members.map((member) => member.exited));
    clearTimeout(timer);
    return killed;
  }

  /** Sends SIGKILL to all at once. */
  kill(): void {
    this.#stopping = true;
    for (const member of this.members) member.signal('SIGKILL');
  }
}

export interface ClusterSettings extends Pick<ProcessSettings, 'program' | 'command' | 'env' | 'ownGroup'> {
  readonly members?: number;
  readonly flags?: readonly string[];
  /** Whether links run through proxies, which can cut them but cost time. */
  readonly proxied?: boolean;
  /** The cluster's own directory, which must exist; by default a new one. */
  readonly directory?: string;
  /** Parent of the data directories; by default the cluster's own directory. */
  readonly dataDirs?: string;
  /** Whether the client ports also accept TLS. */
  readonly tls?: boolean;
  /**
   * Makes both ports require TLS, and sets the password of `root`. `DynamicCluster.start` creates that user and enables
   * authentication.
   */
  readonly rootPassword?: string;
  /** Faults to inject into every member on its first start. See `MemberProcess.start`. */
  readonly faultEnv?: Readonly<Record<string, string>>;
}

/**
 * A new cluster normally makes locks wait, because it may replace one whose holders still run. A temporary cluster
 * replaces no other, even if an earlier one has used its ports, so it does not wait.
 */
export const temporaryClusterEnv = { LEASEHOLD_RECOVERY_WAIT: '0' } as const;

interface ClusterResources {
  readonly directory: string;
  readonly certificate?: ClientCertificate | undefined;
  readonly links?: PeerLinks;
}

/** A cluster for one test or measurement, in its own directory. */
export class ProcessCluster extends Cluster {
  readonly directory: string;
  /** The client certificate, if TLS is enabled. */
  readonly certificate: ClientCertificate | undefined;
  readonly #links: PeerLinks;

  /** Starts members whose flags the caller has chosen. `stop` releases the resources. */
  constructor(
    members: readonly MemberProcess[],
    { directory, certificate, links = new PeerLinks() }: ClusterResources,
    faultEnv?: Readonly<Record<string, string>>,
  ) {
    super(members, faultEnv);
    this.directory = directory;
    this.certificate = certificate;
    this.#links = links;
  }

  /** Resolves when the processes are started; `ready` waits until they serve. */
  static async start(settings: ClusterSettings = {}): Promise<ProcessCluster> {
    const directory = settings.directory ?? mkdtempSync(join(tmpdir(), 'leasehold-'));
    const specs = await freeLayout(settings.members ?? 3, settings.dataDirs ?? directory);
    const links = await proxyPeerLinks(settings.proxied === false ? [] : specs);
    const certs = join(directory, 'certs');
    const names = specs.map(({ name }) => name);
    const { rootPassword, flags = [] } = settings;
    const certificate =
      settings.tls === true || rootPassword !== undefined ? ensureCertificates(certs, names) : undefined;
    const env = { ...settings.env, ...temporaryClusterEnv };
    const members = specs.map((spec) => {
      const options = { token: directory, dialPorts: links.dialPorts(spec.name) };
      if (rootPassword !== undefined) {
        const urlFlags = buildMemberFlags(spec, specs, { ...options, scheme: 'https', peerScheme: 'https' });
        const tlsFlags = allCertificateFlags(certs, spec.name);
        return new MemberProcess(spec, [...urlFlags, ...tlsFlags, ...flags], {
          ...settings,
          env,
          tls: certificate?.pem,
        });
      }
      const baseFlags =
        certificate === undefined
          ? buildMemberFlags(spec, specs, options)
          : [...buildMemberFlags(spec, specs, { ...options, scheme: 'both' }), ...certificateFlags(certs, spec.name)];
      return new MemberProcess(spec, [...baseFlags, ...flags], { ...settings, env, tls: undefined });
    });
    return new ProcessCluster(members, { directory, certificate, links }, settings.faultEnv);
  }

  get endpoints(): string[] {
    return this.members.map((member) => member.endpoint);
  }

  /** Cuts all peer links of `name` in both directions. Its client port stays open. See `PeerLinks.cut` for `silent`. */
  cutPeers(name: string, silent: boolean): void {
    this.#links.cut(name, silent);
  }

  /** Limits what each other member can send to `name`, until `heal`. */
  limitInbound(name: string, bytesPerSecond: number): void {
    this.#links.limitInbound(name, bytesPerSecond);
  }

  /** Adds latency between members. `roundTripMs` is called once for each pair. */
  addPeerLatency(roundTripMs: () => number): void {
    this.#links.addLatency(roundTripMs);
  }

  heal(): void {
    this.#links.heal();
  }

  /** See `waitUntilAllReady`. */
  async ready(timeoutMs = 20_000): Promise<void> {
    await waitUntilAllReady(this.members, timeoutMs);
  }

  /** Waits until /health returns 200 on every member, of leasehold or etcd. */
  async healthy(timeoutMs = 30_000): Promise<void> {
    for (const member of this.members) await member.ready(timeoutMs, 'health');
  }

  /** Kills the members and removes the directory. */
  async stop(): Promise<void> {
    this.kill();
    await Promise.all(this.members.map((member) => member.exited));
    await this.#links.close();
    await removePath(this.directory);
  }
}

/** Starts the proxies through which these members can reach each other. */
export function proxyPeerLinks(specs: readonly MemberSpec[]): Promise<PeerLinks> {
  const members = specs.map(({ name, peerPort }) => ({ name, host: memberAddress(name), port: peerPort }));
  return PeerLinks.between(members, ownAddress);
}

/** Waits until /readyz returns 200 on every member. Throws if a member has exited. */
export async function waitUntilAllReady(members: readonly MemberProcess[], timeoutMs: number): Promise<void> {
  const endMs = performance.now() + timeoutMs;
  for (const member of members) await member.ready(Math.ceil(endMs - performance.now()));
}

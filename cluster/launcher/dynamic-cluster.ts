/**
 * A local cluster whose membership can change, for tests and chaos runs. It requests each change through the JSON
 * gateway of a running member, called `via`, and starts new members with empty directories.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { allCertificateFlags, ensureCertificates } from './certificates.ts';
import { type ClusterSettings, ProcessCluster } from './cluster.ts';
import { callApi } from './http.ts';
import { createMemberSpec, type MemberSpec, peerUrl, type Scheme } from './layout.ts';
import { isLeader, MemberProcess } from './member-process.ts';
import { retry } from './poll.ts';

/** A member as the cluster lists it. */
export interface ListedMember {
  /** In decimal. */
  readonly id: string;
  /** Empty until it has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
}

interface MemberJson {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs: readonly string[];
  readonly isLearner?: boolean;
}

/** Tests remove a member just after another has joined. By default, that is rejected for the first seconds. */
const notStrict = '--strict-reconfig-check=false';

export type Ports = Pick<MemberSpec, 'clientPort' | 'peerPort'>;

export class DynamicCluster {
  /** The members that were started and not removed, whether or not they are running. */
  members: readonly MemberProcess[];
  readonly initial: ProcessCluster;
  readonly #joined: MemberProcess[] = [];
  readonly #settings: ClusterSettings;
  readonly #scheme: Scheme;

  private constructor(initial: ProcessCluster, settings: ClusterSettings) {
    this.#settings = settings;
    this.#scheme = settings.rootPassword === undefined ? 'http' : 'https';
    this.initial = initial;
    this.members = initial.members;
  }

  /** Resolves when all initial members are ready. */
  static async start(settings: ClusterSettings = {}): Promise<DynamicCluster> {
    const flags = [notStrict, ...(settings.flags ?? [])];
    const initial = await ProcessCluster.start({ proxied: false, ...settings, flags });
    try {
      await initial.ready(60_000);
      if (settings.rootPassword !== undefined) await enableAuthentication(await initial.leader());
    } catch (error) {
      await initial.stop();
      throw error;
    }
    return new DynamicCluster(initial, settings);
  }

  async stop(): Promise<void> {
    for (const member of this.#joined) await member.stop('SIGKILL');
    await this.initial.stop();
  }

  /** The members that were ever started, including removed ones. */
  get allMembers(): readonly MemberProcess[] {
    return [...this.initial.members, ...this.#joined];
  }

  async leader(timeoutMs = 30_000): Promise<MemberProcess> {
    for (const endMs = performance.now() + timeoutMs; performance.now() < endMs; await pause(20)) {
      for (const member of this.members) if (member.running && (await isLeader(member))) return member;
    }
    throw new Error(`no leader after ${timeoutMs} ms`);
  }

  /** Starts a member with an empty directory on these ports. The caller must add it to the member list. */
  async join(ports: Ports): Promise<MemberProcess> {
    const name = `n${this.initial.members.length + this.#joined.length + 1}`;
    const dataDir = join(this.initial.directory, name);
    const [client, peer] = [`${this.#scheme}://127.0.0.1:${ports.clientPort}`, peerUrl(ports, this.#scheme)];
    const others = this.members.map((member) => `${member.name}=${peerUrl(member, this.#scheme)}`);
    const { rootPassword, flags: sharedFlags = [] } = this.#settings;
    const certs = join(this.initial.directory, 'certs');
    const tls = rootPassword === undefined ? undefined : ensureCertificates(certs, [name]).pem;
    const flags = [
      `--name=${name}`,
      `--data-dir=${dataDir}`,
      `--listen-client-urls=${client}`,
      `--advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=${[...others, `${name}=${peer}`].join(',')}`,
      '--initial-cluster-state=existing',
      notStrict,
      ...(tls === undefined ? [] : allCertificateFlags(certs, name)),
      ...sharedFlags,
    ];
    const member = new MemberProcess(createMemberSpec(name, ports.clientPort, ports.peerPort, dataDir), flags, {
      tls,
      rootPassword,
    });
    this.#joined.push(member);
    this.members = [...this.members, member];
    member.start();
    return member;
  }

  /** Adds a member with these ports, starts it, and waits until it votes. */
  async grow(via: MemberProcess, ports: Ports): Promise<MemberProcess> {
    await retryChange(() => addMember(via, peerUrl(ports, this.#scheme)));
    const member = await this.join(ports);
    await this.waitUntilVoter(via, member);
    return member;
  }

  /** Removes a member and waits for its process to exit. */
  async shrink(via: MemberProcess, member: MemberProcess): Promise<void> {
    const id = await findMemberId(via, member);
    // A retry after a lost response finds the member already removed.
    await retryChange(() => removeMember(via, id).catch((error: Error) => ignore(error, 'member not found')));
    this.members = this.members.filter((each) => each !== member);
    await waitForExit(member);
  }

  /**
   * Replaces a dead member with an empty one that has the same name, ports and links. See `MemberProcess.start` for
   * `faultEnv`.
   */
  async replace(dead: MemberProcess, faultEnv?: Readonly<Record<string, string>>): Promise<MemberProcess> {
    const via = this.members.find((member) => member.running);
    if (via === undefined) throw new Error('no member runs');
    await this.shrink(via, dead);
    await retryChange(() => addMember(via, peerUrl(dead, this.#scheme)));
    const spec = createMemberSpec(dead.name, dead.clientPort, dead.peerPort, dead.dataDir);
    const member = new MemberProcess(spec, [...dead.flags, '--initial-cluster-state=existing'], {
      tls: dead.tls,
      rootPassword: dead.rootPassword,
    });
    this.#joined.push(member);
    this.members = [...this.members, member];
    member.start(faultEnv);
    await this.waitUntilVoter(via, member);
    return member;
  }

  /** Waits until `via` lists `member` as a voter. */
  async waitUntilVoter(via: MemberProcess, member: MemberProcess): Promise<void> {
    await retryChange(async () => {
      const listed = (await listMembers(via)).find(({ name }) => name === member.name);
      if (listed === undefined || listed.isLearner) throw new Error(`${member.name} does not vote yet`);
    });
  }
}

async function enableAuthentication({ endpoint, tls, rootPassword: password }: MemberProcess): Promise<void> {
  await callApi({ endpoint, tls }, 'auth/user/add', { name: 'root', password });
  await callApi({ endpoint, tls }, 'auth/user/grant', { user: 'root', role: 'root' });
  await callApi({ endpoint, tls }, 'auth/enable', {});
}

/** Reads the member list linearizably. */
export async function listMembers(via: MemberProcess): Promise<readonly ListedMember[]> {
  return await postMemberRequest(via, 'list', { linearizable: true });
}

/** Like the following functions, returns the member list after the change. */
export async function addMember(via: MemberProcess, url: string, isLearner = false): Promise<readonly ListedMember[]> {
  return await postMemberRequest(via, 'add', { peerURLs: [url], isLearner });
}

export async function removeMember(via: MemberProcess, id: string): Promise<readonly ListedMember[]> {
  return await postMemberRequest(via, 'remove', { ID: id });
}

export async function updateMember(via: MemberProcess, id: string, url: string): Promise<readonly ListedMember[]> {
  return await postMemberRequest(via, 'update', { ID: id, peerURLs: [url] });
}

export async function promoteMember(via: MemberProcess, id: string): Promise<readonly ListedMember[]> {
  return await postMemberRequest(via, 'promote', { ID: id });
}

/** The id of a member that has started. */
export async function findMemberId(via: MemberProcess, { name }: Pick<MemberProcess, 'name'>): Promise<string> {
  const all = await retryChange(() => listMembers(via));
  const found = all.find((each) => each.name === name);
  if (found === undefined) throw new Error(`${name} is not a member; the members are ${JSON.stringify(all)}`);
  return found.id;
}

export function waitForExit(member: MemberProcess, timeoutMs = 30_000): Promise<void> {
  return member.until(() => !member.running, 'its exit', timeoutMs, 20);
}

/** Like `retry`, with a default timeout that is long enough for membership changes. */
export function retryChange<T>(step: () => Promise<T>, timeoutMs = 60_000): Promise<T> {
  return retry(step, timeoutMs);
}

function ignore(error: Error, text: string): undefined {
  if (!error.message.includes(text)) throw error;
  return undefined;
}

/** Sends a membership request. Throws the server's error message if it is rejected. */
async function postMemberRequest(
  via: MemberProcess,
  change: string,
  request: object,
): Promise<readonly ListedMember[]> {
  const { members = [] } = await callApi<{ members?: readonly MemberJson[] }>(via, `cluster/member/${change}`, request);
  return members.map(({ ID, name = '', peerURLs, isLearner = false }) => ({
    id: ID,
    name,
    peerUrls: peerURLs,
    isLearner,
  }));
}

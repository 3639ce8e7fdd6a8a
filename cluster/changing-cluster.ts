/**
 * A cluster of processes whose member list changes: asks for changes as curl does, and starts new members with empty directories. For tests
 * and `npm run changes`.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type ClusterSettings, ProcessCluster } from './cluster.ts';
import { type Place, peerUrl, placeOf } from './layout.ts';
import { MemberProcess, metric } from './member-process.ts';
import { retry } from './poll.ts';

/** A member as the cluster lists it. */
export interface Listed {
  /** Decimal. */
  readonly id: string;
  /** Empty until it has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
}

interface ListedJson {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs: readonly string[];
  readonly isLearner?: boolean;
}

/** Tests remove members that joined a moment ago. */
const notStrict = '--strict-reconfig-check=false';

type Ports = Pick<Place, 'clientPort' | 'peerPort'>;

export class ChangingCluster {
  /** Those that were started and not taken out, whether or not they run. */
  members: readonly MemberProcess[];
  readonly first: ProcessCluster;
  readonly #joined: MemberProcess[] = [];

  private constructor(first: ProcessCluster) {
    this.first = first;
    this.members = first.members;
  }

  /** Resolves when all first members serve. */
  static async start(settings: ClusterSettings = {}): Promise<ChangingCluster> {
    const flags = [notStrict, ...(settings.flags ?? [])];
    const first = await ProcessCluster.start({ proxied: false, ...settings, flags });
    await first.ready(60_000).catch(async (error: unknown) => {
      await first.stop();
      throw error;
    });
    return new ChangingCluster(first);
  }

  async stop(): Promise<void> {
    for (const member of this.#joined) await member.stop('SIGKILL');
    await this.first.stop();
  }

  async leader(limitMs = 30_000): Promise<MemberProcess> {
    for (const endMs = performance.now() + limitMs; performance.now() < endMs; await pause(20))
      for (const member of this.members)
        if (member.running && (await metric(member, 'etcd_server_is_leader')) === 1) return member;
    throw new Error(`no leader after ${limitMs} ms`);
  }

  /** Starts another member at these ports, with an empty directory. The list must have it, or will soon. */
  async join(ports: Ports): Promise<MemberProcess> {
    const name = `n${this.first.members.length + this.#joined.length + 1}`;
    const dataDir = join(this.first.directory, name);
    const [client, peer] = [`http://127.0.0.1:${ports.clientPort}`, peerUrl(ports)];
    const others = this.members.map((member) => `${member.name}=${peerUrl(member)}`);
    const member = new MemberProcess(placeOf(name, ports.clientPort, ports.peerPort, dataDir), [
      `--name=${name}`,
      `--data-dir=${dataDir}`,
      `--listen-client-urls=${client}`,
      `--advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=${[...others, `${name}=${peer}`].join(',')}`,
      '--initial-cluster-state=existing',
      notStrict,
    ]);
    this.#joined.push(member);
    this.members = [...this.members, member];
    member.start();
    return member;
  }

  /** Adds a member at free ports, starts it, and waits until it votes. */
  async grow(at: MemberProcess, ports: Ports): Promise<MemberProcess> {
    await insist(() => addMember(at, peerUrl(ports)));
    const member = await this.join(ports);
    await this.votes(at, member);
    return member;
  }

  /** Takes a member out of the list, and waits until its process has ended. */
  async shrink(at: MemberProcess, member: MemberProcess): Promise<void> {
    const id = await idOf(at, member);
    // Whoever asks again after an answer was lost hears that it is gone.
    await insist(() => removeMember(at, id).catch((error: Error) => ignore(error, 'member not found')));
    this.members = this.members.filter((each) => each !== member);
    await ended(member);
  }

  /** Gives the place of a dead member, with its name, ports and links, to a new one without data. `strange`: see `MemberProcess.start`. */
  async replace(dead: MemberProcess, strange?: Readonly<Record<string, string>>): Promise<MemberProcess> {
    const at = this.members.find((member) => member.running);
    if (at === undefined) throw new Error('no member runs');
    await this.shrink(at, dead);
    await insist(() => addMember(at, peerUrl(dead)));
    const place = placeOf(dead.name, dead.clientPort, dead.peerPort, dead.dataDir);
    const member = new MemberProcess(place, [...dead.flags, '--initial-cluster-state=existing']);
    this.#joined.push(member);
    this.members = [...this.members, member];
    member.start(strange);
    await this.votes(at, member);
    return member;
  }

  /** Waits until `member` votes, as `at` knows. */
  async votes(at: MemberProcess, member: MemberProcess): Promise<void> {
    await insist(async () => {
      const listed = (await listMembers(at)).find(({ name }) => name === member.name);
      if (listed === undefined || listed.isLearner) throw new Error(`${member.name} does not vote yet`);
    });
  }
}

/** Linearizable. */
export async function listMembers(at: MemberProcess): Promise<readonly Listed[]> {
  return await call(at, 'list', { linearizable: true });
}

/** Returns the list after the change, as do the next ones. */
export async function addMember(at: MemberProcess, url: string, isLearner = false): Promise<readonly Listed[]> {
  return await call(at, 'add', { peerURLs: [url], isLearner });
}

export async function removeMember(at: MemberProcess, id: string): Promise<readonly Listed[]> {
  return await call(at, 'remove', { ID: id });
}

export async function updateMember(at: MemberProcess, id: string, url: string): Promise<readonly Listed[]> {
  return await call(at, 'update', { ID: id, peerURLs: [url] });
}

export async function promoteMember(at: MemberProcess, id: string): Promise<readonly Listed[]> {
  return await call(at, 'promote', { ID: id });
}

/** The id of a member that has started. */
export async function idOf(at: MemberProcess, { name }: Pick<MemberProcess, 'name'>): Promise<string> {
  const all = await insist(() => listMembers(at));
  const found = all.find((each) => each.name === name);
  if (found === undefined) throw new Error(`${name} is no member; the members are ${JSON.stringify(all)}`);
  return found.id;
}

/** Waits until the process has ended. */
export async function ended(member: MemberProcess, limitMs = 30_000): Promise<void> {
  for (const endMs = performance.now() + limitMs; performance.now() < endMs && member.running; ) await pause(20);
  if (member.running) throw new Error(`${member.name} still runs:\n${member.logTail()}`);
}

/** Calls `step` until it does not throw, at most `limitMs`. */
export function insist<T>(step: () => Promise<T>, limitMs = 60_000): Promise<T> {
  return retry(step, limitMs);
}

function ignore(error: Error, text: string): undefined {
  if (!error.message.includes(text)) throw error;
  return undefined;
}

/** Throws the text of the refusal. */
async function call(at: MemberProcess, change: string, request: object): Promise<readonly Listed[]> {
  const answer = await fetch(`http://${at.endpoint}/v3/cluster/member/${change}`, {
    method: 'POST',
    body: JSON.stringify(request),
    signal: AbortSignal.timeout(10_000),
  });
  const { message, members = [] } = (await answer.json()) as { message?: string; members?: readonly ListedJson[] };
  if (!answer.ok) throw new Error(message);
  return members.map(({ ID, name = '', peerURLs, isLearner = false }) => ({
    id: ID,
    name,
    peerUrls: peerURLs,
    isLearner,
  }));
}

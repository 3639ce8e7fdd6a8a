/** Member processes that run from the files of `leasehold init`, each with its own copy. */
import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createMemberSpec } from '../../../cluster/launcher/layout.ts';
import { defaultProgram, MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { until } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';

export class FileCluster {
  readonly folder: string;
  readonly addresses: Record<string, string>;
  readonly members = new Map<string, MemberProcess>();
  /** The `leasehold.js` of members that start from now on. */
  program = defaultProgram;
  readonly #processes: MemberProcess[] = [];
  readonly #clients: Client[] = [];

  /** `addresses` are by name. */
  constructor(folder: string, addresses: Record<string, string>, ...initFlags: string[]) {
    this.folder = folder;
    this.addresses = addresses;
    this.init(this.#peersFlag(), ...initFlags);
  }

  /** Creates the files for free ports, and starts no member. */
  static async create(folder: string, names = ['a', 'b', 'c'], ...initFlags: string[]): Promise<FileCluster> {
    return new FileCluster(folder, await freeAddresses(names), ...initFlags);
  }

  get memberFile(): string {
    return join(this.folder, 'keys/member.json');
  }

  get clientFile(): string {
    return join(this.folder, 'keys/client.json');
  }

  dataDir(name: string): string {
    return join(this.folder, name);
  }

  /** The log of all processes that have had the name. */
  log(name: string): string {
    return readFileSync(`${this.dataDir(name)}.log`, 'utf8');
  }

  init(...flags: string[]): string {
    const args = [defaultProgram, 'init', `--out=${join(this.folder, 'keys')}`, ...flags];
    return execFileSync(process.execPath, args, { encoding: 'utf8' });
  }

  /** Like `list`. If the cluster grows, the members' copies are updated too, because the leader must list new names. */
  async assign(...names: string[]): Promise<void> {
    const grows = names.some((name) => !(name in this.addresses));
    await this.list(...names);
    if (grows) for (const machine of this.members.keys()) this.copyFileTo(machine);
  }

  /** Gives these names new addresses in the files, but not in the members' copies. */
  async list(...names: string[]): Promise<void> {
    Object.assign(this.addresses, await freeAddresses(names));
    this.init('--update', this.#peersFlag());
  }

  #peersFlag(): string {
    return `--peers=${Object.entries(this.addresses).map((entry) => entry.join('='))}`;
  }

  copyFileTo(name: string): string {
    const path = `${this.dataDir(name)}.json`;
    copyFileSync(this.memberFile, `${path}.new`);
    renameSync(`${path}.new`, path);
    return path;
  }

  /** Starts a member with the current file. `machine` names its directory and log. */
  start(name: string, flags: readonly string[] = [], machine = name): MemberProcess {
    const port = Number(this.addresses[name].split(':')[1] ?? 2379);
    const spec = createMemberSpec(name, port, port + 1, this.dataDir(machine));
    const own = [`--cluster-file=${this.copyFileTo(machine)}`, `--name=${name}`, `--data-dir=${spec.dataDir}`];
    const member = new MemberProcess(spec, [...own, ...flags], { program: this.program });
    member.start();
    this.members.set(machine, member);
    this.#processes.push(member);
    return member;
  }

  async startAll(flags: readonly string[] = []): Promise<void> {
    for (const name of Object.keys(this.addresses)) this.start(name, flags);
    await this.complete();
  }

  async kill(...names: string[]): Promise<void> {
    await Promise.all(names.map((name) => this.members.get(name).stop('SIGKILL')));
  }

  async wipe(...names: string[]): Promise<void> {
    await this.kill(...names);
    for (const name of names) rmSync(this.dataDir(name), { recursive: true, force: true });
  }

  client(options = {}): Client {
    const client = new Client({ clusterFile: this.clientFile, ...options });
    this.#clients.push(client);
    return client;
  }

  leasectl(...args: string[]) {
    const env = { ...process.env, LEASEHOLD_CLUSTER_FILE: this.clientFile };
    const program = join(defaultProgram, '../leasectl.js');
    return spawnSync(process.execPath, [program, ...args], { encoding: 'utf8', env, cwd: this.folder });
  }

  /** Waits until exactly these members are voters at their addresses, and each serves. Returns their IDs by name. */
  async complete(names = Object.keys(this.addresses), timeoutMs = 60_000): Promise<Record<string, bigint>> {
    const urlOf = (name: string) =>
      `https://${this.addresses[name]}${this.addresses[name].includes(':') ? '' : ':2379'}`;
    const peerUrlOf = (name: string) => urlOf(name).replace(/\d+$/, (port) => `${Number(port) + 1}`);
    const expected = names.map((name) => `${name} ${urlOf(name)} ${peerUrlOf(name)} false`).sort();
    const clients = names.map((name) => this.client({ endpoints: [urlOf(name)], timeout: '1s' }));
    const check = async (client: Client) => {
      await client.get('probe');
      const members = await client.members();
      const found = members.map((each) => `${each.name} ${each.clientUrls} ${each.peerUrls} ${each.isLearner}`).sort();
      return found.join() === expected.join() && Object.fromEntries(members.map(({ name, id }) => [name, id]));
    };
    try {
      const checkAll = async () => {
        const results = await Promise.all(clients.map((client) => check(client).catch(() => false)));
        return results.every(Boolean) && results[0];
      };
      return (await until(checkAll, `the members ${names}`, timeoutMs, 100)) as Record<string, bigint>;
    } catch (cause) {
      throw new Error(`${cause.message}\n${[...this.members.values()].map((each) => each.logTail(8)).join('\n\n')}`);
    } finally {
      await Promise.all(clients.map((client) => client.close()));
    }
  }

  /** Waits until the running process of `machine` has logged the text. */
  async logs(machine: string, text: string): Promise<void> {
    await this.members.get(machine).until(() => this.log(machine).includes(text), text, 40_000);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((member) => member.stop('SIGKILL')));
    await Promise.all(this.#clients.map((client) => client.close()));
  }
}

async function freeAddresses(names: readonly string[]): Promise<Record<string, string>> {
  const ports = await freePorts(names.length, 2);
  return Object.fromEntries(names.map((name, index) => [name, `127.0.0.1:${ports[index]}`]));
}

/** Holds a lock and writes until `finish`, which throws if the lock or a write was lost. */
export async function startLoad(client: Client) {
  const held = await client.lock('held', { ttl: '10s' });
  const written: string[] = [];
  const failures: string[] = [];
  let isRunning = true;
  const writing = (async () => {
    for (let count = 0, last = 0n; isRunning; count++) {
      const result = await client
        .put(`load/${count}`, '', { timeout: '20s' })
        .catch((error) => void failures.push(error.message));
      if (result !== undefined && result.revision <= last) {
        throw new Error(`revision ${result.revision} follows ${last}`);
      }
      if (result !== undefined) written.push(`load/${count}`);
      last = result?.revision ?? last;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  })();
  return {
    async finish(): Promise<{ readonly writes: number; readonly failures: readonly string[] }> {
      isRunning = false;
      await writing;
      held.signal.throwIfAborted();
      const stored = new Set(
        (await client.list({ prefix: 'load/' })).items.map(({ key }) => Buffer.from(key).toString()),
      );
      const lost = written.filter((key) => !stored.has(key));
      if (lost.length > 0 || written.length === 0) {
        throw new Error(`of ${written.length} writes, these are lost: ${lost}`);
      }
      await held.release();
      return { writes: written.length, failures };
    },
  };
}

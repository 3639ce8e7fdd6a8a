/** Runs `leasehold restore`, and starts members on the restored data. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Cluster, ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { buildMemberFlags, freeLayout, type MemberSpec } from '../../../cluster/launcher/layout.ts';
import { defaultProgram, MemberProcess } from '../../../cluster/launcher/member-process.ts';

export interface RestoreResult {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

export function restore(...args: readonly string[]): RestoreResult {
  const env = { PATH: process.env['PATH'] };
  const { status, stdout, stderr } = spawnSync(process.execPath, [defaultProgram, 'restore', ...args], {
    encoding: 'utf8',
    env,
  });
  return { code: status, out: stdout, err: stderr };
}

/** A cluster whose members are restored one by one and then started. */
export class RestoredCluster {
  readonly directory: string;
  readonly layouts: readonly MemberSpec[];
  #cluster: ProcessCluster | undefined;

  private constructor(directory: string, layouts: readonly MemberSpec[]) {
    this.directory = directory;
    this.layouts = layouts;
  }

  static async create(members: number): Promise<RestoredCluster> {
    const directory = mkdtempSync(join(tmpdir(), 'leasehold-restored-'));
    return new RestoredCluster(directory, await freeLayout(members, directory));
  }

  /** Restores a member with the same flags that it is started with. */
  restore(layout: MemberSpec, source: string, ...extraFlags: readonly string[]): RestoreResult {
    return restore(source, ...buildMemberFlags(layout, this.layouts), ...extraFlags);
  }

  /** Starts all members; resolves when they serve. */
  async start(): Promise<Cluster> {
    const cluster = this.spawnMembers();
    const served = await cluster.waitUntilServing(30_000);
    if (served.type !== 'serving') throw new Error(`${served.type}:\n${cluster.members.map((one) => one.logTail())}`);
    return cluster;
  }

  spawnMembers(): Cluster {
    const members = this.layouts.map((layout) => new MemberProcess(layout, buildMemberFlags(layout, this.layouts)));
    this.#cluster = new ProcessCluster(members, { directory: this.directory });
    return this.#cluster;
  }

  async remove(): Promise<void> {
    await this.#cluster?.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Hashes the names, contents and modification times of everything under `path`. */
export function hashTree(path: string): string {
  const hash = createHash('sha256');
  const add = (entry: string): void => {
    const found = statSync(entry);
    hash.update(`${entry} ${found.mtimeMs} ${found.size}\n`);
    if (found.isDirectory()) for (const name of readdirSync(entry).sort()) add(join(entry, name));
    else hash.update(readFileSync(entry));
  };
  add(path);
  return hash.digest('hex');
}

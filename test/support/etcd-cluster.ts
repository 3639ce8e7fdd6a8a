/**
 * A real etcd cluster for comparison tests, on free ports and in a temporary directory. Its members are named like those of
 * `ProcessCluster`.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { buildMemberFlags, clientTarget, freeLayout } from '../../cluster/launcher/layout.ts';
import { anyEtcd } from './etcd-programs.ts';

/** A leasehold or etcd cluster, as the client compatibility tests see it. */
export interface Target {
  readonly endpoints: readonly string[];
  kill(member: number): Promise<void>;
  /** Pauses a member with SIGSTOP. Its connections stay open. */
  freeze(member: number): void;
  thaw(member: number): void;
  /** Starts a killed member again; resolves when it serves. */
  restart(member: number): Promise<void>;
  stop(): Promise<void>;
}

export class EtcdCluster implements Target {
  readonly endpoints: readonly string[];
  readonly #folder: string;
  readonly #flags: readonly (readonly string[])[];
  readonly #processes: (ChildProcess | undefined)[] = [];

  private constructor(folder: string, endpoints: readonly string[], flags: readonly (readonly string[])[]) {
    this.#folder = folder;
    this.endpoints = endpoints;
    this.#flags = flags;
  }

  /** Resolves when all members serve. */
  static async start(extraFlags: readonly string[] = [], members = 3): Promise<EtcdCluster> {
    const folder = mkdtempSync(join(tmpdir(), 'etcd-cluster-'));
    const layouts = await freeLayout(members, folder);
    const flags = layouts.map((layout) => [...buildMemberFlags(layout, layouts, { token: folder }), ...extraFlags]);
    const cluster = new EtcdCluster(folder, layouts.map(clientTarget), flags);
    for (const i of layouts.keys()) cluster.#spawn(i);
    for (const i of layouts.keys()) await cluster.#waitUntilHealthy(i);
    return cluster;
  }

  async kill(member: number): Promise<void> {
    const child = this.#processes[member];
    if (child === undefined) return;
    const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()));
    child.kill('SIGKILL');
    await exited;
    this.#processes[member] = undefined;
  }

  freeze(member: number): void {
    this.#processes[member]?.kill('SIGSTOP');
  }

  thaw(member: number): void {
    this.#processes[member]?.kill('SIGCONT');
  }

  async restart(member: number): Promise<void> {
    this.#spawn(member);
    await this.#waitUntilHealthy(member);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((_, i) => this.kill(i)));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #spawn(member: number): void {
    const program = process.env['BENCH_ETCD'] || anyEtcd || 'etcd';
    this.#processes[member] = spawn(program, this.#flags[member] as string[], { stdio: 'ignore' });
  }

  async #waitUntilHealthy(member: number): Promise<void> {
    const url = `http://${this.endpoints[member]}/health`;
    for (let tries = 0; tries < 400; tries++) {
      try {
        const response = await fetch(url, { signal: AbortSignal.timeout(1_000) });
        if (response.ok) return;
      } catch {
        // It does not listen yet.
      }
      await pause(50);
    }
    throw new Error(`etcd n${member + 1} does not serve`);
  }
}

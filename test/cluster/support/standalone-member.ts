/** A single member process on free ports, started with a custom command and environment. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';

export interface StandaloneOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly flags?: readonly string[];
  /** A wrapper command for `node …`, such as `prlimit`. */
  readonly command?: readonly string[];
  readonly endpoint?: string;
}

export class StandaloneMember {
  readonly endpoint: string;
  readonly process: ChildProcess;
  readonly #directory: string;
  stderr = '';

  private constructor(directory: string, endpoint: string, child: ChildProcess) {
    this.#directory = directory;
    this.endpoint = endpoint;
    this.process = child;
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.stderr += text;
    });
  }

  static async start({
    env = {},
    flags = [],
    command = [],
    endpoint,
  }: StandaloneOptions = {}): Promise<StandaloneMember> {
    const directory = mkdtempSync(join(tmpdir(), 'leasehold-alone-'));
    const [client = 0, peer = 0] = await freePorts(2);
    const address = endpoint ?? `127.0.0.1:${client}`;
    const baseFlags = [
      `--data-dir=${join(directory, 'data')}`,
      `--listen-client-urls=http://${address}`,
      `--advertise-client-urls=http://${address}`,
      `--listen-peer-urls=http://127.0.0.1:${peer}`,
      `--initial-advertise-peer-urls=http://127.0.0.1:${peer}`,
      `--initial-cluster=default=http://127.0.0.1:${peer}`,
    ];
    const [first = '', ...rest] = [...command, process.execPath, defaultProgram, ...baseFlags, ...flags];
    const { UV_THREADPOOL_SIZE: _, ...inherited } = process.env;
    const child = spawn(first, rest, { stdio: ['ignore', 'ignore', 'pipe'], env: { ...inherited, ...env } });
    return new StandaloneMember(directory, address, child);
  }

  get running(): boolean {
    return this.process.exitCode === null && this.process.signalCode === null;
  }

  /** Resolves when /readyz returns 200. */
  async ready(): Promise<this> {
    for (const endMs = performance.now() + 60_000; ; await pause(50)) {
      const response = await fetch(`http://${this.endpoint}/readyz`).catch(() => undefined);
      if (response?.ok === true) return this;
      if (!this.running || performance.now() > endMs) throw new Error(`the member is not ready:\n${this.stderr}`);
    }
  }

  /** Sends the signal, and returns the exit code or signal and the time until exit. */
  async stop(signal: NodeJS.Signals): Promise<{ readonly end: string; readonly ms: number }> {
    const fromMs = performance.now();
    if (this.running) {
      this.process.kill(signal);
      await once(this.process, 'exit');
    }
    return { end: this.process.signalCode ?? String(this.process.exitCode), ms: performance.now() - fromMs };
  }

  async remove(): Promise<void> {
    await this.stop('SIGKILL');
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

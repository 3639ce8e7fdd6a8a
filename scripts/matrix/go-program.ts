/** Builds and drives the Go programs of the matrix. `go/main.go` describes their protocol. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { appendFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { newestRelease } from '../compat/clients/releases.ts';
import { goPrograms } from '../compat/go-module.ts';

/** Returns the path of the executable, which is built on first use. */
export async function buildGoProgram(): Promise<string> {
  const folder = fileURLToPath(new URL('go', import.meta.url));
  const sources = readdirSync(folder).map((name) => join(folder, name));
  const requires = ['client', 'server'].map((module) => `go.etcd.io/etcd/${module}/v3@v${newestRelease.version}`);
  return join(await goPrograms('matrix', { requires, sources, programs: { matrix: '.' } }), 'matrix');
}

export class GoProgram {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines: AsyncIterator<string>;
  readonly #name: string;

  constructor(executable: string, name: 'sessions' | 'load', args: readonly (string | number)[], logFolder: string) {
    this.#name = name;
    this.#child = spawn(executable, [name, ...args.map(String)]);
    this.#child.stderr.on('data', (chunk: Buffer) => appendFileSync(join(logFolder, `${name}.log`), chunk));
    // `read` reports an early exit.
    this.#child.stdin.on('error', () => {});
    this.#lines = createInterface(this.#child.stdout)[Symbol.asyncIterator]();
  }

  async read<Report>(): Promise<Report> {
    const line = await this.#lines.next();
    if (line.done) throw new Error(`the Go client exited early; see ${this.#name}.log`);
    return JSON.parse(line.value) as Report;
  }

  start(): void {
    this.#child.stdin.write('start\n');
  }

  finish<Report>(): Promise<Report> {
    this.#child.stdin.write('finish\n');
    return this.read();
  }
}

/**
 * Runs the `leasehold` command as a child of the application, so that the two share no event loop, heap, signal
 * handlers or umask (docs/decisions/0064). `platform/embedding.ts` is the child's side.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { LeaseError } from '../client/errors.ts';
import { embeddedVariable, type ReadyMessage } from '../platform/embedding.ts';
import { packageUrl } from '../platform/package-files.ts';
import { sendSignal } from '../platform/shutdown.ts';
import type { ServerOptions } from './options.ts';
import type { MemberPlan } from './plan.ts';

/** These configure the application, or connect it to systemd or to Node's watch mode. */
const applicationVariables =
  /^(LEASEHOLD_.*|ETCD_.*|NODE_(OPTIONS|V8_COVERAGE|UNIQUE_ID)|UV_THREADPOOL_SIZE|NOTIFY_SOCKET|WATCH_REPORT_DEPENDENCIES)$/;
const lastLinesMax = 10;
/** A member limits its own shutdown to seconds, unless it is repairing its disk. */
const stopMsMax = 120_000;

export class MemberProcess {
  readonly name: string;
  readonly dataDir: string;
  /** Resolves with the client URLs once it serves clients. */
  readonly ready: Promise<readonly string[]>;
  /** Resolves if it exits without a call of `stop`. */
  readonly failed: Promise<LeaseError>;
  readonly #child: ChildProcess;
  readonly #exited: Promise<LeaseError>;
  readonly #lastLines: string[] = [];
  #isStopping = false;

  constructor({ name, dataDir, flags }: MemberPlan, options: ServerOptions) {
    const program = findProgram();
    this.name = name;
    this.dataDir = dataDir ?? mkdtempSync(join(tmpdir(), 'leasehold-'));
    const tempDir = dataDir === undefined ? this.dataDir : '';
    const logFlags = options.log === undefined ? ['--log-level=warn', '--log-format=console'] : [];
    const args = [
      program,
      `--name=${name}`,
      `--data-dir=${this.dataDir}`,
      ...flags,
      ...logFlags,
      ...(options.flags ?? []),
    ];
    const inherited = Object.entries(process.env).filter(([variable]) => !applicationVariables.test(variable));
    this.#child = spawn(process.execPath, args, {
      env: { ...Object.fromEntries(inherited), ...options.env, [embeddedVariable]: tempDir },
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      // Ctrl-C must reach only the application, which still needs the member to release its locks.
      detached: true,
      windowsHide: true,
    });
    for (const input of [this.#child.stdout, this.#child.stderr]) {
      if (input) createInterface({ input }).on('line', (line) => this.#onLine(line, options.log));
    }
    this.#exited = this.#waitForExit(tempDir, options.log);
    this.ready = new Promise((resolve) =>
      this.#child.once('message', ({ clientUrls }: ReadyMessage) => resolve(clientUrls)),
    );
    this.failed = new Promise((resolve) => void this.#exited.then((error) => this.#isStopping || resolve(error)));
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Returns a message about this member that ends with the last lines of its log. */
  describe(problem: string): string {
    // The command prints a fatal error with its own name in front.
    const cause = this.#lastLines.findLast((line) => line.startsWith('leasehold: '));
    const summary = `the member ${this.name} ${problem}${cause?.slice('leasehold'.length) ?? ''}`;
    return [summary, ...this.#lastLines.filter((line) => line !== cause)].join('\n  ');
  }

  /** Resolves when the process has exited and its temporary directory is deleted. Never rejects. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    if (this.pid !== 0) for (const signal of ['SIGTERM', 'SIGCONT'] as const) sendSignal(this.#child, signal);
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), stopMsMax);
    await this.#exited;
    clearTimeout(timer);
  }

  #onLine(line: string, log: ServerOptions['log']): void {
    if (this.#lastLines.push(line) > lastLinesMax) this.#lastLines.shift();
    if (log !== undefined) log(line, this.name);
    else if (!this.#isStopping) console.error(`leasehold member ${this.name}: ${line}`);
  }

  async #waitForExit(tempDir: string, log: ServerOptions['log']): Promise<LeaseError> {
    const problem = await new Promise<string>((resolve) => {
      this.#child.on(
        'error',
        ({ message }) => this.#child.pid === undefined && resolve(`could not be started: ${message}`),
      );
      this.#child.on('close', (code, signal) =>
        resolve(signal === null ? `exited with code ${code}` : `was killed by ${signal}`),
      );
    });
    const error = new LeaseError('unavailable', this.describe(problem));
    if (!this.#isStopping) this.#onLine(problem, log);
    if (tempDir !== '') await rm(tempDir, { recursive: true, force: true, maxRetries: 3 }).catch(() => {});
    return error;
  }
}

function findProgram(): string {
  const program = fileURLToPath(packageUrl('dist/bin/leasehold.js'));
  if (existsSync(program)) return program;
  throw new LeaseError(
    'unimplemented',
    `${program} is missing; leasehold/server cannot be bundled, so make leasehold external`,
  );
}

/**
 * Runs the `leasehold` command as a child of the application, so that the two share no event loop, heap, signal
 * handlers or umask (docs/decisions/0064). `platform/embedding.ts` is the child's side.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { clusterFileVariable } from '../client/cluster-file.ts';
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
  readonly plan: MemberPlan;
  /** Resolves with the client URLs once it serves clients. */
  readonly ready: Promise<readonly string[]>;
  /** Resolves if it exits without a call of `stop`. */
  readonly failed: Promise<LeaseError>;
  readonly #child: ChildProcess;
  readonly #exited: Promise<LeaseError>;
  readonly #lastLines: string[] = [];
  #isStopping = false;

  constructor(plan: MemberPlan, options: ServerOptions) {
    const { name, dataDir, flags, socketPath, clusterFile } = plan;
    const program = findProgram();
    this.name = name;
    this.plan = plan;
    this.dataDir = dataDir ?? mkdtempSync(join(tmpdir(), 'leasehold-'));
    const tempDirs = dataDir === undefined ? [this.dataDir] : [];
    if (socketPath !== undefined) {
      mkdirSync(dirname(socketPath), { mode: 0o700 });
      tempDirs.push(dirname(socketPath));
    }
    const preload = process.versions['pnp'] === undefined ? undefined : writeYarnPreload(program);
    if (preload !== undefined) tempDirs.push(dirname(preload));
    const logFlags = options.log === undefined ? ['--log-level=warn', '--log-format=console'] : [];
    const args = [
      ...(preload === undefined ? [] : ['--require', preload]),
      program,
      `--name=${name}`,
      `--data-dir=${this.dataDir}`,
      ...flags,
      ...logFlags,
      ...(options.flags ?? []),
    ];
    const inherited = Object.entries(process.env).filter(([variable]) => !applicationVariables.test(variable));
    this.#child = spawn(process.execPath, args, {
      env: {
        ...Object.fromEntries(inherited),
        ...options.env,
        ...(clusterFile === undefined ? {} : { [clusterFileVariable]: clusterFile }),
        [embeddedVariable]: JSON.stringify(tempDirs),
      },
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      // Ctrl-C must reach only the application, which still needs the member to release its locks.
      detached: true,
      windowsHide: true,
    });
    for (const input of [this.#child.stdout, this.#child.stderr]) {
      if (input) createInterface({ input }).on('line', (line) => this.#onLine(line, options.log));
    }
    this.#exited = this.#waitForExit(tempDirs, options.log);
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

  async #waitForExit(tempDirs: readonly string[], log: ServerOptions['log']): Promise<LeaseError> {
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
    for (const path of tempDirs) await rm(path, { recursive: true, force: true, maxRetries: 3 }).catch(() => {});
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

/**
 * Yarn's Plug'n'Play keeps packages in archives, which Node reads only with its loader. That loader also replaces file
 * handles by its own, which cannot sync. Returns a temporary script that installs it without them.
 */
function writeYarnPreload(program: string): string {
  const loader = JSON.stringify(createRequire(program).resolve('pnpapi'));
  const path = join(mkdtempSync(join(tmpdir(), 'leasehold-')), 'preload.cjs');
  const lines = [
    "const fs = require('node:fs/promises'), { open } = fs;",
    `require(${loader}).setup();`,
    'fs.open = open;',
  ];
  writeFileSync(path, lines.join('\n'));
  return path;
}

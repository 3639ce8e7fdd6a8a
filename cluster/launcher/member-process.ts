/**
 * Runs one member as a restartable child process that logs to a file. It is used by `npm start`, tests, benchmarks and
 * chaos runs. The caller allocates and cleans up ports and directories.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, existsSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { sendSignal, shutdownStdio } from '../../src/platform/shutdown.ts';
import { type HttpTarget, type PemFiles, sendAsRoot, sendRequest } from './http.ts';
import { clientTarget, type MemberSpec } from './layout.ts';
import { inNamespace } from './namespaces.ts';
import { until } from './poll.ts';

/** The built program of this tree. */
export const defaultProgram = fileURLToPath(new URL('../../dist/bin/leasehold.js', import.meta.url));
const faultInjectionUrl = new URL('fault-injection.mjs', import.meta.url).href;

/** The defaults are suitable for tests. */
export interface ProcessSettings {
  /** The `leasehold.js` to run; by default that of this tree. */
  readonly program?: string | undefined;
  /** Replaces `node PROGRAM`, for example with etcd. */
  readonly command?: readonly string[] | undefined;
  /** Overrides variables of this process. An undefined value removes one. */
  readonly env?: NodeJS.ProcessEnv | undefined;
  /** Runs in its own process group, so that Ctrl-C in a terminal does not reach it directly. */
  readonly ownGroup?: boolean;
  /** The credentials for HTTP requests to the member, if its client port uses TLS. */
  readonly tls?: PemFiles | undefined;
  /** The password of `root` for those requests, if authentication is enabled. */
  readonly rootPassword?: string | undefined;
}

/** A member's process, which can be started repeatedly. */
export class MemberProcess {
  readonly name: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly dataDir: string;
  readonly logFile: string;
  readonly flags: readonly string[];
  /** The `leasehold.js` of the next start. */
  program: string;
  /** The exit code or signal of each process so far. */
  readonly exits: string[] = [];
  /** Resolves with the exit reason when the latest process exits. */
  exited: Promise<string> = Promise.resolve('not started');
  readonly tls: PemFiles | undefined;
  readonly rootPassword: string | undefined;
  readonly #settings: ProcessSettings;
  #child: ChildProcess | undefined;
  #running = false;

  constructor(spec: MemberSpec, flags: readonly string[], settings: ProcessSettings = {}) {
    this.name = spec.name;
    this.clientPort = spec.clientPort;
    this.peerPort = spec.peerPort;
    this.dataDir = spec.dataDir;
    this.logFile = spec.logFile;
    this.flags = flags;
    this.program = settings.program ?? defaultProgram;
    this.tls = settings.tls;
    this.rootPassword = settings.rootPassword;
    this.#settings = settings;
  }

  /** `host:port` for clients. */
  get endpoint(): string {
    return clientTarget(this);
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  get running(): boolean {
    return this.#running;
  }

  /** `faultEnv` holds the environment variables that select faults in `fault-injection.mjs`. */
  start(faultEnv?: Readonly<Record<string, string>>): void {
    mkdirSync(dirname(this.logFile), { recursive: true });
    const log = openSync(this.logFile, 'a');
    const node = faultEnv === undefined ? [] : ['--import', faultInjectionUrl];
    const { command = [process.execPath, ...node, this.program], env, ownGroup = false } = this.#settings;
    const [file = '', ...args] = inNamespace(this.name, [...command, ...this.flags]);
    const child = spawn(file, args, {
      stdio: ['ignore', log, log, ...shutdownStdio],
      windowsHide: true,
      detached: ownGroup,
      // A cluster file in the environment is that of another cluster.
      env: { ...process.env, LEASEHOLD_CLUSTER_FILE: undefined, ...env, ...faultEnv },
    });
    closeSync(log);
    this.#child = child;
    this.#running = true;
    this.exited = new Promise((resolve) => {
      const end = (exit: string, reason: string): void => {
        this.#running = false;
        this.exits.push(exit);
        resolve(reason);
      };
      child.once('error', ({ message }) => end(message, message));
      child.once('exit', (code, signal) =>
        signal === null ? end(String(code), `exit code ${code}`) : end(signal, `signal ${signal}`),
      );
    });
  }

  /** Sends a signal, if the process still runs. */
  signal(signal: NodeJS.Signals): void {
    if (this.#running && this.#child !== undefined) sendSignal(this.#child, signal);
  }

  /** Sends the signal, resuming the process if it is suspended, and waits for it to exit. */
  async stop(signal: NodeJS.Signals): Promise<void> {
    if (!this.#running) return;
    this.signal(signal);
    if (signal !== 'SIGKILL') this.signal('SIGCONT');
    await this.exited;
  }

  /** Like `until`, but also rejects if the process exits. The error includes the end of the log. */
  async until(condition: () => unknown, description: string, timeoutMs: number, intervalMs = 50): Promise<void> {
    const check = async (): Promise<boolean> => {
      if (await condition()) return true;
      if (!this.#running) throw new Error(`ended (${this.exits.join(', ')}) before ${description}`);
      return false;
    };
    await until(check, description, timeoutMs, intervalMs).catch((cause: Error) => {
      throw new Error(`${this.name}: ${cause.message}\n${this.logTail()}`, { cause });
    });
  }

  /** Waits until the page returns 200. Old versions of etcd have only /health. */
  ready(timeoutMs: number, page: 'readyz' | 'health' = 'readyz'): Promise<void> {
    return this.until(async () => (await fetchPage(this, page))?.ok && this.#running, 'readiness', timeoutMs);
  }

  /** The last lines of its log; empty if there is no file. */
  logTail(lines = 20): string {
    if (!existsSync(this.logFile)) return '';
    return readFileSync(this.logFile, 'utf8').trimEnd().split('\n').slice(-lines).join('\n');
  }
}

/** Returns one value from /metrics, or undefined if the member does not respond. */
export async function metric(member: HttpTarget, name: string, timeoutMs?: number): Promise<number | undefined> {
  const text = await (await fetchPage(member, 'metrics', timeoutMs))?.text().catch(() => undefined);
  const line = text?.split('\n').find((each) => each.startsWith(`${name} `));
  return line === undefined ? undefined : Number(line.slice(name.length + 1));
}

/** Returns the member's state digest and applied index, or undefined if it does not respond. */
export async function fetchState(
  member: MemberProcess,
): Promise<{ readonly index: number; readonly digest: string } | undefined> {
  const response = await sendAsRoot(member, 'state', { timeoutMs: 1_000 }).catch(() => undefined);
  return (await response?.json().catch(() => undefined)) as { index: number; digest: string } | undefined;
}

/**
 * Whether the member reports that it leads. Its status is much cheaper than /metrics, which can time out on a busy
 * machine.
 */
export async function isLeader(member: MemberProcess): Promise<boolean> {
  const response = await sendAsRoot(member, 'v3/maintenance/status', { timeoutMs: 1_000, body: {} }).catch(
    () => undefined,
  );
  if (response?.ok !== true) return false;
  const { header, leader } = (await response.json()) as { header: { member_id: string }; leader?: string };
  return leader === header.member_id;
}

/** Whether /readyz returns 200, which means that the member has a leader and no corruption alarm. */
export async function isReady(member: MemberProcess): Promise<boolean> {
  return (await fetchPage(member, 'readyz'))?.ok === true;
}

/** Sends a GET request. Resolves with undefined if the member does not respond. */
export function fetchPage(member: HttpTarget, path: string, timeoutMs = 1_000): Promise<Response | undefined> {
  return sendRequest(member, path, { timeoutMs }).catch(() => undefined);
}

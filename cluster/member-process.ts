/**
 * One member as a child process: starts it with its output in a log file, sends signals, waits for its end, and starts it again. `npm
 * start`, tests, benchmarks and chaos all start members here. Its user owns, and cleans up, ports and directories.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, existsSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { get as httpGet } from 'node:http';
import { get as httpsGet } from 'node:https';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { sendSignal, shutdownStdio } from '../src/platform/shutdown.ts';
import { clientTarget, type Place } from './layout.ts';
import { commandOn } from './machines.ts';

/** The built program of this tree. */
export const ourProgram = fileURLToPath(new URL('../dist/bin/leasehold.js', import.meta.url));
const strangeMachine = new URL('strange-machine.mjs', import.meta.url).href;

/** Settings that differ from those of tests. */
export interface ProcessSettings {
  /** The `leasehold.js` to run; by default that of this tree. */
  readonly program?: string | undefined;
  /** Runs in its own process group, so that Ctrl-C in a terminal does not reach it directly. */
  readonly ownGroup?: boolean;
  /** How to ask it for its pages, if its client port speaks TLS. */
  readonly tls?: PemFiles | undefined;
}

/** PEM texts. */
export interface PemFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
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
  /** Exit code or signal of each ended process. */
  readonly exits: string[] = [];
  /** Resolves when the latest process ends, with a description of how. */
  ended: Promise<string> = Promise.resolve('not started');
  readonly tls: PemFiles | undefined;
  readonly #ownGroup: boolean;
  #child: ChildProcess | undefined;
  #running = false;

  constructor(
    place: Place,
    flags: readonly string[],
    { program = ourProgram, ownGroup = false, tls }: ProcessSettings = {},
  ) {
    this.name = place.name;
    this.clientPort = place.clientPort;
    this.peerPort = place.peerPort;
    this.dataDir = place.dataDir;
    this.logFile = place.logFile;
    this.flags = flags;
    this.program = program;
    this.tls = tls;
    this.#ownGroup = ownGroup;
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

  /** `strange`: defects of its machine, as environment variables of `strange-machine.mjs`. */
  start(strange?: Readonly<Record<string, string>>): void {
    mkdirSync(dirname(this.logFile), { recursive: true });
    const log = openSync(this.logFile, 'a');
    const node = strange === undefined ? [] : preloadFlags(strange);
    const [command = '', ...args] = commandOn(this.name, [process.execPath, ...node, this.program, ...this.flags]);
    const child = spawn(command, args, {
      stdio: ['ignore', log, log, ...shutdownStdio],
      windowsHide: true,
      detached: this.#ownGroup,
      env: { ...process.env, ...strange },
    });
    closeSync(log);
    this.#child = child;
    this.#running = true;
    this.ended = new Promise((resolve) => {
      const end = (exit: string, words: string): void => {
        this.#running = false;
        this.exits.push(exit);
        resolve(words);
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

  /** Sends the signal, even to a process stopped by SIGSTOP, and waits for the end. */
  async stop(signal: NodeJS.Signals): Promise<void> {
    if (!this.#running) return;
    this.signal(signal);
    if (signal !== 'SIGKILL') this.signal('SIGCONT');
    await this.ended;
  }

  /** The last lines of its log; empty if there is no file. */
  logTail(lines = 20): string {
    if (!existsSync(this.logFile)) return '';
    return readFileSync(this.logFile, 'utf8').trimEnd().split('\n').slice(-lines).join('\n');
  }
}

/** `--import` makes a member load its modules instead of its bundle, which is much slower. Only STRANGE_PUT patches a module. */
function preloadFlags(strange: Readonly<Record<string, string>>): string[] {
  if ('STRANGE_PUT' in strange) return ['--import', strangeMachine];
  return ['--eval', `import(${JSON.stringify(strangeMachine)}).then(() => require(process.argv[1]))`];
}

/** One value from /metrics; undefined if the member does not answer. */
export async function metric(member: Asked, name: string): Promise<number | undefined> {
  const text = await (await page(member, 'metrics'))?.text().catch(() => undefined);
  const line = text?.split('\n').find((each) => each.startsWith(`${name} `));
  return line === undefined ? undefined : Number(line.slice(name.length + 1));
}

/** The digest of the member's state and its applied index; undefined if the member does not answer. */
export async function stateOf(
  member: MemberProcess,
): Promise<{ readonly index: number; readonly digest: string } | undefined> {
  const answer = await page(member, 'state');
  return (await answer?.json().catch(() => undefined)) as { index: number; digest: string } | undefined;
}

/** Whether /readyz answers with 200: the member has a leader and no alarm of damage. */
export async function isReady(member: MemberProcess): Promise<boolean> {
  return (await page(member, 'readyz'))?.ok === true;
}

/** A member that serves pages. */
interface Asked {
  readonly endpoint: string;
  readonly tls?: PemFiles | undefined;
}

/** Undefined if the member does not answer. */
export function page({ endpoint, tls }: Asked, path: string): Promise<Response | undefined> {
  const signal = AbortSignal.timeout(1_000);
  const [get, scheme] = tls === undefined ? [httpGet, 'http'] : [httpsGet, 'https'];
  return new Promise((resolve) => {
    get(`${scheme}://${endpoint}/${path}`, { ...tls, signal, agent: false }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('error', () => resolve(undefined));
      response.on('end', () => resolve(new Response(Buffer.concat(chunks), { status: response.statusCode ?? 500 })));
    }).on('error', () => resolve(undefined));
  });
}

/** One copy of the application. It reaches each member through a proxy of its own, so that it can be cut off alone. */
import { chaosEndpointsVariable } from '../../../src/client/options.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import type { MemberProcess } from '../../launcher/member-process.ts';
import { endpointVariables } from '../../launcher/temporary-cluster.ts';
import { type Exit, RunningCommand } from './command.ts';
import type { Journal } from './journal.ts';

export interface CopySettings {
  readonly argv: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly members: readonly MemberProcess[];
  readonly journal: Journal;
  /** Called if the copy exits without a call of `stop`. */
  readonly onExit: (copy: Copy, exit: Exit) => void;
}

const loopback = '127.0.0.1';

export class Copy {
  readonly number: number;
  readonly name: string;
  readonly proxies: readonly TcpProxy[];
  /** When its latest process started, in the journal's time. */
  startedMs = 0;
  readonly #settings: CopySettings;
  #command: RunningCommand | undefined;
  #isStopped = true;

  constructor(number: number, settings: CopySettings) {
    this.number = number;
    this.name = `copy ${number}`;
    this.#settings = settings;
    this.proxies = settings.members.map(({ clientPort }) => new TcpProxy({ host: loopback, port: clientPort }));
  }

  async listen(): Promise<void> {
    await Promise.all(this.proxies.map((proxy) => proxy.listen()));
  }

  get hasConnected(): boolean {
    return this.proxies.some(({ accepted }) => accepted > 0);
  }

  get pids(): readonly number[] {
    return this.#command?.pids ?? [];
  }

  /** Does nothing unless it is new, or `stop` was called since its last start. */
  start(): void {
    if (!this.#isStopped) return;
    const { argv, env, journal, onExit } = this.#settings;
    const endpoints = this.proxies.map(({ port }) => `${loopback}:${port}`);
    const variables = { ...env, ...chaosVariables(endpoints), LEASEHOLD_INSTANCE: String(this.number) };
    const command = new RunningCommand({ argv, env: variables, source: this.name }, journal);
    [this.#command, this.#isStopped, this.startedMs] = [command, false, journal.elapsedMs];
    void command.exited.then((exit) => this.#command === command && !this.#isStopped && onExit(this, exit));
  }

  /** Keeps it from sending anything. Windows cannot pause a process, so its links are stalled there. */
  suspend(): void {
    if (process.platform === 'win32') this.isolate();
    else this.#command?.signal('SIGSTOP');
  }

  /** Ends `suspend`. A fault that is set on its links in the same turn of the event loop lets no data pass before. */
  resume(): void {
    if (process.platform === 'win32') this.heal();
    else this.#command?.signal('SIGCONT');
  }

  isolate(): void {
    for (const proxy of this.proxies) proxy.stall();
  }

  /** See `RunningCommand.stop`. */
  async stop(graceMs: number): Promise<boolean> {
    this.#isStopped = true;
    return (await this.#command?.stop(graceMs)) ?? true;
  }

  heal(): void {
    for (const proxy of this.proxies) proxy.heal();
  }

  async close(): Promise<void> {
    await this.stop(0);
    await Promise.all(this.proxies.map((proxy) => proxy.close()));
  }
}

export function chaosVariables(endpoints: readonly string[]): NodeJS.ProcessEnv {
  return { ...endpointVariables(endpoints), [chaosEndpointsVariable]: endpoints.join() };
}

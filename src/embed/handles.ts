/** The objects through which an application uses and stops the members that it has started. */

import { checkMethods } from '../client/arguments/check.ts';
import { Client, type ClientOptions } from '../client/client.ts';
import { closedError, type LeaseError } from '../client/errors.ts';
import type { ListenOptions } from '../client/listen-options.ts';
import { clientOptions } from '../client/options.ts';
import { type Duration, durationMs } from '../client/values.ts';
import type { ClusterFaults } from './cluster-faults.ts';
import type { MemberRunner } from './member-runner.ts';

/** A member has exited without a call of `close`, `kill` or `restart`. It is not restarted automatically. */
export class MemberFailedEvent extends Event {
  readonly memberName: string;
  /** Has the exit status and the last lines of the member's log. */
  readonly error: LeaseError;

  /** @internal */
  constructor(memberName: string, error: LeaseError) {
    super('failed');
    this.memberName = memberName;
    this.error = error;
  }
}

/** A running member or cluster. Like a listening server, it keeps the application running until it is closed. */
export abstract class Server extends EventTarget implements AsyncDisposable {
  /** The URLs for clients, such as `http://127.0.0.1:21874`. */
  readonly endpoints: readonly string[];
  /** @internal The default of `client`. If `endpoints` need TLS, these are private Unix sockets. */
  readonly ownEndpoints: readonly string[];
  readonly #clusterFile: string | undefined;
  readonly #clients = new Set<Client>();
  #closing: Promise<void> | undefined;

  /** @internal */
  constructor(endpoints: readonly string[], ownEndpoints: readonly string[], clusterFile?: string) {
    super();
    this.#clusterFile = clusterFile;
    this.endpoints = endpoints;
    this.ownEndpoints = ownEndpoints;
  }

  /**
   * Creates a client, by default for `endpoints`. If those need TLS and `options` has no `tls`, it uses a Unix socket
   * that only this user can open. With a cluster file, it uses all members. `close` closes it too.
   */
  client(options: Partial<ClientOptions> = {}): Client {
    if (this.#closing !== undefined) throw closedError('the server');
    const clusterFile = this.#clusterFile;
    const endpoints = options.endpoints ?? (options.tls ? this.endpoints : this.ownEndpoints);
    const client = new Client(clusterFile === undefined ? { ...options, endpoints } : { clusterFile, ...options });
    this.#clients.add(client);
    client.clientContext.closed.addEventListener('abort', () => this.#clients.delete(client));
    return client;
  }

  /** Closes the clients, stops the members gracefully, and deletes temporary directories. Never rejects. */
  close(): Promise<void> {
    this.#closing ??= Promise.all([...this.#clients].map((client) => client.close())).then(() => this.stop());
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  override addEventListener(
    type: 'failed',
    listener: (event: MemberFailedEvent) => void,
    options?: ListenOptions,
  ): void;
  override addEventListener(...args: Parameters<EventTarget['addEventListener']>): void;
  override addEventListener(type: string, listener: unknown, options?: ListenOptions): void {
    super.addEventListener(type, listener as (event: Event) => void, options);
  }

  override removeEventListener(type: 'failed', listener: (event: MemberFailedEvent) => void): void;
  override removeEventListener(...args: Parameters<EventTarget['removeEventListener']>): void;
  override removeEventListener(type: string, listener: unknown, options?: ListenOptions): void {
    super.removeEventListener(type, listener as (event: Event) => void, options);
  }

  /** @internal */
  protected abstract stop(): Promise<void>;
}

// Wraps each method that is listed, so that it checks its arguments against this usage.
checkMethods(Server.prototype, [`server.client({ ${clientOptions} }?)`]);

/** The result of `startMember`. */
export class Member extends Server {
  readonly name: string;
  readonly dataDir: string;
  /** The ID of its latest process. A test can kill it, but it ignores SIGINT and SIGUSR2. */
  readonly pid: number;
  readonly #runner: MemberRunner;

  /** @internal */
  constructor(runner: MemberRunner, endpoints: readonly string[]) {
    const { name, socketPath, clusterFile } = runner.plan;
    super(endpoints, socketPath === undefined ? endpoints : [`unix://${socketPath}`], clusterFile);
    this.name = name;
    this.dataDir = runner.dataDir;
    this.pid = runner.process.pid;
    this.#runner = runner;
    runner.onRestarted = () => Object.assign(this, { pid: runner.process.pid });
    runner.onFailed = (error) => this.dispatchEvent(new MemberFailedEvent(name, error));
  }

  /** @internal */
  protected stop(): Promise<void> {
    return this.#runner.stop();
  }
}

/**
 * The result of `startCluster`. It also dispatches the `failed` events of its members. Its methods for faults have the
 * names and arguments of `TestCluster`'s, and take an index into `members`.
 */
export class Cluster extends Server {
  readonly members: readonly Member[];
  readonly #faults: ClusterFaults;

  /** @internal */
  constructor(members: readonly Member[], faults: ClusterFaults) {
    super(
      members.flatMap(({ endpoints }) => endpoints),
      members.flatMap(({ ownEndpoints }) => ownEndpoints),
    );
    this.members = members;
    this.#faults = faults;
    for (const member of members) {
      member.addEventListener('failed', ({ error }) => this.dispatchEvent(new MemberFailedEvent(member.name, error)));
    }
  }

  /** Waits until a leader can reach a majority, for 60 s by default, and returns its index. */
  async untilLeader({ within = '60s' }: { readonly within?: Duration } = {}): Promise<number> {
    return await this.#faults.untilLeader(durationMs(within, 'within'));
  }

  /**
   * Kills a member's process at once, as `kill -9` does, and resolves when it has exited. The member keeps its data and
   * ports, and there is no `failed` event. Does nothing if it is down.
   */
  kill(index: number): Promise<void> {
    return this.#faults.kill(index);
  }

  /** Kills the leader, after waiting for one if necessary, and returns its index. */
  async killLeader(): Promise<number> {
    const leader = await this.untilLeader();
    await this.kill(leader);
    return leader;
  }

  /**
   * Starts a member from its data, at the same endpoints; kills it first if it is running. Resolves when it serves
   * clients, or without waiting for that if faults keep it from a majority. Rejects if it fails to start.
   */
  restart(index: number): Promise<void> {
    return this.#faults.restart(index);
  }

  /** Pauses a member's process with SIGSTOP until `resume`; its clock continues. Throws on Windows. */
  pause(index: number): void {
    this.#faults.pause(index);
  }

  /** Resumes a paused member. */
  resume(index: number): void {
    this.#faults.resume(index);
  }

  /** Cuts a member off from all others until `heal`; clients still reach it. Needs the option `partitions`. */
  isolate(index: number): void {
    this.#faults.isolate(index);
  }

  /** Heals all links between members. */
  heal(): void {
    this.#faults.heal();
  }

  /** @internal */
  protected async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.close()));
    await this.#faults.close();
  }
}

checkMethods(Cluster.prototype, ['await cluster.untilLeader({ within }?)']);

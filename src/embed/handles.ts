/** The objects through which an application uses and stops the members that it has started. */
import { checkMethods } from '../client/arguments/check.ts';
import { Client, type ClientOptions } from '../client/client.ts';
import { closedError, type LeaseError } from '../client/errors.ts';
import type { ListenOptions } from '../client/listen-options.ts';
import type { MemberProcess } from './member-process.ts';

/** A member has exited without a call of `close`. It is not restarted. */
export class MemberFailedEvent extends Event {
  readonly memberName: string;
  /** Has the exit status and the last lines of the member's log. */
  readonly error: LeaseError;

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
    client.core.closed.addEventListener('abort', () => this.#clients.delete(client));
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

  protected abstract stop(): Promise<void>;
}

checkMethods(Server.prototype, ['server.client({ namespace, label, timeout }?)']);

/** The result of `startMember`. */
export class Member extends Server {
  readonly name: string;
  readonly dataDir: string;
  /** The ID of its process. A test can kill it, but it ignores SIGINT and SIGUSR2. */
  readonly pid: number;
  readonly #process: MemberProcess;

  /** @internal */
  constructor(process: MemberProcess, endpoints: readonly string[]) {
    const { socketPath, clusterFile } = process.plan;
    super(endpoints, socketPath === undefined ? endpoints : [`unix://${socketPath}`], clusterFile);
    this.name = process.name;
    this.dataDir = process.dataDir;
    this.pid = process.pid;
    this.#process = process;
    void process.failed.then((error) => this.dispatchEvent(new MemberFailedEvent(this.name, error)));
  }

  protected stop(): Promise<void> {
    return this.#process.stop();
  }
}

/** The result of `startCluster`. It also dispatches the `failed` events of its members. */
export class Cluster extends Server {
  readonly members: readonly Member[];

  /** @internal */
  constructor(members: readonly Member[]) {
    super(
      members.flatMap(({ endpoints }) => endpoints),
      members.flatMap(({ ownEndpoints }) => ownEndpoints),
    );
    this.members = members;
    for (const member of members) {
      member.addEventListener('failed', ({ error }) => this.dispatchEvent(new MemberFailedEvent(member.name, error)));
    }
  }

  protected async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.close()));
  }
}

/** A simulated client process with its own clocks and network links, into which a test can inject faults. */

import { Client } from '../client/client.ts';
import type { Clock } from '../client/clock.ts';
import { invalidArgument } from '../client/errors.ts';
import { type ClientOptions, pingMsDefault } from '../client/options.ts';
import { BatchingChannel } from '../client/transport/batching-channel.ts';
import type { Channel, Connect } from '../client/transport/channel.ts';
import { parseEndpoint } from '../client/transport/endpoint.ts';
import { durationMs } from '../client/values.ts';
import { MemoryChannel } from './channel.ts';
import type { Host, ResumeOrder } from './host.ts';
import type { TestMember } from './member.ts';
import type { Link, Network } from './network.ts';

/** The direction in which a link is cut: requests, responses (`answers`), or both. */
export type Way = 'both' | 'requests' | 'answers';

/** Options of a client, without those that the cluster sets. */
export interface TestClientOptions extends Omit<ClientOptions, 'endpoints' | 'clock' | 'connect' | 'tls'> {
  /** Some of `TestCluster.endpoints`; all by default. */
  readonly endpoints?: readonly string[];
}

export interface ClientEnvironment {
  readonly network: Network;
  readonly members: readonly TestMember[];
  /** Called for every RPC, so that the cluster can warn if the test does not advance time. */
  readonly onRequest: () => void;
}

/** A simulated client process that a test can pause, partition or kill. Created by `TestCluster.process()`. */
export class ClientProcess {
  readonly #host: Host;
  readonly #environment: ClientEnvironment;
  readonly #clients = new Set<Client>();
  readonly #channels = new Set<{ readonly index: number; readonly channel: MemoryChannel }>();

  /** @internal */
  constructor(host: Host, environment: ClientEnvironment) {
    this.#host = host;
    this.#environment = environment;
  }

  /** The process's clocks and timers, for application code that accepts a clock. */
  get clock(): Clock {
    return this.#host;
  }

  /** The process's transport, for application code that creates its own client: `{ endpoints, clock, connect }`. */
  get connect(): Connect {
    return (endpoint) => this.#connect(endpoint, pingMsDefault);
  }

  /** Creates a client in this process. It is closed with the cluster at the latest. */
  client({ endpoints, ...options }: TestClientOptions = {}): Client {
    const { members } = this.#environment;
    const pingMs = durationMs(options.ping ?? pingMsDefault, 'ping');
    const pingTimeoutMs =
      options.pingTimeout === undefined ? undefined : durationMs(options.pingTimeout, 'pingTimeout');
    const client = new Client({
      ...options,
      endpoints: endpoints ?? members.map(({ plan }) => plan.endpoint),
      clock: this.#host,
      connect: (endpoint) => this.#connect(endpoint, pingMs, pingTimeoutMs),
    });
    this.#clients.add(client);
    return client;
  }

  // ── time ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Pauses the process, as SIGSTOP or a long garbage collection does: no timer runs and no message arrives. */
  pause(): void {
    this.#host.pause();
  }

  /** Puts the machine to sleep: like `pause`, and the monotonic clock stops too. The wall clock continues. */
  suspend(): void {
    this.#host.suspend();
  }

  /**
   * Ends a pause: everything that fell due or arrived meanwhile happens now, late. `first` chooses the order: timers
   * first, as when Node wakes up in its timer phase, or messages first.
   */
  resume({ first = 'timers' }: { readonly first?: ResumeOrder } = {}): void {
    this.#host.resume(first);
  }

  /** Moves the wall clock by that many milliseconds, forward or back. */
  jumpWall(byMs: number): void {
    this.#host.jumpWall(byMs);
  }

  // ── network ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Cuts the link to a member. As with TCP, data sent meanwhile arrives after `heal`, unless either side has closed the
   * connection by then. Use `disconnect` to drop the data.
   */
  cut(member: number, direction: Way = 'both'): void {
    const [outbound, inbound] = this.#links(member);
    if (direction !== 'answers') outbound.cut();
    if (direction !== 'requests') inbound.cut();
  }

  /** Cuts the links to all members. */
  isolate(direction: Way = 'both'): void {
    for (const index of this.#environment.members.keys()) this.cut(index, direction);
  }

  /** Delays everything to and from a member by that many milliseconds each way, until `heal`. */
  slow(member: number, byMs: number): void {
    for (const link of this.#links(member)) link.slow(byMs);
  }

  /** Restores the links to one member, or to all. */
  heal(member?: number): void {
    for (const index of member === undefined ? this.#environment.members.keys() : [member]) {
      for (const link of this.#links(index)) link.heal();
    }
  }

  /** Breaks the connections to one member, or to all, at both ends. Messages in flight are lost. */
  disconnect(member?: number): void {
    for (const { index, channel } of this.#channels) if (member === undefined || index === member) channel.disconnect();
  }

  /** Kills the process: its timers stop, its connections break, and pending calls never settle. */
  kill(): void {
    for (const { channel } of this.#channels) channel.abandon();
    this.#clients.clear();
    this.#host.stop();
  }

  /** @internal Number of pending timers and open calls; 0 once all clients are closed. */
  get pending(): number {
    let calls = 0;
    for (const { channel } of this.#channels) calls += channel.calls;
    return this.#host.pending + calls;
  }

  /** @internal Closes all clients and channels. */
  async close(): Promise<void> {
    await Promise.all([...this.#clients].map((client) => client.close()));
    for (const { channel } of this.#channels) channel.close();
    this.#clients.clear();
  }

  #connect(endpoint: string, pingMs: number, pingTimeoutMs?: number): Channel {
    const { target } = parseEndpoint(endpoint, false);
    const { members, network, onRequest } = this.#environment;
    const index = members.findIndex(({ plan }) => plan.endpoint === target);
    const member = members[index];
    if (member === undefined) throw invalidArgument(`no member of the cluster is at ${endpoint}`);
    for (const each of this.#channels) if (each.channel.closed) this.#channels.delete(each);
    const channel = new MemoryChannel(endpoint, this.#host, member, network, { pingMs, pingTimeoutMs, onRequest });
    this.#channels.add({ index, channel });
    // A real client keeps a stream open for further batches of calls. If a test killed the member and then wrote, the
    // write would go to that stream, and its outcome would be unknown. So streams are not reused here.
    return new BatchingChannel(channel, this.#host, {
      defer: (flush) => this.#host.after(0, flush),
      reuseMs: 0,
    });
  }

  #links(index: number): readonly [Link, Link] {
    const member = this.#environment.members[index];
    if (member === undefined) throw invalidArgument(`the cluster has no member ${index}`);
    const { network } = this.#environment;
    return [network.link(this.#host, member.host), network.link(member.host, this.#host)];
  }
}

/** Options of `TestCluster.process()`. With a `drift` of 0.001, the process's clocks run 0.1% fast. */
export interface ProcessOptions {
  readonly drift?: number;
}

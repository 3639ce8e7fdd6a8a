/** Three members with many keys, and the connections to their leader. */
import { setTimeout as pause } from 'node:timers/promises';
import type { ClientCertificate } from '../../../cluster/certificates.ts';
import type { ProcessCluster } from '../../../cluster/cluster.ts';
import type { MemberProcess, PemFiles } from '../../../cluster/member-process.ts';
import { askLong, mustAsk } from '../load/ask.ts';
import { Connection } from '../load/connection.ts';
import type { DialOptions } from '../load/dial.ts';
import { fill, keyAt } from '../load/fill.ts';
import { largePaths, largeRequests, type Span, spanOf } from '../load/large-messages.ts';
import { paths, requests, revisionOf, varint } from '../load/messages.ts';
import { callAll } from '../load/prepared.ts';
import { tokenOf, userPaths, userRequests } from '../load/user-messages.ts';
import { progress } from '../row.ts';
import { callerNames } from './crowds.ts';
import type { Job } from './jobs.ts';
import { firstListedLease, renewBefore } from './lease-pages.ts';

export const valueBytes = 1_000;
/** The answer to a write has 640 MiB at most. */
export const answeredKeysMax = 500_000;
const prefix = 'steps/keys/';
const ttlSeconds = 36_000;
const connectionCount = 4;
const settleMs = 1_000;
const requestMsMax = 300_000;

export class Stage {
  readonly span: Span = spanOf(prefix);
  /** Before a tenth of the keys were put again. */
  oldRevision = 0;
  /** Of the user root, once there are users. */
  token: string | undefined;
  /** Each waits for the lock with a lease of its own. */
  readonly callerLeases: readonly number[];
  readonly #cluster: ProcessCluster;
  readonly keys: number;
  /** Of all keys. The next ones are those of the callers. */
  #lease = 0;
  #holds: 'nothing' | 'keys' | 'history' = 'nothing';

  #leader: MemberProcess;

  constructor(cluster: ProcessCluster, keys: number, callers: number) {
    this.#cluster = cluster;
    this.#leader = cluster.members[0] as MemberProcess;
    this.keys = keys;
    const first = 1_000_000;
    this.callerLeases = Array.from({ length: callers }, (_, n) => first + n);
  }

  /** Fills the members, or removes all keys, as the next request needs it. */
  async prepare({ name, on }: Job): Promise<void> {
    this.#leader = await this.#cluster.leader();
    if (this.#holds === 'history' && on === 'keys') await this.compact();
    if (this.#holds === 'nothing' && (on === 'keys' || on === 'history')) await this.#fill();
    if (on === 'history' && this.#holds === 'keys') await this.delete();
    if (name === 'lock') await this.#grant(this.callerLeases[0] as number, this.callerLeases.length);
    if (name === 'leases') await this.#grant(firstListedLease, this.keys).then(() => renewBefore(this));
    if (on === 'users') await this.#onLeader(async ([connection]) => this.#addUsers(connection as Connection));
    this.#leader = await this.#cluster.leader();
    await pause(settleMs);
  }

  keyAt(n: number): Buffer {
    return keyAt(prefix, n);
  }

  /** Length of each key. */
  get keyBytes(): number {
    return keyAt(prefix, 0).length;
  }

  /** As of the end of `prepare`. */
  get leader(): MemberProcess {
    return this.#leader;
  }

  /** Deletes all keys. Their history stays. */
  async delete(): Promise<void> {
    await this.#clear(largePaths.deleteRange, largeRequests.deleteRange(this.span, false));
  }

  /** Deletes the first `answeredKeysMax` keys, and has them sent back. */
  async deleteAndRead(): Promise<void> {
    const span = { ...this.span, end: this.keyAt(answeredKeysMax) };
    await this.#clear(largePaths.deleteRange, largeRequests.deleteRange(span, true));
  }

  /** Ends the lease of all keys. */
  async revoke(): Promise<void> {
    await this.#clear(paths.revoke, requests.revoke(varint(this.#lease)));
  }

  async #clear(path: string, framed: Buffer): Promise<void> {
    // Also if it fails: some keys may be gone.
    this.#holds = 'history';
    await this.ask(path, framed);
  }

  /** What a TLS client shows to the members. */
  get certificate(): PemFiles {
    return (this.#cluster.certificate as ClientCertificate).pem;
  }

  async connect(options: DialOptions = {}): Promise<Connection> {
    const connection = new Connection(this.#leader.endpoint, { ...options, token: this.token });
    await connection.ready;
    return connection;
  }

  /** Asks the leader, and reads an answer of any size. Throws if it refuses. */
  async ask(path: string, framed: Buffer): Promise<void> {
    const connection = await this.connect();
    const late = { code: 'late', text: `no answer after ${requestMsMax} ms` };
    try {
      const limit = pause(requestMsMax, late, { ref: false });
      const { code, text } = await Promise.race([askLong(connection, path, framed), limit]);
      if (code !== 0) throw new Error(`${path}: ${code} ${text}`);
    } finally {
      connection.close();
    }
  }

  /** Removes all history. */
  async compact(): Promise<void> {
    const connection = await this.connect();
    try {
      const newest = revisionOf(await mustAsk(connection, paths.range, requests.range(Buffer.from(prefix), false)));
      await mustAsk(connection, largePaths.compact, largeRequests.compact(newest));
      this.#holds = this.#holds === 'history' ? 'nothing' : this.#holds;
    } finally {
      connection.close();
    }
  }

  async #fill(): Promise<void> {
    progress(`putting ${this.keys} keys`);
    this.#lease++;
    await this.#onLeader(async (connections) => {
      const [connection] = connections as [Connection];
      await mustAsk(connection, paths.grant, requests.grantAs(ttlSeconds, this.#lease));
      const filling = { prefix, keys: this.keys, valueBytes, lease: varint(this.#lease) };
      await fill(connections, { ...filling, text: 'v' });
      this.oldRevision = revisionOf(await mustAsk(connection, paths.range, requests.range(keyAt(prefix, 0), false)));
      await fill(connections, { ...filling, keys: Math.ceil(this.keys / 10), text: 'w' });
    });
    this.#holds = 'keys';
  }

  #grant(first: number, count: number): Promise<void> {
    const grant = (n: number): Buffer => requests.grantAs(ttlSeconds, first + n);
    return this.#onLeader((connections) => callAll(connections, paths.grant, grant, count));
  }

  async #addUsers(connection: Connection): Promise<void> {
    for (const name of ['root', ...callerNames])
      await mustAsk(connection, userPaths.add, userRequests.withPassword(name));
    await mustAsk(connection, userPaths.grantRole, userRequests.grantRole('root', 'root'));
    await mustAsk(connection, userPaths.enable, userRequests.enable());
    this.token = tokenOf(await mustAsk(connection, userPaths.login, userRequests.withPassword('root')));
  }

  async #onLeader(work: (connections: readonly Connection[]) => Promise<void>): Promise<void> {
    const connections = await Promise.all(Array.from({ length: connectionCount }, () => this.connect()));
    try {
      await work(connections);
    } finally {
      for (const connection of connections) connection.close();
    }
  }
}

/**
 * Accepts connections on the peer port. Anything can connect there, so a dialer earns trust in three stages:
 *
 *     stage          the dialer                                          it may then
 *     identified     names this cluster, and itself as a member          ask whether we have seen it (a *boot query*)
 *     authenticated  presents its member's secret                        fetch our status, or report disk damage
 *     confirmed      is the process that we reach at the member's URL    send Raft's messages and snapshots
 *
 * Each data directory has its own secret, which the other members learn on first contact (`handshake/secrets.ts`). A
 * *cluster file*, if used, has the cluster's addresses and credentials.
 *
 * The dialer's first frame, its *hello*, states the connection's purpose (see `handshake/hello.ts`). Most purposes are
 * one request and one response, and are served here. Raft's traffic goes to `RaftReceiver`, which does the last stage.
 * Invariants: S6 (wrong data directories are rejected), S9 (unauthenticated peers cause no damage).
 */

import { once } from 'node:events';
import { createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { assert } from '../../base/assert.ts';
import type { Inquiry, Report } from '../../core/node/enrollment/inquiry.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import { isPeerUrl, peerUrlHost } from './address.ts';
import { writeBootQueryResponse } from './boot-query.ts';
import { Channel } from './channel.ts';
import { ConnectionLimit } from './connection-limit.ts';
import type { PeerContext } from './dial.ts';
import { bootQuery, type Hello, readHello, statusQuery } from './handshake/hello.ts';
import { newRejection, type Rejection } from './handshake/rejection.ts';
import { checkSecrets, readSecrets, selectNewSecrets } from './handshake/secrets.ts';
import { type Schemes, TlsNegotiator } from './handshake/tls-negotiator.ts';
import { checkDialer, hex, isDuplicateProcess } from './handshake/validate.ts';
import { readInquiry, writeReport } from './inquiry.ts';
import { noQuorumText } from './join.ts';
import { RaftReceiver, type ReceiverOptions, type ReceiverOwner } from './raft-receiver.ts';
import { Responder } from './responder.ts';
import { ByteReader } from './wire/byte-reader.ts';
import type { Frame } from './wire/frame.ts';

export interface AcceptorOptions extends ReceiverOptions {
  /** The encoded member list for a joining member, once a quorum has confirmed it as current; undefined on failure. */
  readonly membersForJoiner?: () => Promise<Uint8Array | undefined>;
  /** Answers a newcomer's question (`inquiry.ts`), or resolves with undefined. It is set only with a cluster file. */
  readonly answerInquiry?: ((inquiry: Inquiry) => Promise<Report | undefined>) | undefined;
  /** Called on a newcomer when a member dials it over TLS, with the URL that the member advertises. */
  readonly onDialed?: ((url: string) => void) | undefined;
  /** Encodes this member's status for another member that requests it; at most a few KiB. */
  readonly report?: () => Promise<Uint8Array>;
  /** Whether this member has never started, so that it can answer boot queries before it has read its directory. */
  readonly isNew: boolean;
}

/** Provided by `Peers`, which has the member list and the outgoing connections. */
export interface AcceptorOwner extends ReceiverOwner {
  /** The hosts of a member's peer URLs, or undefined if it is not in the local member list. */
  getHosts(member: MemberId): readonly string[] | undefined;
  /** The member reports corrupt files on its disk. */
  onDiskDamage(member: MemberId): void;
  /** A handshake has failed, perhaps because this member was removed or replaced. `Peers` may dial back to ask. */
  onHandshakeFailed(hello: Hello): void;
}

export class Acceptor {
  readonly #context: PeerContext;
  readonly #options: AcceptorOptions;
  readonly #owner: AcceptorOwner;
  readonly #servers: Server[] = [];
  readonly #tlsNegotiator: TlsNegotiator;
  readonly #limit = new ConnectionLimit();
  readonly #responder: Responder;
  /** Has the connections for Raft's traffic, once they are authenticated. */
  readonly raft: RaftReceiver;
  #closed = false;

  constructor(context: PeerContext, options: AcceptorOptions, owner: AcceptorOwner) {
    const { tls, timings } = context;
    this.#context = context;
    this.#options = options;
    this.#owner = owner;
    this.#responder = new Responder(context, owner);
    this.raft = new RaftReceiver(context, options, owner, this.#limit);
    this.#tlsNegotiator = new TlsNegotiator(tls, timings.handshakeMs, (socket) => this.#onConnection(socket));
  }

  get connections(): number {
    return this.#limit.count;
  }

  /** Listens on one more address. Rejects if it is unavailable. */
  async listen(address: ListenOptions, schemes: Schemes = { plain: true, secure: false }): Promise<Server> {
    const server = createServer({ pauseOnConnect: true }, (socket) => this.#tlsNegotiator.accept(socket, schemes));
    await once(server.listen(address), 'listening');
    // Later errors, such as too many open files, affect only one connection.
    server.on('error', () => {});
    this.#servers.push(server);
    return server;
  }

  /** Closes all connections at once. */
  async close(): Promise<void> {
    this.#closed = true;
    this.raft.stopReporting();
    const closed = this.#servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve())));
    this.#tlsNegotiator.close();
    this.#limit.destroyAll('stopped');
    await Promise.all(closed);
  }

  #onConnection(socket: Socket): void {
    if (this.#closed) return void socket.destroy();
    const channel = new Channel(socket);
    if (!this.#limit.tryAdd(channel)) return void socket.destroy();
    const timer = setTimeout(() => channel.destroy('handshake timed out'), this.#context.timings.handshakeMs);
    void this.#handshake(channel, socket).finally(() => clearTimeout(timer));
  }

  // ── the handshake ──

  async #handshake(channel: Channel, socket: Socket): Promise<void> {
    // 1. Read the hello, and nothing after it. A process that is not a member yet has no identity to check.
    const hello = this.#takeHello(channel, await channel.read());
    if (hello === undefined) return;
    if (hello.purpose === 'join') return this.#serveJoin(channel);
    if (hello.purpose === 'inquiry') return this.#serveInquiry(channel, socket);

    // 2. Identify it. A newcomer rejects every hello, but may find its cluster at the dialer's URL.
    if (hasUrlOverTls(socket, hello)) this.#options.onDialed?.(hello.url);
    const mismatch = checkDialer(hello, this.#context.local);
    if (mismatch !== undefined) return this.#rejectHello(channel, socket, hello, mismatch);
    const rejection = this.#checkCertificate(socket, hello) ?? this.#checkBootQuery(hello);
    if (rejection !== undefined) return this.#responder.reject(channel, hello, rejection);

    // 3. Prove this member's secret, without which the dialer does not reveal its own.
    this.#responder.sendHello(channel, hello);
    // A boot query changes nothing, and usually comes from a member without data, which has no secret yet.
    if (hello.purpose === bootQuery) return this.#serveBootQuery(channel, hello.member);

    // 4. Authenticate it.
    const authFailure = await authenticateDialer(channel, hello.member, this.#context);
    if (channel.closeReason !== undefined) return this.#onClosedDuringAuthentication(channel, hello, authFailure);
    if (authFailure !== undefined) return this.#responder.reject(channel, hello, authFailure);
    channel.establish(this.#context.timings);

    // 5. Serve it. Raft traffic first needs a confirmed boot, and outlasts the handshake, so it is not awaited.
    if (hello.purpose === 'messages' || hello.purpose === 'snapshot') return void this.raft.serve(channel, hello);
    this.#limit.trust(channel);
    return hello.purpose === statusQuery ? this.#serveStatus(channel) : this.#serveDamageReport(channel, hello);
  }

  /** Returns the hello in a connection's first frame. If there is none, it reports the connection as rejected. */
  #takeHello(channel: Channel, frame: Frame | undefined): Hello | undefined {
    if (frame === undefined) {
      // A port check connects and closes without a byte, and is not worth a line in the log.
      if (channel.receivedBytes === 0) return undefined;
      this.#owner.onRejected(channel.address, undefined, newRejection('notAPeer', channel.closeReason ?? 'closed'));
      return undefined;
    }
    const hello = frame.type === 'hello' ? readHello(frame.body) : newRejection('notAPeer', 'no hello came first');
    if (!('reason' in hello)) return hello;
    this.#responder.reject(channel, undefined, hello);
    return undefined;
  }

  #rejectHello(channel: Channel, socket: Socket, hello: Hello, rejection: Rejection): void {
    // The dialer expects another member at our address, so this member may have been replaced, and can ask it.
    if (rejection.reason === 'wrongTarget' && hasUrlOverTls(socket, hello)) this.#owner.onHandshakeFailed(hello);
    // A second process of a connected member may be its restart, and is told to try again unless it is a clone.
    const cloneRejection = isDuplicateProcess(rejection) ? this.raft.onSecondProcess(hello) : undefined;
    this.#responder.reject(channel, hello, cloneRejection ?? rejection);
  }

  /** Clients may have certificates from the same CA, so this one must also name a host of the member's peer URLs. */
  #checkCertificate(socket: Socket, { member, url }: Hello): Rejection | undefined {
    if (!(socket instanceof TLSSocket)) return undefined;
    // The dialer may be in a member list that is newer than ours. Only its advertised URL is known then.
    const hosts = this.#owner.getHosts(member) ?? (isPeerUrl(url) ? [peerUrlHost(url) ?? ''] : []);
    if (this.#context.tls?.identifiesMember(socket, hosts) === true) return undefined;
    const cause = `the certificate of member ${hex(member)} names none of its hosts (${hosts.join(', ')})`;
    return newRejection('certificate', `${cause}; give it one that does, or --peer-skip-client-san-verification`);
  }

  /**
   * A boot query asks whether we have seen the dialer before. Until the local data is loaded we would always say no,
   * and a member that has lost its data would then start as if it were new (S6).
   */
  #checkBootQuery(hello: Hello): Rejection | undefined {
    const { boot, self } = this.#context.local;
    if (hello.purpose !== bootQuery || boot > 0 || this.#options.isNew) return undefined;
    return newRejection('notReady', `member ${hex(self)} has not read its data yet`);
  }

  /**
   * A dialer that rejects our hello closes the connection without a reason. This member can then learn the reason, such
   * as its own removal, only by dialing back. `Peers` decides whether it could trust the answer.
   */
  #onClosedDuringAuthentication(channel: Channel, hello: Hello, authFailure: Rejection | undefined): void {
    if (isPeerUrl(hello.url)) this.#owner.onHandshakeFailed(hello);
    // No rejection arrives on a closed channel, but `reject` also logs it.
    if (authFailure === undefined) channel.destroy('stopped');
    else this.#responder.reject(channel, hello, authFailure);
  }

  // ── connections with one request and one response ──

  #serveBootQuery(channel: Channel, member: MemberId): void {
    const response = { knownBoot: this.#context.local.highestBoot(member) };
    this.#responder.respond(channel, 'askAnswer', (writer) => writeBootQueryResponse(writer, response));
  }

  async #serveStatus(channel: Channel): Promise<void> {
    const status = (await this.#options.report?.()) ?? new Uint8Array();
    this.#responder.respond(channel, 'report', (writer) => writer.raw(status));
  }

  #serveDamageReport(channel: Channel, { member }: Hello): void {
    this.#owner.onDiskDamage(member);
    channel.close('received', this.#context.timings.closeMs);
  }

  /** Sends the cluster id and member list to a newly added member (`join.ts`). */
  async #serveJoin(channel: Channel): Promise<void> {
    const members = await this.#options.membersForJoiner?.();
    if (members === undefined) {
      return this.#responder.sendRejection(channel, newRejection('notReady', noQuorumText));
    }
    this.#responder.respond(channel, 'joinAnswer', (writer) => {
      writer.u64(this.#context.local.clusterId);
      writer.bytes(members);
    });
  }

  /**
   * Answers a newcomer (`inquiry.ts`). Only its TLS certificate shows that it has the cluster file. While a cluster is
   * being converted to such a file, the port also accepts plain connections, which must get no answer.
   */
  async #serveInquiry(channel: Channel, socket: Socket): Promise<void> {
    const { answerInquiry } = this.#options;
    if (answerInquiry === undefined || !(socket instanceof TLSSocket)) {
      return this.#responder.sendRejection(
        channel,
        newRejection('notReady', 'it runs without --cluster-file, or without TLS'),
      );
    }
    const frame = await channel.read();
    const inquiry = frame?.type === 'inquiry' ? readInquiry(frame.body) : undefined;
    if (inquiry === undefined) {
      return this.#responder.sendRejection(channel, newRejection('malformed', 'malformed inquiry'));
    }
    const report = await answerInquiry(inquiry);
    if (report === undefined) channel.destroy('no report');
    else this.#responder.respond(channel, 'inquiryReport', (writer) => writeReport(writer, report));
  }
}

/** A dialer over TLS has a certificate of this cluster, so its URL is worth dialing even if its hello is rejected. */
function hasUrlOverTls(socket: Socket, hello: Hello): boolean {
  return socket instanceof TLSSocket && isPeerUrl(hello.url);
}

/**
 * Reads and verifies the dialer's secrets, and stores the new ones. It runs before the dialer's boot is recorded or a
 * message is read (S9).
 */
async function authenticateDialer(
  channel: Channel,
  member: MemberId,
  { local, secrets }: PeerContext,
): Promise<Rejection | undefined> {
  const store = secrets();
  assert(store !== undefined, 'S9: a member that has started must have a secret');
  const frame = await channel.read();
  // `marks` is the wire name of secrets.
  const presented = frame?.type === 'marks' ? readSecrets(new ByteReader(frame.body)) : undefined;
  if (presented === undefined) return newRejection('malformed', channel.closeReason ?? 'no marks came');
  const rejection = checkSecrets(member, presented, store, local);
  if (rejection !== undefined) return rejection;
  try {
    await store.learn(selectNewSecrets(presented, member, store, local));
  } catch (error) {
    return newRejection('busy', error instanceof Error ? error.message : String(error));
  }
  // Another connection may have stored a different secret meanwhile.
  return checkSecrets(member, presented, store, local);
}

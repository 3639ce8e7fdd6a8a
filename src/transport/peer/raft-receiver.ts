/**
 * Receives Raft's messages and snapshots on connections that the `Acceptor` has authenticated. Each member has one
 * lasting connection for messages. A new one replaces the old, whose remaining bytes are discarded.
 *
 * A clone of a member has the member's secret, and so authenticates too. If the member is connected, `CloneDetector`
 * recognizes the clone. Otherwise only its address differs. So a boot must first be *confirmed*: this member dials the
 * member's URL, and reaches that same boot. Until then it has no effect on Raft, and is not recorded. The
 * `Acceptor` does answer its hello, or two new boots would each wait for the other's confirmation.
 * Invariants: S6 (wrong data directories are rejected).
 */
import type { PeerMessage } from '../../core/node/peer-message.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import type { Channel } from './channel.ts';
import type { ConnectionLimit } from './connection-limit.ts';
import { type PeerContext, recordBoot } from './dial.ts';
import { CloneDetector } from './handshake/clone-detector.ts';
import type { Hello } from './handshake/hello.ts';
import { newRejection, type Rejection } from './handshake/rejection.ts';
import { type ConnectedBoot, checkDialer, checkFormat, hex } from './handshake/validate.ts';
import { type RejectionListener, Responder } from './responder.ts';
import { SnapshotAcceptor, type SnapshotReceiver } from './snapshot-stream.ts';
import type { Frame } from './wire/frame.ts';
import { decodePeerMessage } from './wire/message-codec.ts';

export interface MessageEvents {
  /** Called synchronously on arrival, in order per sender, except that urgent messages may overtake (see `Outbox`). */
  onMessage(message: PeerMessage): void;
  /** The connection from this member broke, or it restarted. If it was the leader, it may be down. */
  onLinkLost(member: MemberId): void;
}

export interface ReceiverOptions {
  readonly snapshots: SnapshotReceiver;
  readonly events: MessageEvents;
}

/** Provided by `Peers`, which has the outgoing connections. */
export interface ReceiverOwner extends RejectionListener {
  /** A confirmed boot has opened its message connection. */
  onLinkUp(hello: Hello): void;
  /** A boot has connected, and must be dialed to be confirmed. */
  onUnconfirmed(hello: Hello): void;
  /** Called repeatedly while that does not succeed, with one line for the operator. */
  onStillUnconfirmed(address: string, member: MemberId, text: string): void;
}

/** Totals for one member since the start. */
export interface IncomingCounters {
  readonly up: boolean;
  readonly receivedBytes: number;
}

interface IncomingConnection extends Pick<Hello, 'boot' | 'token'> {
  readonly channel: Channel;
}

export class RaftReceiver {
  readonly #context: PeerContext;
  readonly #node: MessageEvents;
  readonly #owner: ReceiverOwner;
  readonly #limit: ConnectionLimit;
  readonly #responder: Responder;
  readonly #snapshots: SnapshotAcceptor;
  readonly #clones: CloneDetector;
  /** The connections that are in `#waitForConfirmation`. */
  readonly #unconfirmed = new Map<Channel, { readonly hello: Hello; readonly resume: () => void }>();
  /** The confirmed message connections. */
  readonly #incoming = new Map<MemberId, IncomingConnection>();
  /** Bytes received on message connections that have since closed. */
  readonly #earlierBytes = new Map<MemberId, number>();
  #isStopping = false;

  constructor(context: PeerContext, options: ReceiverOptions, owner: ReceiverOwner, limit: ConnectionLimit) {
    this.#context = context;
    this.#node = options.events;
    this.#owner = owner;
    this.#limit = limit;
    this.#responder = new Responder(context, owner);
    this.#snapshots = new SnapshotAcceptor(context.local.self, options.snapshots);
    this.#clones = new CloneDetector(context.timings.pingMs);
  }

  /** Reads messages or a snapshot, once the dialer's boot is confirmed and on disk. */
  async serve(channel: Channel, hello: Hello): Promise<void> {
    if (!this.#isConfirmed(hello)) await this.#waitForConfirmation(channel, hello);
    if (channel.closeReason !== undefined) return;
    const rejection = await this.#recordBoot(hello);
    if (rejection !== undefined) return this.#responder.reject(channel, hello, rejection);
    if (channel.closeReason !== undefined) return;
    this.#limit.trust(channel);
    if (hello.purpose === 'messages') this.#receiveMessages(channel, hello);
    else await this.#receiveSnapshot(channel, hello);
  }

  // ── confirming a boot ──

  /** A new boot is recorded only when this member reaches it by dialing, so a recorded boot is a confirmed one. */
  #isConfirmed({ member, boot, token }: Hello): boolean {
    return this.#context.local.compareBoot(member, boot, token) === 'same';
  }

  /**
   * Makes this member dial back, and resolves when that confirms the boot or the connection has ended.
   * That usually takes one handshake, during which the dialer's data stays in the socket, so that nothing is lost. If
   * it takes longer than a ping interval, messages are dropped until the confirmation, and a snapshot is rejected.
   */
  async #waitForConfirmation(channel: Channel, hello: Hello): Promise<void> {
    const { pingMs, connectMs } = this.#context.timings;
    const cause = `start ${hello.boot} of member ${hex(hello.member)} has connected, but was not reached at its peer URL`;
    const remedy = 'if it is a clone, stop it; otherwise check firewalls and routes, or run `leasectl member update`';
    const text = `${cause}, and is ignored; ${remedy}`;
    const warning = setInterval(() => this.#owner.onStillUnconfirmed(channel.address, hello.member, text), connectMs);
    const { promise: confirmedOrClosed, resolve: resume } = Promise.withResolvers<void>();
    this.#unconfirmed.set(channel, { hello, resume });
    void channel.stopped.then(resume);
    this.#owner.onUnconfirmed(hello);
    if (!(await resolvesWithin(confirmedOrClosed, pingMs))) {
      // After a confirmation, `#receiveMessages` takes over the channel's frames.
      if (hello.purpose === 'messages') this.#receiveHealthReports(channel, hello);
      else this.#responder.reject(channel, hello, newRejection('busy', text));
      await confirmedOrClosed;
    }
    this.#unconfirmed.delete(channel);
    clearInterval(warning);
  }

  /** Call this when an outgoing connection has opened, which may confirm a boot. */
  resumeConfirmed(): void {
    for (const { hello, resume } of this.#unconfirmed.values()) if (this.#isConfirmed(hello)) resume();
  }

  /**
   * Drops the messages of an unconfirmed boot. It may be the real member behind a link that works in one direction
   * only, which the node can diagnose only from its health reports. So these pass, but only with the fields about
   * the links. The others describe the sender's data, disk and clock, and a clone's would be taken for the member's.
   * The connection ends once another process turns out to be the member, and the next handshake says why.
   */
  #receiveHealthReports(channel: Channel, hello: Hello): void {
    const { local } = this.#context;
    channel.consume((frame) => {
      if (checkDialer(hello, local) !== undefined) return channel.destroy('no longer accepted');
      const message = readMessage(frame, hello.member, local.self);
      if (typeof message === 'string') {
        return this.#responder.reject(channel, hello, newRejection('badMessage', message));
      }
      if (message.type !== 'health') return;
      const { appliedTerm, space, wallMs, ...linkReport } = message;
      this.#node.onMessage(linkReport);
    });
  }

  /**
   * Dialing has recorded the boot in memory, but its write may be pending or have failed. So this waits until it is on
   * disk, and then validates again, because a newer boot may have connected meanwhile.
   */
  async #recordBoot(hello: Hello): Promise<Rejection | undefined> {
    return (await recordBoot(this.#context, hello)) ?? checkDialer(hello, this.#context.local);
  }

  // ── Raft's messages and snapshots ──

  #receiveMessages(channel: Channel, hello: Hello): void {
    this.#replaceIncoming(channel, hello);
    const { local } = this.#context;
    channel.consume((frame) => {
      // The local data format may have been raised beyond what the member supports.
      const formatMismatch = checkFormat(hello, local);
      if (formatMismatch !== undefined) return this.#responder.reject(channel, hello, formatMismatch);
      const message = readMessage(frame, hello.member, local.self);
      if (typeof message === 'string') this.#responder.reject(channel, hello, newRejection('badMessage', message));
      else this.#node.onMessage(message);
    });
  }

  /** Makes this the member's message connection until it ends, and reports both events. */
  #replaceIncoming(channel: Channel, hello: Hello): void {
    const { member, boot, token } = hello;
    const previous = this.#incoming.get(member);
    this.#incoming.set(member, { boot, token, channel });
    this.#clones.onConnected(hello, channel);
    previous?.channel.destroy('replaced by a newer connection');
    if (previous !== undefined && previous.boot < boot) this.#node.onLinkLost(member);
    this.#owner.onLinkUp(hello);
    // When the cluster's CA is replaced, this connection is soon closed, so the dialer is asked to move to a new one.
    void channel.distrusted.then(() => channel.write('redial', () => {}));
    void channel.stopped.then(() => {
      if (this.#context.local.isMember(member)) {
        this.#earlierBytes.set(member, (this.#earlierBytes.get(member) ?? 0) + channel.receivedBytes);
      }
      if (this.#incoming.get(member)?.channel !== channel) return;
      this.#incoming.delete(member);
      if (!this.#isStopping) this.#node.onLinkLost(member);
    });
  }

  async #receiveSnapshot(channel: Channel, { member }: Hello): Promise<void> {
    const rejection = await this.#snapshots.run(channel, member);
    if (rejection === undefined) return this.#responder.respond(channel, 'snapshotTaken', () => {});
    if (channel.closeReason === undefined) this.#responder.sendRejection(channel, rejection);
    if (!this.#isStopping) this.#owner.onRejected(channel.address, member, rejection);
  }

  // ── for `Peers` and the handshake ──

  counters(member: MemberId): IncomingCounters {
    const current = this.#incoming.get(member)?.channel.receivedBytes ?? 0;
    return { up: this.#incoming.has(member), receivedBytes: (this.#earlierBytes.get(member) ?? 0) + current };
  }

  /** The boot of a connected member, if it was active within the last two ping intervals. */
  connectedBoot(member: MemberId): ConnectedBoot | undefined {
    const incoming = this.#incoming.get(member);
    if (incoming === undefined || incoming.channel.idleMs > 2 * this.#context.timings.pingMs) return undefined;
    return { boot: incoming.boot, token: incoming.token, address: incoming.channel.address };
  }

  /**
   * The URLs that a member's unconfirmed boots advertise, at which `dial` looks for a member that has moved. A process
   * that has run at the same time as the connected boot is a clone, so its URL is left out.
   */
  claimedUrls(member: MemberId): readonly string[] {
    const hellos = [...this.#unconfirmed.values()].map(({ hello }) => hello).filter((hello) => hello.member === member);
    return hellos.filter((hello) => !this.#clones.hasOverlapped(hello)).map(({ url }) => url);
  }

  /** Another process claims to be a member that is connected. Returns a rejection if it is a clone. */
  onSecondProcess(hello: Hello): Rejection | undefined {
    const original = this.#incoming.get(hello.member);
    return original && this.#clones.onSecondProcess(hello, original.channel);
  }

  /** Closes the connections of a removed member, and forgets its counters. */
  drop(member: MemberId): void {
    this.#incoming.get(member)?.channel.destroy('no longer a member');
    this.#earlierBytes.delete(member);
    this.#clones.forget(member);
  }

  /** This member is about to close all connections, which is no news about its peers. */
  stopReporting(): void {
    this.#isStopping = true;
  }
}

/** Resolves to true when `promise` resolves, or to false after `ms`. */
function resolvesWithin(promise: Promise<void>, ms: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => resolve(false), ms);
    void promise.then(() => {
      clearTimeout(timer);
      resolve(true);
    });
  });
}

/** Returns the message in a frame, or an error text if it is not a valid message between these members. */
function readMessage(frame: Frame, from: MemberId, to: MemberId): PeerMessage | string {
  if (frame.type !== 'message') return `unexpected ${frame.type} frame`;
  const decoded = decodePeerMessage(frame.body, frame.owned);
  if (!decoded.ok) return decoded.reason;
  if (decoded.message.from !== from) return 'a message in the name of another member';
  if (decoded.message.to !== to) return 'a message for another member';
  return decoded.message;
}

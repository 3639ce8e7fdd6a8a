/**
 * Dials a member and performs the dialing side of the handshake; `Acceptor` is the other side. If the handshake fails
 * at one URL, the next is tried. The result is an open channel, a rejection or a failure. Network errors are never
 * thrown.
 * Invariants: S6 (wrong data directories are rejected).
 *
 * On the wire, `ask` is a bootstrap probe, `refusal` a rejection, and `marks` the peer secrets.
 */
import { randomBytes } from 'node:crypto';
import type { MemberId } from '../../core/raft/entry.ts';
import { onAbort } from './abort.ts';
import type { Channel } from './channel.ts';
import { connectToPeer, type DialOptions, handshakeTimedOut } from './connect.ts';
import type { PeerEndpoints } from './endpoints.ts';
import { type Hello, newestPeerProtocol, type Purpose, readHello, release01, writeHello } from './handshake/hello.ts';
import { newRejection, type Rejection, readRejection } from './handshake/rejection.ts';
import {
  checkProof,
  hasLostSecret,
  isAuthenticRejection,
  type PeerSecrets,
  writeSecrets,
} from './handshake/secrets.ts';
import { type BootVerdict, checkAcceptor, checkFormat, type HandshakeContext, hex } from './handshake/validate.ts';

/** The durable record of other members' boots (S6). `storage/datadir/known-boots.ts` stores it. */
export interface KnownBoots {
  /** The highest boot seen; 0 if none. */
  highestBoot(member: MemberId): number;
  /** Compares a boot with the highest seen, by number and boot token. */
  check(member: MemberId, boot: number, token: bigint): BootVerdict;
  /** Called for each member connection. Resolves when this boot and all earlier ones are on disk. Calls may overlap. */
  record(member: MemberId, boot: number, token: bigint): Promise<void>;
}

/** This member's identity, secrets and settings, which it needs both to dial and to accept. */
export interface PeerContext extends DialOptions {
  readonly local: HandshakeContext;
  readonly knownBoots: KnownBoots;
  /** Undefined before `Peers.start`, and if this member has no secret. */
  secrets(): PeerSecrets | undefined;
  /** See `Acceptor.claimedUrls`. */
  claimedUrls(member: MemberId): readonly string[];
}

/**
 * A rejection at one of a member's URLs. `by` is the rejecting side. `isAuthenticated` means that it provably came from
 * the dialed member during the handshake, and only such a rejection can stop this member. A rejection after the
 * handshake is never authenticated; if its cause persists, the next handshake reports it again.
 */
export interface DialRejection {
  readonly url: string;
  readonly by: 'peer' | 'us';
  readonly isAuthenticated: boolean;
  readonly rejection: Rejection;
}

export type DialResult =
  | { readonly type: 'open'; readonly channel: Channel; readonly url: string; readonly remoteHello: Hello }
  | ({ readonly type: 'rejected' } & DialRejection)
  | { readonly type: 'failed'; readonly reason: string };

export interface DialEvents {
  /** The connection is open; the handshake follows. */
  onConnected?(): void;
  /** Also called if another URL then succeeds. */
  onRejected?(rejected: DialRejection): void;
}

/**
 * Dials a member at each of its URLs in turn. Only if there is no sign of it there, it may have moved, and the URL that
 * an unconfirmed boot advertises is dialed. `signal` aborts at once.
 */
export async function dial(
  context: PeerContext,
  peer: PeerEndpoints,
  purpose: Purpose,
  signal: AbortSignal,
  events: DialEvents = {},
): Promise<DialResult> {
  const results = await dialUrls(peer.urls);
  if (!results.some(isSignOfMember)) {
    results.push(...(await dialUrls(context.claimedUrls(peer.member).filter((url) => peer.isAlternative(url)))));
  }
  const last = results.at(-1) ?? { type: 'failed', reason: 'stopped' };
  return last.type === 'failed' ? (results.findLast(({ type }) => type === 'rejected') ?? last) : last;

  /** Returns the result of each attempt, up to the first that succeeds. */
  async function dialUrls(urls: readonly string[]): Promise<DialResult[]> {
    const attempts: DialResult[] = [];
    let remaining = urls;
    while (remaining.length > 0 && !signal.aborted) {
      const connection = await connectToPeer(peer, remaining, context, signal);
      if ('error' in connection) return [...attempts, { type: 'failed', reason: connection.error }];
      const { channel, url } = connection;
      events.onConnected?.();
      let result = await handshake(context, peer, { channel, url, purpose, protocol: newestPeerProtocol }, signal);
      if (result.type === 'rejected' && result.by === 'peer' && result.rejection.reason === 'protocolVersion') {
        result = await handshakeRelease01(context, peer, url, purpose, signal);
      }
      attempts.push(result);
      if (result.type === 'open') break;
      if (result.type === 'rejected') events.onRejected?.(result);
      remaining = remaining.filter((other) => other !== url);
    }
    return attempts;
  }
}

/** A member that is loading its data is `notReady`. One that is suspended accepts the connection and stays silent. */
function isSignOfMember(result: DialResult): boolean {
  if (result.type === 'failed') return result.reason.endsWith(handshakeTimedOut);
  return result.type === 'open' || result.rejection.reason === 'notReady' || result.rejection.reason === 'busy';
}

/**
 * Retries with protocol 1 for release 0.1. Such a member can read our messages only while our data directory is still
 * in data format 1.
 */
async function handshakeRelease01(
  context: PeerContext,
  peer: PeerEndpoints,
  url: string,
  purpose: Purpose,
  signal: AbortSignal,
): Promise<DialResult> {
  const tooOld = checkFormat({ member: peer.member, ...release01 }, context.local);
  if (tooOld !== undefined) return { type: 'rejected', by: 'us', isAuthenticated: false, url, rejection: tooOld };
  const connection = await connectToPeer(peer, [url], context, signal);
  if ('error' in connection) return { type: 'failed', reason: connection.error };
  return handshake(context, peer, { channel: connection.channel, url, purpose, protocol: 1 }, signal);
}

type HelloKind = Pick<Hello, 'protocol' | 'purpose'>;

interface HandshakeAttempt extends HelloKind {
  readonly channel: Channel;
  readonly url: string;
}

async function handshake(
  context: PeerContext,
  peer: PeerEndpoints,
  attempt: HandshakeAttempt,
  signal: AbortSignal,
): Promise<DialResult> {
  const { channel, purpose } = attempt;
  const timer = setTimeout(() => channel.destroy(handshakeTimedOut), context.timings.handshakeMs);
  const removeListener = onAbort(signal, () => channel.destroy('stopped'));
  try {
    const challenge = createChallenge(context, attempt);
    const hello = { ...createHello(context.local, peer.member, attempt), challenge };
    channel.write('hello', (writer) => writeHello(writer, hello));
    const result = await completeHandshake(context, attempt, hello);
    if (result.type !== 'open') channel.destroy('handshake failed');
    else {
      channel.establish(context.timings);
      if (purpose !== 'ask' && !hasLostSecret(hello, result.remoteHello, context.secrets())) {
        peer.setAdvertisedUrl(result.remoteHello.url);
        peer.reachedUrl = result.url;
      }
    }
    return result;
  } finally {
    clearTimeout(timer);
    removeListener();
  }
}

/** The fields that this member sends in every hello, as dialer or acceptor. */
export function createHello(local: HandshakeContext, target: MemberId, { protocol, purpose }: HelloKind): Hello {
  const { clusterId, self, boot, token, earlierTokens, info } = local;
  return { protocol, clusterId, member: self, target, boot, token, earlierTokens, purpose, ...info };
}

/** A random value, never 0, with which the acceptor must prove that it holds its secret. */
function createChallenge(context: PeerContext, { protocol, purpose }: HandshakeAttempt): bigint | undefined {
  const usesSecrets = protocol > 1 && purpose !== 'ask' && context.secrets() !== undefined;
  return usesSecrets ? randomBytes(8).readBigUInt64LE() | 1n : undefined;
}

async function completeHandshake(
  context: PeerContext,
  { channel, url }: HandshakeAttempt,
  localHello: Hello,
): Promise<DialResult> {
  const secrets = context.secrets();
  const rejected = (by: DialRejection['by'], rejection: Rejection): DialResult => {
    const hasCertificate = context.local.hasClusterFile === true && url.startsWith('https:');
    const isAuthenticated = by === 'peer' && (hasCertificate || isAuthenticRejection(localHello, rejection, secrets));
    return { type: 'rejected', by, isAuthenticated, url, rejection };
  };
  const frame = await channel.read();
  if (frame === undefined) return { type: 'failed', reason: channel.closeReason ?? 'closed' };
  if (frame.type === 'refusal') {
    const rejection = readRejection(frame.body) ?? newRejection('malformed', 'refused without a readable reason');
    return rejected('peer', rejection);
  }
  if (frame.type !== 'hello') return rejected('us', newRejection('notAPeer', 'no hello came back'));
  const remoteHello = readHello(frame.body);
  if ('reason' in remoteHello) return rejected('us', remoteHello);
  const invalid = checkAcceptor(remoteHello, localHello, context.local) ?? checkProof(localHello, remoteHello, secrets);
  if (invalid !== undefined) return rejected('us', invalid);
  if (remoteHello.proof !== undefined && secrets !== undefined) {
    channel.write('marks', (writer) => writeSecrets(writer, secrets));
  }
  const shouldRecord = localHello.purpose !== 'ask' && !hasLostSecret(localHello, remoteHello, secrets);
  const recordFailure = shouldRecord ? await recordBoot(context, remoteHello) : undefined;
  if (recordFailure !== undefined) return rejected('us', recordFailure);
  if (channel.closeReason !== undefined) return { type: 'failed', reason: channel.closeReason };
  return { type: 'open', channel, url, remoteHello };
}

/** Persists a confirmed boot before any of its messages is read (S6). Returns a rejection if that fails. */
export async function recordBoot(context: PeerContext, { member, boot, token }: Hello): Promise<Rejection | undefined> {
  try {
    await context.knownBoots.record(member, boot, token);
    return undefined;
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return newRejection('busy', `cannot remember the start of member ${hex(member)}: ${reason}`);
  }
}

/**
 * Dials a member and performs the dialing side of the handshake; `Acceptor` is the other side. If the handshake fails
 * at one URL, the next is tried. The result is an open channel, a rejection or a failure. Network errors are never
 * thrown.
 * Invariants: S6 (wrong data directories are rejected).
 *
 * Each member has a secret, which the others learn on first contact (`handshake/secrets.ts`). The handshake is:
 * 1. The dialer sends a `hello` with its identity, its boot and a random challenge.
 * 2. The acceptor sends a `refusal`, or its own `hello` with a proof of its secret for that challenge.
 * 3. The dialer checks both, sends the secrets that it knows (`marks`), and records the acceptor's boot.
 *
 * A boot query (purpose `ask`, see `boot-query.ts`) has no challenge, sends no secrets and records nothing.
 */
import { randomBytes } from 'node:crypto';
import { assert } from '../../base/assert.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import { onAbort } from './abort.ts';
import type { Channel } from './channel.ts';
import { connectToPeer, type DialOptions, handshakeTimedOut } from './connect.ts';
import type { PeerEndpoints } from './endpoints.ts';
import { type Hello, type Purpose, readHello, writeHello } from './handshake/hello.ts';
import { newRejection, type Rejection, type RejectionEvent, readRejection } from './handshake/rejection.ts';
import { checkProof, isAuthenticRejection, type PeerSecrets, writeSecrets } from './handshake/secrets.ts';
import { type BootVerdict, checkAcceptor, type HandshakeContext, hex } from './handshake/validate.ts';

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
  /** Undefined before `Peers.start`, when only boot queries are sent and answered. */
  secrets(): PeerSecrets | undefined;
  /** The URLs advertised by processes that have connected as this member, but that we have not reached by dialing. */
  claimedUrls(member: MemberId): readonly string[];
}

/**
 * A rejection at one of a member's URLs. Some, such as "you were removed", stop this member, so an impostor must not be
 * able to send them. They count only if `isTrusted` (see `rejectedByPeer`). A rejection after the handshake is never
 * trusted, but the next handshake repeats it if its cause persists.
 */
export interface DialRejection {
  readonly url: string;
  readonly rejectedSide: RejectionEvent['rejectedSide'];
  readonly isTrusted: boolean;
  readonly rejection: Rejection;
}

export type DialResult =
  | { readonly type: 'open'; readonly channel: Channel; readonly url: string; readonly remoteHello: Hello }
  | ({ readonly type: 'rejected' } & DialRejection)
  | { readonly type: 'failed'; readonly reason: string };

export interface DialEvents {
  /** The connection is open; the handshake follows. */
  onConnected?(): void;
  /** The dialed member has authenticated itself. Step 3 waits for the promise, so it cannot accept us before that. */
  onAuthenticated?(): Promise<void>;
  /** Also called if another URL then succeeds. */
  onRejected?(rejected: DialRejection): void;
}

/**
 * Dials a member at each of its known URLs in turn. If it has moved, it can be reached only at the URL that it
 * advertised when it connected to us. But a clone advertises its own URL too, so such a URL is dialed only if there is
 * no sign of the member at the known ones. `signal` aborts at once. Except for a boot query, a success also updates
 * the advertised and the last reached URL in `peer`.
 */
export async function dial(
  context: PeerContext,
  peer: PeerEndpoints,
  purpose: Purpose,
  signal: AbortSignal,
  events: DialEvents = {},
): Promise<DialResult> {
  /** Returns the result of each attempt, up to the first that succeeds. */
  async function dialUrls(urls: readonly string[]): Promise<DialResult[]> {
    const attempts: DialResult[] = [];
    let remaining = urls;
    while (remaining.length > 0 && !signal.aborted) {
      const connection = await connectToPeer(peer, remaining, context, signal);
      if ('error' in connection) return [...attempts, { type: 'failed', reason: connection.error }];
      const { channel, url } = connection;
      events.onConnected?.();
      const result = await handshake(context, peer, { channel, url, purpose, events }, signal);
      attempts.push(result);
      if (result.type === 'open') break;
      if (result.type === 'rejected') events.onRejected?.(result);
      remaining = remaining.filter((other) => other !== url);
    }
    return attempts;
  }

  const results = await dialUrls(peer.urls);
  if (!results.some(isSignOfMember)) {
    results.push(...(await dialUrls(context.claimedUrls(peer.member).filter((url) => peer.isAlternative(url)))));
  }
  const last = results.at(-1) ?? { type: 'failed', reason: 'stopped' };
  if (last.type !== 'failed') return last;
  // A rejection at any URL says more than a failure to connect at the last.
  return results.findLast(({ type }) => type === 'rejected') ?? last;
}

/**
 * Whether the member seems to run at the dialed URL, even if no connection resulted. While it loads its data, it
 * responds with `notReady`. While it is suspended, its kernel accepts the connection, and the handshake times out.
 */
function isSignOfMember(result: DialResult): boolean {
  if (result.type === 'failed') return result.reason.endsWith(handshakeTimedOut);
  return result.type === 'open' || result.rejection.reason === 'notReady' || result.rejection.reason === 'busy';
}

interface HandshakeAttempt {
  readonly purpose: Purpose;
  readonly channel: Channel;
  readonly url: string;
  readonly events: DialEvents;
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
    // The lowest bit is set, because 0 on the wire means that there is no challenge.
    const challenge = purpose === 'ask' ? undefined : randomBytes(8).readBigUInt64LE() | 1n;
    const hello = { ...createHello(context.local, peer.member, purpose), challenge };
    channel.write('hello', (writer) => writeHello(writer, hello));
    const result = await completeHandshake(context, attempt, hello);
    if (result.type !== 'open') channel.destroy('handshake failed');
    else {
      channel.establish(context.timings);
      if (purpose !== 'ask') {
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
export function createHello(local: HandshakeContext, target: MemberId, purpose: Purpose): Hello {
  const { clusterId, self, boot, token, earlierTokens, info } = local;
  return { clusterId, member: self, target, boot, token, earlierTokens, purpose, ...info };
}

async function completeHandshake(
  context: PeerContext,
  { channel, url, events }: HandshakeAttempt,
  localHello: Hello,
): Promise<DialResult> {
  const secrets = context.secrets();
  const rejectedByPeer = (rejection: Rejection): DialResult => {
    // With a cluster file, only members have certificates that pass the TLS handshake.
    const hasCertificate = context.local.hasClusterFile === true && url.startsWith('https:');
    const isTrusted = hasCertificate || isAuthenticRejection(localHello, rejection, secrets);
    return { type: 'rejected', rejectedSide: 'us', isTrusted, url, rejection };
  };
  const rejectedByUs = (rejection: Rejection): DialResult => {
    return { type: 'rejected', rejectedSide: 'them', isTrusted: false, url, rejection };
  };
  const frame = await channel.read();
  if (frame === undefined) return { type: 'failed', reason: channel.closeReason ?? 'closed' };
  if (frame.type === 'refusal') {
    return rejectedByPeer(readRejection(frame.body) ?? newRejection('malformed', 'refused without a readable reason'));
  }
  if (frame.type !== 'hello') return rejectedByUs(newRejection('notAPeer', 'no hello came back'));
  const remoteHello = readHello(frame.body);
  if ('reason' in remoteHello) return rejectedByUs(remoteHello);
  const invalid = checkAcceptor(remoteHello, localHello, context.local);
  if (invalid !== undefined) return rejectedByUs(invalid);
  if (localHello.purpose !== 'ask') {
    assert(secrets !== undefined, 'S9: only a boot query may be sent without a secret');
    const authFailure = checkProof(localHello, remoteHello, secrets);
    if (authFailure !== undefined) return rejectedByUs(authFailure);
    await events.onAuthenticated?.();
    channel.write('marks', (writer) => writeSecrets(writer, secrets));
    const recordFailure = await recordBoot(context, remoteHello);
    if (recordFailure !== undefined) return rejectedByUs(recordFailure);
  }
  if (channel.closeReason !== undefined) return { type: 'failed', reason: channel.closeReason };
  return { type: 'open', channel, url, remoteHello };
}

/**
 * Whether `rejectedByPeer` can trust a rejection that has no proof: by its TLS certificate, or because this member
 * knows only its own secret, and so could verify no proof.
 */
export function trustsUnprovenRejection({ local, secrets }: PeerContext): boolean {
  return local.hasClusterFile === true || secrets()?.known.size === 1;
}

/**
 * Persists a member's boot before any of its messages is read, so that an older copy of its directory is recognized
 * later (S6). Returns a rejection if that fails.
 */
export async function recordBoot(context: PeerContext, { member, boot, token }: Hello): Promise<Rejection | undefined> {
  try {
    await context.knownBoots.record(member, boot, token);
    return undefined;
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return newRejection('busy', `cannot remember the start of member ${hex(member)}: ${reason}`);
  }
}

/**
 * Authenticates members to each other, even without TLS. Each data directory has its own secret and stores those of the
 * other members, in the file MARKS. The acceptor proves its secret with an HMAC in its hello, and the dialer then sends
 * the secrets that it knows.
 * Invariants: S9 (unauthenticated peers cause no damage).
 *
 * The first secret presented for a listed member is trusted as that member's own.
 *
 * Stored and wire names call a secret a "mark".
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import type { MemberId } from '../../../core/raft/entry.ts';
import type { ByteReader } from '../wire/byte-reader.ts';
import type { ByteWriter } from '../wire/byte-writer.ts';
import type { Hello } from './hello.ts';
import { newRejection, type Rejection, type RejectionReason } from './rejection.ts';
import { type HandshakeContext, hex } from './validate.ts';

/** Secrets by member, as 32 hexadecimal digits each. */
export type SecretMap = ReadonlyMap<MemberId, string>;

/** The secrets that this member stores. `PeerSecretsFile` implements it. */
export interface PeerSecrets {
  /** The first entry is this member's own. */
  readonly known: SecretMap;
  /** Adds secrets for members that have none yet. Resolves when they are on disk. Calls may overlap. */
  learn(secrets: SecretMap): Promise<void>;
}

/** This many secrets fit into a handshake frame. */
const presentedMax = 32;
const secretBytes = 16;

/** Computes the acceptor's HMAC over the dialer's hello and, for a rejection, its reason. */
export function computeProof(secret: string, dialerHello: Hello, reason: RejectionReason | '' = ''): string {
  const { clusterId, member, target, boot, token, purpose, challenge } = dialerHello;
  // `checkBoot` returns `staleBoot`, which stops the dialer, if its earlier boot tokens contradict the acceptor's
  // record. The proof covers them, or an attacker could alter them in transit and obtain a genuine fatal rejection.
  const earlier = reason === 'staleBoot' ? (dialerHello.earlierTokens ?? []) : [];
  const input = [clusterId, member, target, boot, token, purpose, challenge, reason, ...earlier].join(' ');
  return createHmac('sha256', secret)
    .update(input)
    .digest('hex')
    .slice(0, 2 * secretBytes);
}

/** Verifies the proof in the acceptor's hello, if its secret is known. */
export function checkProof(dialerHello: Hello, { proof }: Hello, { known }: PeerSecrets): Rejection | undefined {
  const secret = known.get(dialerHello.target);
  const isAuthentic = secret === undefined || secretsEqual(proof, computeProof(secret, dialerHello));
  return isAuthentic ? undefined : authenticationFailure(dialerHello.target);
}

/**
 * Whether a rejection comes from the dialed member. Until another member's secret is known, any responder at its
 * address is trusted. After that, a member whose secret is unknown is trusted only for `emptyReturn` (this member has
 * lost its data). The secrets were lost with that data, so the claim cannot be verified, and ignoring it could let this
 * member vote twice. That rejection stops a member only on its first boot (`isFinalReason`).
 */
export function isAuthenticRejection(
  dialerHello: Hello,
  { reason, proof }: Rejection,
  secrets: PeerSecrets | undefined,
): boolean {
  if (secrets === undefined || secrets.known.size <= 1) return true;
  const secret = secrets.known.get(dialerHello.target);
  if (secret === undefined) return reason === 'emptyReturn';
  return secretsEqual(proof, computeProof(secret, dialerHello, reason));
}

/** Authenticates the dialer that claims to be `member`. */
export function checkSecrets(
  member: MemberId,
  presented: SecretMap,
  { known }: PeerSecrets,
  local: Pick<HandshakeContext, 'isMember' | 'self'>,
): Rejection | undefined {
  const claimed = presented.get(member);
  if (claimed === undefined) return authenticationFailure(member);
  const secret = known.get(member);
  if (secret !== undefined) return secretsEqual(claimed, secret) ? undefined : authenticationFailure(member);
  if (local.isMember(member) || known.size <= 1) return undefined;
  // The dialer is only in a newer member list. Knowing one of our secrets shows that some member has accepted it.
  const isVouchedFor = [...presented].some(([id, value]) => secretsEqual(known.get(id), value));
  if (isVouchedFor) return undefined;
  // This is normal for a member that has just joined, until either side has heard from a third member.
  const cause = `member ${hex(member)} is not yet in the member list of member ${hex(local.self)}`;
  return newRejection('notReady', `${cause}; it is accepted once that list is up to date`);
}

/** Selects the presented secrets that are not yet known and belong to the dialer or to listed members. */
export function selectNewSecrets(
  presented: SecretMap,
  from: MemberId,
  { known }: PeerSecrets,
  { isMember }: Pick<HandshakeContext, 'isMember'>,
): SecretMap {
  return new Map([...presented].filter(([id]) => !known.has(id) && (id === from || isMember(id))));
}

/** Compares in constant time. */
function secretsEqual(claimed: string | undefined, known: string): boolean {
  if (claimed === undefined) return false;
  // `timingSafeEqual` throws unless the byte lengths match, and a peer may send non-ASCII text.
  const [a, b] = [Buffer.from(claimed), Buffer.from(known)];
  return a.length === b.length && timingSafeEqual(a, b);
}

function authenticationFailure(member: MemberId): Rejection {
  const remedy = 'if it is that member, its MARKS file is lost: remove the member and add a new one';
  return newRejection('mark', `peer claiming to be member ${hex(member)} failed authentication; ${remedy}`);
}

/** Writes this member's own secret and as many of the newest others as fit. */
export function writeSecrets(writer: ByteWriter, { known }: PeerSecrets): void {
  const [own, ...others] = known;
  for (const [member, secret] of [...(own === undefined ? [] : [own]), ...others.slice(1 - presentedMax)]) {
    writer.u64(member);
    writer.raw(Buffer.from(secret, 'hex'));
  }
}

export function readSecrets(reader: ByteReader): SecretMap | undefined {
  const presented = new Map<MemberId, string>();
  while (reader.ok && reader.remaining > 0) presented.set(reader.u64(), reader.raw(secretBytes).toString('hex'));
  return reader.ok ? presented : undefined;
}

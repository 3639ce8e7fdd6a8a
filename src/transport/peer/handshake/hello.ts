/**
 * Encodes and decodes the hello, the first frame in each direction. It identifies the sender, its cluster, its boot and
 * its release, and states the purpose of the connection. `readHello` checks the release, `validate.ts` the rest.
 *
 *     magic · protocol varint · clusterId, member, target u64s · boot varint · token u64 · purpose u8
 *     · (1) · newestFormat varint · (1) · url, release texts · (1) · membershipVersion varint · challenge u64
 *     · proof text · (1) · earlierTokens (count varint, each u64) · (4) · clockMs varint · (1)
 *
 * The parentheses count unused fields, which are written as zero bytes. Every release expects them, because the later
 * fields are found by position. The first three are varints, in which 0 is one zero byte. `readHello` uses none.
 * Readers ignore unknown trailing fields, so adding one needs no new protocol version.
 */
import { newestDataFormat } from '../../../base/data-format.ts';
import { isSupportedPeerRelease, oldestPeerRelease, release } from '../../../base/release.ts';
import type { MemberId } from '../../../core/raft/entry.ts';
import { ByteReader } from '../wire/byte-reader.ts';
import type { ByteWriter } from '../wire/byte-writer.ts';
import { newRejection, type Rejection } from './rejection.ts';

const peerProtocol = 2;

/** The first bytes of a hello, which distinguish a member from a browser or etcd. */
export const helloMagic = Buffer.from('LHpeer\r\n', 'latin1');

/** Longer texts are neither sent nor accepted, because the hello must fit into the first frame. */
const urlBytesMax = 512;
const releaseBytesMax = 64;
const proofBytesMax = 64;

const tokenBytes = 8;

/**
 * What a connection is for. The index is sent and the name is input to `computeProof`, so neither may change.
 * - `messages`, `snapshot`: Raft's traffic, which flows only from dialer to acceptor.
 * - `ask`: a boot query, which asks whether the acceptor has seen the dialer before.
 * - `join`: a new member's request for the member list.
 * - `inquiry`: a question from a newcomer with a cluster file.
 * - `look`: a request for the acceptor's status.
 * - `damage`: a report that the dialer has corrupt files.
 */
const purposes = ['messages', 'snapshot', 'ask', 'join', 'look', 'damage', 'inquiry'] as const;
export type Purpose = (typeof purposes)[number];
export const bootQuery = 'ask' satisfies Purpose;
export const statusQuery = 'look' satisfies Purpose;

/** A member's version and address. */
export interface PeerInfo {
  /** The highest data format that the program reads. */
  readonly newestFormat: number;
  /** Its current peer URL, as a hint; empty if unknown. */
  readonly url: string;
  readonly release: string;
  /** The version of its member list, starting at 1. */
  readonly membershipVersion: number;
}

export interface Hello extends PeerInfo {
  readonly clusterId: bigint;
  readonly member: MemberId;
  /** The intended recipient. */
  readonly target: MemberId;
  /** How often the sender has started; 0 if it has no data yet. */
  readonly boot: number;
  /**
   * The boot token, chosen at random on each start. It distinguishes copies of a data directory that reach the same
   * `boot`; 0n if not sent.
   */
  readonly token: bigint;
  /**
   * Earlier boots' tokens, newest first. An old copy of a directory may reach a higher `boot` than the original.
   * `checkBoot` still detects it, because its token for the boot that the peer has recorded is a different one.
   */
  readonly earlierTokens?: readonly bigint[] | undefined;
  readonly purpose: Purpose;
  /** The dialer's random value, with which the acceptor proves its secret (`secrets.ts`). Boot queries have none. */
  readonly challenge?: bigint | undefined;
  /** The acceptor's response to the challenge. */
  readonly proof?: string | undefined;
  /**
   * The acceptor's `steadyClockMs`, by which it dates the tokens of signed-in users. The dialer accepts those too, and
   * needs the offset between the two clocks to tell their age (`Link.clockOffsetMs`).
   */
  readonly clockMs?: number | undefined;
}

/** Describes this member. An overlong URL is omitted. */
export function localPeerInfo(url = '', membershipVersion = 1): PeerInfo {
  const advertisedUrl = Buffer.byteLength(url) <= urlBytesMax ? url : '';
  return { newestFormat: newestDataFormat, url: advertisedUrl, release, membershipVersion };
}

/** The hello of a process that knows neither its cluster's ID nor its own. A member ID of 0 would be malformed. */
export function anonymousHello(purpose: Purpose): Hello {
  return { purpose, clusterId: 0n, member: 1n, target: 0n, boot: 0, token: 0n, ...localPeerInfo() };
}

export function writeHello(writer: ByteWriter, hello: Hello): void {
  writer.raw(helloMagic);
  writer.varint(peerProtocol);
  writer.u64(hello.clusterId);
  writer.u64(hello.member);
  writer.u64(hello.target);
  writer.varint(hello.boot);
  writer.u64(hello.token);
  writer.u8(purposes.indexOf(hello.purpose));
  writer.u8(0);
  writer.varint(hello.newestFormat);
  writer.u8(0);
  writer.text(hello.url);
  writer.text(hello.release);
  writer.u8(0);
  writer.varint(hello.membershipVersion);
  writer.u64(hello.challenge ?? 0n);
  writer.text(hello.proof ?? '');
  writer.u8(0);
  const { earlierTokens = [] } = hello;
  writer.varint(earlierTokens.length);
  for (const token of earlierTokens) writer.u64(token);
  writer.raw(new Uint8Array(4));
  writer.varint(hello.clockMs ?? 0);
  // Without this last byte, a member of 0.6 or older rejects the hello as malformed and does not send its own. The
  // dialer could then not tell the operator that the release is too old.
  writer.u8(0);
}

/** Checks the magic, the protocol and the release as it reaches them, because the layout after each depends on it. */
export function readHello(body: Buffer): Hello | Rejection {
  const reader = new ByteReader(body);
  if (!reader.raw(helloMagic.byteLength).equals(helloMagic)) {
    return newRejection('notAPeer', 'this port is for cluster members');
  }
  const protocol = reader.varint();
  if (!reader.ok) return malformedHello;
  if (protocol > peerProtocol) return newerProtocol(protocol);
  if (protocol < peerProtocol) return unsupportedRelease(`peer protocol ${protocol}`);
  const clusterId = reader.u64();
  const member = reader.u64();
  const target = reader.u64();
  const boot = reader.varint();
  const token = reader.u64();
  const purpose = reader.oneOf(purposes);
  reader.varint();
  const newestFormat = reader.varint();
  reader.varint();
  const url = reader.text(urlBytesMax);
  const peerRelease = reader.text(releaseBytesMax);
  if (!reader.ok || member === 0n) return malformedHello;
  if (!isSupportedPeerRelease(peerRelease)) return unsupportedRelease(`leasehold ${peerRelease}`);
  reader.varint();
  const membershipVersion = reader.varint();
  const challenge = reader.u64() || undefined;
  const proof = reader.text(proofBytesMax) || undefined;
  reader.raw(1);
  const tokens = reader.list(tokenBytes, () => reader.u64());
  reader.raw(4);
  const clockMs = reader.varint() || undefined;
  if (!reader.ok) return malformedHello;
  const info = { newestFormat, url, release: peerRelease, membershipVersion };
  const earlierTokens = tokens.length > 0 ? tokens : undefined;
  return { clusterId, member, target, boot, token, earlierTokens, purpose, ...info, challenge, proof, clockMs };
}

const malformedHello = newRejection('malformed', 'malformed hello');

/** Both sides log the text. */
function unsupportedRelease(older: string): Rejection {
  const cause = `a member of ${older} has met one of leasehold ${release}, which runs only beside ${oldestPeerRelease} or later`;
  const remedy = `restart all older members with ${release} and their data directories, or take all to ${oldestPeerRelease} first`;
  return newRejection('release', `${cause}; ${remedy} (docs/UPGRADING.md#from-an-older-release)`);
}

function newerProtocol(protocol: number): Rejection {
  const cause = `a member of the newer peer protocol ${protocol} has met one of leasehold ${release}`;
  return newRejection('release', `${cause}; upgrade the latter (docs/UPGRADING.md)`);
}

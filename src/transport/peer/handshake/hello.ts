/**
 * Encodes and decodes the hello, the first frame in each direction. It identifies the sender, its cluster and its boot,
 * and states the purpose of the connection and the sender's capabilities. `validate.ts` checks the values.
 *
 *     protocol 1   magic · protocol varint · clusterId u64 · member u64 · target u64 · boot varint · token u64
 *                  · purpose u8
 *     protocol 2   the above · oldestFormat, newestFormat, dataFormat varints · url text · release text
 *     optional     reassembledBytesMax varint · membershipVersion varint · challenge u64 · proof text
 *                  · servesStatus bool · earlierTokens (count varint, each u64) · acceptsPacks, reportsHealth,
 *                  acceptsDamageReports, readsAppliedTerm bools · clockMs varint · readsDurableIndex bool
 *
 * A protocol 2 hello may end before any optional field. Missing fields are zero, empty or false, except that
 * `membershipVersion` is 1. Readers ignore unknown trailing fields, so adding one does not need a new protocol version.
 */
import { newestDataFormat, oldestDataFormat, release } from '../../../base/data-format.ts';
import { peerReassembledBytesMax } from '../../../base/limits.ts';
import type { MemberId } from '../../../core/raft/entry.ts';
import { ByteReader } from '../wire/byte-reader.ts';
import type { ByteWriter } from '../wire/byte-writer.ts';
import { newRejection, type Rejection } from './rejection.ts';

/** Release 0.1 uses protocol 1. An acceptor responds in the dialer's protocol. */
export type PeerProtocol = 1 | 2;
export const newestPeerProtocol = 2;

/** The first bytes of a hello, which distinguish a member from a browser or etcd. */
export const helloMagic = Buffer.from('LHpeer\r\n', 'latin1');

/** Longer texts are neither sent nor accepted, because the hello must fit into the first frame. */
const urlBytesMax = 512;
const releaseBytesMax = 64;
const proofBytesMax = 64;

/**
 * What a connection is for. Messages and snapshots flow only from dialer to acceptor. `ask` is a bootstrap probe,
 * `join` a new member's request for the member list, `look` a status request, and `damage` a report of corrupt files.
 * `inquiry` comes from a newcomer with a cluster file. The names are input to `computeProof`, so they must not change.
 */
const purposes = ['messages', 'snapshot', 'ask', 'join', 'look', 'damage', 'inquiry'] as const;
export type Purpose = (typeof purposes)[number];

/** A member's version, capabilities and address. */
export interface PeerInfo {
  /** The range of data formats that the program reads. */
  readonly oldestFormat: number;
  readonly newestFormat: number;
  /** Highest format in its data directory. */
  readonly dataFormat: number;
  /** Its current peer URL, as a hint; empty if unknown. */
  readonly url: string;
  readonly release: string;
  /** The largest frame that it reassembles from fragments; 0 if it does not support them. */
  readonly reassembledBytesMax: number;
  /** The version of its member list, starting at 1. */
  readonly membershipVersion: number;
}

/** The values assumed for release 0.1, because protocol 1 does not carry them. */
export const release01: PeerInfo = {
  oldestFormat: 1,
  newestFormat: 1,
  dataFormat: 1,
  url: '',
  release: '0.1.0',
  reassembledBytesMax: 0,
  membershipVersion: 1,
};

export interface Hello extends PeerInfo {
  readonly protocol: PeerProtocol;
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
  /** Recent boot tokens, newest first. They reveal a copied data directory with more starts than the original. */
  readonly earlierTokens?: readonly bigint[] | undefined;
  readonly purpose: Purpose;
  /** A random value, sent by a dialer that has a peer secret (`secrets.ts`). */
  readonly challenge?: bigint | undefined;
  /** The acceptor's response to the challenge, if it has a secret. */
  readonly proof?: string | undefined;
  /** The sender accepts a connection with the purpose `look`, and responds with its status. */
  readonly servesStatus?: boolean | undefined;
  /** It reads the frame `snapshotPack`. */
  readonly acceptsPacks?: boolean | undefined;
  /** It accepts a connection with the purpose `damage`, which reports corrupt files on the dialer's disk. */
  readonly acceptsDamageReports?: boolean | undefined;
  /** It sends and reads the message `health`. */
  readonly reportsHealth?: boolean | undefined;
  /** It reads the field `appliedTerm` of that message, and those after it. */
  readonly readsAppliedTerm?: boolean | undefined;
  /** The acceptor's `steadyClockMs`, by which it dates auth tokens. */
  readonly clockMs?: number | undefined;
  /** It reads the message `durableIndex`. */
  readonly readsDurableIndex?: boolean | undefined;
}

/** Describes this member. An overlong URL is omitted. */
export function localPeerInfo(dataFormat: number, url: string, membershipVersion = 1): PeerInfo {
  const advertisedUrl = Buffer.byteLength(url) <= urlBytesMax ? url : '';
  return {
    oldestFormat: oldestDataFormat,
    newestFormat: newestDataFormat,
    dataFormat,
    url: advertisedUrl,
    release,
    reassembledBytesMax: peerReassembledBytesMax,
    membershipVersion,
  };
}

/** The hello of a process that knows neither its cluster's ID nor its own. A member ID of 0 would be malformed. */
export function anonymousHello(purpose: Purpose): Hello {
  const ids = { clusterId: 0n, member: 1n, target: 0n, boot: 0, token: 0n };
  return { protocol: newestPeerProtocol, purpose, ...ids, ...localPeerInfo(1, '') };
}

export function writeHello(writer: ByteWriter, hello: Hello): void {
  writer.raw(helloMagic);
  writer.varint(hello.protocol);
  writer.u64(hello.clusterId);
  writer.u64(hello.member);
  writer.u64(hello.target);
  writer.varint(hello.boot);
  writer.u64(hello.token);
  writer.u8(purposes.indexOf(hello.purpose));
  if (hello.protocol === 1) return;
  writer.varint(hello.oldestFormat);
  writer.varint(hello.newestFormat);
  writer.varint(hello.dataFormat);
  writer.text(hello.url);
  writer.text(hello.release);
  writer.varint(hello.reassembledBytesMax);
  writer.varint(hello.membershipVersion);
  writer.u64(hello.challenge ?? 0n);
  writer.text(hello.proof ?? '');
  writer.bool(hello.servesStatus === true);
  const { earlierTokens = [] } = hello;
  writer.varint(earlierTokens.length);
  for (const token of earlierTokens) writer.u64(token);
  writer.bool(hello.acceptsPacks === true);
  writer.bool(hello.reportsHealth === true);
  writer.bool(hello.acceptsDamageReports === true);
  writer.bool(hello.readsAppliedTerm === true);
  writer.varint(hello.clockMs ?? 0);
  writer.bool(hello.readsDurableIndex === true);
}

/** Checks magic and version first, as other versions may have another layout after them. */
export function readHello(body: Buffer): Hello | Rejection {
  const reader = new ByteReader(body);
  if (!reader.raw(helloMagic.byteLength).equals(helloMagic)) {
    return newRejection('notAPeer', 'this port is for cluster members');
  }
  const protocol = reader.varint();
  if (!reader.ok) return newRejection('malformed', 'malformed hello');
  if (protocol !== 1 && protocol !== 2) {
    return newRejection('protocolVersion', `peer protocol ${protocol} is not ours (1 to ${newestPeerProtocol})`);
  }
  const clusterId = reader.u64();
  const member = reader.u64();
  const target = reader.u64();
  const boot = reader.varint();
  const token = reader.u64();
  const purpose = reader.oneOf(purposes);
  const rest = protocol === 1 ? release01 : readProtocol2Fields(reader);
  const isComplete = protocol === 1 ? reader.finished : reader.ok;
  if (!isComplete || member === 0n) return newRejection('malformed', 'malformed hello');
  return { protocol, clusterId, member, target, boot, token, purpose, ...rest };
}

/** The properties are in wire order. */
function readProtocol2Fields(reader: ByteReader): PeerInfo & Partial<Hello> {
  const optional = <T>(read: () => T): T | undefined => (reader.remaining > 0 ? read() : undefined);
  const readFlag = (): true | undefined => optional(() => reader.bool()) || undefined;
  return {
    oldestFormat: reader.varint(),
    newestFormat: reader.varint(),
    dataFormat: reader.varint(),
    url: reader.text(urlBytesMax),
    release: reader.text(releaseBytesMax),
    reassembledBytesMax: optional(() => reader.varint()) ?? 0,
    membershipVersion: optional(() => reader.varint()) ?? 1,
    challenge: optional(() => reader.u64()) || undefined,
    proof: optional(() => reader.text(proofBytesMax)) || undefined,
    servesStatus: readFlag(),
    earlierTokens: optional(() => readTokens(reader)),
    acceptsPacks: readFlag(),
    reportsHealth: readFlag(),
    acceptsDamageReports: readFlag(),
    readsAppliedTerm: readFlag(),
    clockMs: optional(() => reader.varint()) || undefined,
    readsDurableIndex: readFlag(),
  };
}

function readTokens(reader: ByteReader): readonly bigint[] | undefined {
  const tokens = reader.list(8, () => reader.u64());
  return tokens.length > 0 ? tokens : undefined;
}

/**
 * The first frame in each direction: speaker, cluster, start, purpose, and the data formats that its program reads. Owns the layout;
 * `handshake.ts` checks the values. Values only, no socket.
 *
 *     protocol 1   magic · 1 · cluster u64 · member u64 · target u64 · boot varint · token u64 · purpose u8
 *     protocol 2   the same with 2 · oldest, newest and current data format (varints) · URL · release (texts)
 *                  · longest frame joined from parts (varint; 0 where it is missing)
 *                  · number of the member list (varint; 1 where it is missing)
 *                  · challenge of a dialer with marks (u64) · proof of an acceptor's mark (text); both as `marks.ts` says
 *                  · whether it answers a `look` (bool; false where it is missing)
 *                  · tokens of the starts before (count varint, each u64; none where it is missing)
 *                  · whether it takes packs in a snapshot (bool; false where it is missing)
 *                  · whether it exchanges health reports (bool; false where it is missing)
 *                  · whether it accepts the purpose `damage` (bool; false where it is missing) · later fields
 *
 * Readers of protocol 2 skip unknown fields at the end, so that new ones need no protocol 3.
 */
import { newestDataFormat, oldestDataFormat, release } from '../base/data-format.ts';
import { peerJoinedBytesMax } from '../base/limits.ts';
import type { MemberId } from '../store/entry.ts';
import { ByteReader } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import { type Refusal, refusal } from './refusal.ts';

/** Protocol 1 is release 0.1's, 2 is the current one. A member answers in the protocol of the question. */
export type PeerProtocol = 1 | 2;
export const newestPeerProtocol = 2;

/** Starts a hello. Browsers and etcd already differ in the first byte. */
export const helloMagic = Buffer.from('LHpeer\r\n', 'latin1');

/** Longer texts are neither sent nor accepted: both must fit into the first frame. */
const urlBytesMax = 512;
const releaseBytesMax = 64;
const proofBytesMax = 64;

/** The purpose of a connection. Messages and snapshots flow from dialer to acceptor only. */
export type Purpose = 'messages' | 'snapshot' | 'ask' | 'join' | 'look' | 'damage';
const purposes: readonly Purpose[] = ['messages', 'snapshot', 'ask', 'join', 'look', 'damage'];

/** A member's facts about its program and location. */
export interface SpeakerFacts {
  /** Data formats that the program reads. */
  readonly oldestFormat: number;
  readonly newestFormat: number;
  /** Highest format in its data directory. */
  readonly dataFormat: number;
  /** Its current peer URL, as a hint; empty if unknown. */
  readonly url: string;
  readonly release: string;
  /** The longest frame that it joins from parts; 0 if it knows no parts. */
  readonly joinedBytesMax: number;
  /** How often the member list was changed, as far as it has applied: 1 is the first list. */
  readonly listNumber: number;
}

/** The facts of release 0.1, as protocol 1 does not send any. */
export const release01: SpeakerFacts = {
  oldestFormat: 1,
  newestFormat: 1,
  dataFormat: 1,
  url: '',
  release: '0.1.0',
  joinedBytesMax: 0,
  listNumber: 1,
};

/** The first frame of each side. */
export interface Hello extends SpeakerFacts {
  readonly protocol: PeerProtocol;
  readonly clusterId: bigint;
  readonly member: MemberId;
  /** The member that the speaker means to reach. */
  readonly target: MemberId;
  /** The speaker's number of starts; 0 if it has no data yet. */
  readonly boot: number;
  /** Random for each start, to tell apart two starts with the same number; 0n if not sent. */
  readonly token: bigint;
  /** Those of some starts before it, the latest first. */
  readonly earlierTokens?: readonly bigint[] | undefined;
  readonly purpose: Purpose;
  /** Random, from a dialer that has marks. */
  readonly challenge?: bigint | undefined;
  /** From an acceptor that has marks, if the dialer has some. */
  readonly proof?: string | undefined;
  /** It tells of itself when asked (`look.ts`). */
  readonly reports?: boolean | undefined;
  /** It reads the frame `snapshotPack`. */
  readonly takesPacks?: boolean | undefined;
  /** It accepts a connection with the purpose `damage`, which reports that the dialer found damage on its disk. */
  readonly scrubs?: boolean | undefined;
  /** It sends and reads the message `health`. */
  readonly reportsHealth?: boolean | undefined;
}

/** The facts of this program, with a directory of `dataFormat` and peer URL `url`. */
export function ownFacts(dataFormat: number, url: string, listNumber = 1): SpeakerFacts {
  const told = Buffer.byteLength(url) <= urlBytesMax ? url : '';
  return {
    oldestFormat: oldestDataFormat,
    newestFormat: newestDataFormat,
    dataFormat,
    url: told,
    release,
    joinedBytesMax: peerJoinedBytesMax,
    listNumber,
  };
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
  writer.varint(hello.joinedBytesMax);
  writer.varint(hello.listNumber);
  writer.u64(hello.challenge ?? 0n);
  writer.text(hello.proof ?? '');
  writer.bool(hello.reports === true);
  const { earlierTokens = [] } = hello;
  writer.varint(earlierTokens.length);
  for (const token of earlierTokens) writer.u64(token);
  writer.bool(hello.takesPacks === true);
  writer.bool(hello.reportsHealth === true);
  writer.bool(hello.scrubs === true);
}

/** Checks magic and version first, as other versions may have another layout after them. */
export function readHello(body: Buffer): Hello | Refusal {
  const reader = new ByteReader(body);
  if (!reader.raw(helloMagic.byteLength).equals(helloMagic))
    return refusal('notAPeer', 'this port is for cluster members');
  const protocol = reader.varint();
  if (!reader.ok) return refusal('malformed', 'malformed hello');
  if (protocol !== 1 && protocol !== 2) {
    return refusal('protocolVersion', `peer protocol ${protocol} is not ours (1 to ${newestPeerProtocol})`);
  }
  const clusterId = reader.u64();
  const member = reader.u64();
  const target = reader.u64();
  const boot = reader.varint();
  const token = reader.u64();
  const purpose = purposes[reader.u8()];
  const facts = protocol === 1 ? release01 : readFacts(reader);
  const challenge = (reader.left > 0 && protocol > 1 && reader.u64()) || undefined;
  const proof = (reader.left > 0 && protocol > 1 && readText(reader, proofBytesMax)) || undefined;
  const readFlag = (): true | undefined => (reader.left > 0 && protocol > 1 && reader.bool()) || undefined;
  const reports = readFlag();
  const earlier = reader.left > 0 && protocol > 1 ? reader.list(8, () => reader.u64()) : [];
  const earlierTokens = earlier.length > 0 ? earlier : undefined;
  const takesPacks = readFlag();
  const reportsHealth = readFlag();
  const scrubs = readFlag();
  const whole = protocol === 1 ? reader.finished : reader.ok;
  if (!whole || purpose === undefined || member === 0n) return refusal('malformed', 'malformed hello');
  return {
    protocol,
    clusterId,
    member,
    target,
    boot,
    token,
    earlierTokens,
    purpose,
    ...facts,
    challenge,
    proof,
    reports,
    takesPacks,
    scrubs,
    reportsHealth,
  };
}

function readFacts(reader: ByteReader): SpeakerFacts {
  const oldestFormat = reader.varint();
  const newestFormat = reader.varint();
  const dataFormat = reader.varint();
  const url = readText(reader, urlBytesMax);
  const release = readText(reader, releaseBytesMax);
  const joinedBytesMax = reader.left > 0 ? reader.varint() : 0;
  const listNumber = reader.left > 0 ? reader.varint() : 1;
  return { oldestFormat, newestFormat, dataFormat, url, release, joinedBytesMax, listNumber };
}

function readText(reader: ByteReader, bytesMax: number): string {
  const bytes = reader.bytes();
  if (bytes.byteLength > bytesMax) reader.fail();
  return bytes.toString('utf8');
}

/**
 * Encodes the member list as the payload of a configuration entry.
 * Invariants: R10 (quorums use the latest configuration), D1 (replicas have identical state).
 *
 * Fields are little-endian, in the order of `encodeMembership`. Lists are sorted by ID, so the encoding is canonical.
 * Format 1 is used for a cluster's initial membership. Format 2 is used after a change, and appends `LatestChange`.
 * Format 3 is used only if there are removed names, and appends those. Format 4 also appends the former clusters.
 */
import { assert } from '../../../base/assert.ts';
import { asBuffer } from '../../../base/bytes.ts';
import {
  dataFormatOfEntry,
  membershipDataFormat,
  oldestDataFormat,
  removedNamesDataFormat,
  skipDataFormat,
} from '../../../base/data-format.ts';
import { type Entry, type MemberId, NO_MEMBER } from '../entry.ts';

/** The width of each kind of field. A list starts with its length, and so does a UTF-8 text. */
const width = { format: 1, listLength: 2, id: 8, textLength: 2, urlCount: 1, counter: 6 } as const;
const initialFormat = 1;
const changedFormat = 2;
const removedNamesFormat = 3;
const formerClustersFormat = 4;
/** Limits on the number of members, the length of a name or URL, and the number of URLs per member. */
export const listedMembersMax = 1_000;
export const memberTextBytesMax = 4_096;
export const memberUrlsMax = 255;

export interface Configuration {
  /** Voting members, ascending. Never empty. */
  readonly voters: readonly MemberId[];
  /** Members that receive the log without a vote, ascending. */
  readonly learners: readonly MemberId[];
}

export interface MemberDescriptor {
  readonly id: MemberId;
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/**
 * Identifies the request behind a change: the member that received it, that member's boot, and a sequence number (0 if
 * the leader initiated it).
 */
export interface ChangeOrigin {
  readonly member: MemberId;
  readonly boot: number;
  readonly seq: number;
}

export interface LatestChange {
  /** The version of the member list: 2 after the first change, as the first membership counts as 1. */
  readonly number: number;
  /** Learners that the leader promotes once they are in sync, ascending. */
  readonly autoPromote: readonly MemberId[];
  readonly origin: ChangeOrigin;
  /** With a cluster file: the names that operators have removed, oldest first. No newcomer may claim them. */
  readonly removedNames?: readonly string[];
  /** The IDs that this cluster had before each `--force-new-cluster`. Their members are stopped if they return. */
  readonly formerClusters?: readonly bigint[];
}

/** The contents of a configuration entry. `members` describes every voter and learner, ascending by id. */
export interface Membership {
  readonly configuration: Configuration;
  readonly members: readonly MemberDescriptor[];
  /** Absent in a cluster's first membership. */
  readonly change?: LatestChange;
}

/** Encodes a membership. Equal memberships have equal encodings. */
export function encodeMembership(membership: Membership): Uint8Array {
  const { configuration, members, change } = membership;
  const format = formatOf(membership);
  const parts: Buffer[] = [uint(format, width.format)];
  parts.push(
    encodeIds(configuration.voters),
    encodeIds(configuration.learners),
    uint(members.length, width.listLength),
  );
  for (const { id, name, peerUrls } of members) {
    parts.push(
      u64(id),
      encodeMemberText(name),
      uint(peerUrls.length, width.urlCount),
      ...peerUrls.map(encodeMemberText),
    );
  }
  if (change !== undefined) {
    const { number, autoPromote, origin, removedNames = [], formerClusters = [] } = change;
    parts.push(
      uint(number, width.counter),
      encodeIds(autoPromote),
      u64(origin.member),
      uint(origin.boot, width.counter),
      uint(origin.seq, width.counter),
    );
    if (format >= removedNamesFormat) {
      parts.push(uint(removedNames.length, width.listLength), ...removedNames.map(encodeMemberText));
    }
    if (format === formerClustersFormat) parts.push(encodeIds(formerClusters));
  }
  const bytes = Buffer.concat(parts);
  assert(decodeMembership(bytes) !== undefined, 'R10: an encoded membership must be decodable');
  return bytes;
}

/** Reads a membership; undefined for bytes that `encodeMembership` cannot have written. */
export function decodeMembership(payload: Uint8Array): Membership | undefined {
  const reader = new Reader(payload);
  const format = reader.uint(width.format);
  if (format < initialFormat || format > formerClustersFormat) return undefined;
  const voters = reader.list(width.listLength, () => reader.id());
  const learners = reader.list(width.listLength, () => reader.id());
  const members = reader.list(width.listLength, () => ({
    id: reader.id(),
    name: reader.text(),
    peerUrls: reader.list(width.urlCount, () => reader.text()),
  }));
  const change = format === initialFormat ? undefined : readChange(reader, format);
  if (!reader.isComplete) return undefined;
  const configuration = { voters, learners };
  // The bytes may come from a peer. They must describe each voter and learner exactly once, in the order of IDs.
  if (!isValidConfiguration(configuration) || !isAscending(members.map(({ id }) => id))) return undefined;
  const describedIds = new Set(members.map(({ id }) => id));
  const configuredIds = [...voters, ...learners];
  if (configuredIds.length !== members.length || !configuredIds.every((id) => describedIds.has(id))) return undefined;
  if (change === undefined) return { configuration, members };
  const { number, autoPromote } = change;
  if (number < 2 || !isAscending(autoPromote) || !autoPromote.every((id) => learners.includes(id))) return undefined;
  const membership = { configuration, members, change };
  return formatOf(membership) === format ? membership : undefined;
}

function formatOf({ change }: Membership): number {
  if (change === undefined) return initialFormat;
  if (change.formerClusters?.length) return formerClustersFormat;
  return change.removedNames?.length ? removedNamesFormat : changedFormat;
}

/** Returns the version of the member list, which starts at 1 and increases with each change. */
export function membershipVersion(membership: Membership | undefined): number {
  return membership?.change?.number ?? 1;
}

/**
 * The *data format* that a directory needs before it holds this membership. That number covers all stored data, and
 * keeps older releases from opening what they cannot read (`base/data-format.ts`).
 */
export function dataFormatOfMembership(membership: Membership): number {
  return requiredDataFormat(formatOf(membership));
}

function requiredDataFormat(format: number | undefined): number {
  if (format === initialFormat) return oldestDataFormat;
  // One data format introduced both the former clusters and the `skip` command, after which it is named.
  if (format === formerClustersFormat) return skipDataFormat;
  return format === removedNamesFormat ? removedNamesDataFormat : membershipDataFormat;
}

/** The data format that a log needs before it holds `entries` (D5). Each payload begins with its own format. */
export function dataFormatOfEntries(entries: readonly Entry[]): number {
  let dataFormat = oldestDataFormat;
  for (const { kind, payload } of entries) {
    if (kind === 'commands') {
      dataFormat = Math.max(dataFormat, dataFormatOfEntry(payload[0]));
    } else if (kind === 'configuration') {
      dataFormat = Math.max(dataFormat, requiredDataFormat(payload[0]));
    }
  }
  return dataFormat;
}

function readChange(reader: Reader, format: number): LatestChange {
  const number = reader.uint(width.counter);
  const autoPromote = reader.list(width.listLength, () => reader.id());
  const origin = { member: reader.id(), boot: reader.uint(width.counter), seq: reader.uint(width.counter) };
  if (format === changedFormat) return { number, autoPromote, origin };
  const change = { number, autoPromote, origin, removedNames: reader.list(width.listLength, () => reader.text()) };
  if (format === removedNamesFormat) return change;
  return { ...change, formerClusters: reader.list(width.listLength, () => reader.id()) };
}

/** Whether the configuration is valid: it has voters, ids ascend, and no member is both voter and learner. */
export function isValidConfiguration(configuration: Configuration): boolean {
  const { voters, learners } = configuration;
  if (voters.length === 0 || !isAscending(voters) || !isAscending(learners)) return false;
  return !learners.some((id) => voters.includes(id));
}

function isAscending(ids: readonly MemberId[]): boolean {
  return ids.every((id, i) => id > (i === 0 ? NO_MEMBER : (ids[i - 1] as MemberId)));
}

function uint(value: number, size: number): Buffer {
  const bytes = Buffer.alloc(size);
  bytes.writeUIntLE(value, 0, size);
  return bytes;
}

function encodeIds(ids: readonly MemberId[]): Buffer {
  return Buffer.concat([uint(ids.length, width.listLength), ...ids.map(u64)]);
}

function u64(value: bigint): Buffer {
  const bytes = Buffer.alloc(width.id);
  bytes.writeBigUInt64LE(value);
  return bytes;
}

export function encodeMemberText(value: string): Buffer {
  const bytes = Buffer.from(value, 'utf8');
  return Buffer.concat([uint(bytes.length, width.textLength), bytes]);
}

/** Reads little-endian fields. After the first missing one, all fields read as empty and `isComplete` is false. */
class Reader {
  readonly #bytes: Buffer;
  #offset = 0;
  #failed = false;

  constructor(bytes: Uint8Array) {
    this.#bytes = asBuffer(bytes);
  }

  get isComplete(): boolean {
    return !this.#failed && this.#offset === this.#bytes.length;
  }

  uint(size: number): number {
    return this.#take(size) ? this.#bytes.readUIntLE(this.#offset - size, size) : 0;
  }

  id(): bigint {
    return this.#take(width.id) ? this.#bytes.readBigUInt64LE(this.#offset - width.id) : 0n;
  }

  text(): string {
    const size = this.uint(width.textLength);
    if (size > memberTextBytesMax) this.#failed = true;
    if (!this.#take(size)) return '';
    const bytes = this.#bytes.subarray(this.#offset - size, this.#offset);
    const value = bytes.toString('utf8');
    // Invalid UTF-8 changes when it is encoded again. `encodeMemberText` never writes it.
    if (Buffer.compare(Buffer.from(value, 'utf8'), bytes) !== 0) this.#failed = true;
    return value;
  }

  list<T>(countSize: number, item: () => T): T[] {
    const items: T[] = [];
    const count = this.uint(countSize);
    if (count > listedMembersMax) this.#failed = true;
    for (let i = 0; i < count && !this.#failed; i++) items.push(item());
    return items;
  }

  #take(size: number): boolean {
    this.#offset += size;
    if (this.#offset > this.#bytes.length) this.#failed = true;
    return !this.#failed;
  }
}

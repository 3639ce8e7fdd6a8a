/**
 * Encodes and decodes every `PeerMessage`. A decoded message has valid types and ranges; Raft and the node validate its
 * meaning. Malformed input yields an error value and never throws. Entry payloads are copied at most once between
 * socket and log.
 * Invariants: D6 (diverged members stop serving).
 *
 * A message is `tag u8 · from u64 · to u64 · term varint`, and then the fields of its type, which each `write` function
 * and its `read` counterpart list in the same order. After malformed input, a `ByteReader` returns dummy values, so it
 * is checked only once, at the end. The types document their fields; start at `core/node/peer-message.ts`.
 */
import { asBuffer, longLivedCopy } from '../../../base/bytes.ts';
import type {
  DigestMessage,
  ForwardRejection,
  ForwardReplies,
  HealthReport,
  LeaseQuery,
  PeerMessage,
  PeerResponse,
  SpaceStatus,
  TtlTransfer,
} from '../../../core/node/peer-message.ts';
import { changeRejections } from '../../../core/raft/confchange/member-change.ts';
import type { Entry, EntryKind } from '../../../core/raft/entry.ts';
import { ByteReader } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import { messageTypes } from './message-types.ts';

const typesByTag: PeerMessage['type'][] = [];
for (const [type, { tag }] of Object.entries(messageTypes)) typesByTag[tag] = type as PeerMessage['type'];

// These are sent as their index, so only append to them.
const entryKinds: readonly EntryKind[] = ['empty', 'commands', 'configuration'];
const replyKinds: readonly PeerResponse['type'][] = ['alive', 'gone', 'unavailable'];
const shortages = ['none', 'disk', 'memory'] as const;
/** All but the first two apply to membership changes. */
const rejectionReasons: readonly ForwardRejection['reason'][] = ['overloaded', 'noSpace', ...changeRejections];

/** Minimum sizes of list elements, so that a forged length is rejected before anything is read. */
const entryBytesMin = 4;
const queryBytesMin = 10;
const replyBytesMin = 2;

/** A message, or why the bytes are malformed. */
export type DecodedMessage =
  { readonly ok: true; readonly message: PeerMessage } | { readonly ok: false; readonly reason: string };

export function writePeerMessage(writer: ByteWriter, message: PeerMessage): void {
  writer.u8(messageTypes[message.type].tag);
  writer.u64(message.from);
  writer.u64(message.to);
  writer.varint(message.term);
  switch (message.type) {
    case 'preVote':
      writer.varint(message.lastIndex);
      writer.varint(message.lastTerm);
      return;
    case 'preVoteReply':
    case 'voteReply':
      writer.bool(message.granted);
      return;
    case 'vote':
      writer.varint(message.lastIndex);
      writer.varint(message.lastTerm);
      writer.bool(message.transfer);
      return;
    case 'append':
      writer.varint(message.prevIndex);
      writer.varint(message.prevTerm);
      writer.varint(message.commit);
      writer.varint(message.round);
      writer.varint(message.entries.length);
      for (const entry of message.entries) writeEntry(writer, entry);
      return;
    case 'appendReply':
      writer.bool(message.accepted);
      writer.varint(message.match);
      writer.varint(message.hintIndex);
      writer.varint(message.hintTerm);
      writer.bool(message.needsSnapshot);
      writer.varint(message.round);
      return;
    case 'heartbeat':
      writer.varint(message.commit);
      writer.varint(message.round);
      return;
    case 'heartbeatReply':
      writer.varint(message.round);
      writer.bool(message.needsSnapshot);
      return;
    case 'durableIndex':
      writer.varint(message.index);
      return;
    case 'timeoutNow':
      return;
    case 'roundRequest':
      writer.varint(message.boot);
      writer.varint(message.context);
      return;
    case 'roundReply':
      writer.varint(message.boot);
      writer.varint(message.context);
      writer.varint(message.index);
      return;
    case 'forwardCommands':
      writer.varint(message.boot);
      writer.varint(message.batch);
      writer.varint(message.commands.length);
      for (const command of message.commands) writer.bytes(command);
      return;
    case 'forwardRejection':
      writer.varint(message.boot);
      writer.u8(rejectionReasons.indexOf(message.reason));
      writer.varint(message.seqs.length);
      for (const seq of message.seqs) writer.varint(seq);
      return;
    case 'forwardQueries':
      writer.varint(message.boot);
      writer.varint(message.queries.length);
      for (const query of message.queries) writeQuery(writer, query);
      return;
    case 'forwardReplies':
      writeReplies(writer, message);
      return;
    case 'health':
      writeHealth(writer, message);
      return;
    default:
      // Only an `IndexedMessage` remains, which the compiler checks.
      writeIndexed(writer, message);
  }
}

function writeEntry(writer: ByteWriter, entry: Entry): void {
  writer.varint(entry.index);
  writer.varint(entry.term);
  writer.u8(entryKinds.indexOf(entry.kind));
  writer.bytes(entry.payload);
}

function writeQuery(writer: ByteWriter, query: LeaseQuery): void {
  writer.varint(query.seq);
  writer.bool(query.kind === 'timeToLive');
  writer.i64(query.id);
}

function writeReplies(writer: ByteWriter, message: ForwardReplies): void {
  writer.varint(message.boot);
  writer.varint(message.responses.length);
  for (const reply of message.responses) {
    writer.varint(reply.seq);
    writer.u8(replyKinds.indexOf(reply.type));
    if (reply.type !== 'alive') continue;
    writer.f64(reply.grantedMs);
    writer.f64(reply.remainingMs);
  }
}

/** A cheap estimate of the encoded size, for a queue's limit. The numbers are typical sizes of the fixed fields. */
export function estimateMessageBytes(message: PeerMessage): number {
  let bytes = 64;
  if (message.type === 'append') for (const entry of message.entries) bytes += 24 + entry.payload.byteLength;
  else if (message.type === 'forwardCommands') for (const command of message.commands) bytes += 4 + command.byteLength;
  else if (message.type === 'forwardQueries') bytes += message.queries.length * 14;
  else if (message.type === 'forwardReplies') bytes += message.responses.length * 22;
  else if (message.type === 'forwardRejection') bytes += message.seqs.length * 8;
  else if (message.type === 'ttlTransfer') bytes += message.leases.length;
  return bytes;
}

/**
 * Decodes one message. If the body is `owned` (it fills most of its underlying buffer), payloads are views into it.
 * Otherwise they are copied, so that a 100-byte log entry does not retain a 64 KiB socket read.
 */
export function decodePeerMessage(body: Buffer, owned: boolean): DecodedMessage {
  const type = typesByTag[body[0] ?? 0];
  if (type === undefined) return { ok: false, reason: 'unknown message type' };
  const carriesPayloads = type === 'append' || type === 'forwardCommands';
  const reader = new ByteReader(carriesPayloads && !owned ? asBuffer(longLivedCopy(body)) : body);
  // Skip the type's tag.
  reader.u8();
  const message = readMessage(reader, type);
  if (!reader.finished) return { ok: false, reason: `malformed ${type}` };
  return { ok: true, message };
}

function readMessage(reader: ByteReader, type: PeerMessage['type']): PeerMessage {
  const from = reader.u64();
  const to = reader.u64();
  const term = reader.varint();
  switch (type) {
    case 'preVote':
      return { type, from, to, term, lastIndex: reader.varint(), lastTerm: reader.varint() };
    case 'preVoteReply':
    case 'voteReply':
      return { type, from, to, term, granted: reader.bool() };
    case 'vote':
      return { type, from, to, term, lastIndex: reader.varint(), lastTerm: reader.varint(), transfer: reader.bool() };
    case 'append': {
      const prevIndex = reader.varint();
      const prevTerm = reader.varint();
      const commit = reader.varint();
      const round = reader.varint();
      const entries = reader.list(entryBytesMin, readEntry);
      return { type, from, to, term, prevIndex, prevTerm, entries, commit, round };
    }
    case 'appendReply': {
      const accepted = reader.bool();
      const match = reader.varint();
      const hintIndex = reader.varint();
      const hintTerm = reader.varint();
      const needsSnapshot = reader.bool();
      const round = reader.varint();
      return { type, from, to, term, accepted, match, hintIndex, hintTerm, needsSnapshot, round };
    }
    case 'heartbeat':
      return { type, from, to, term, commit: reader.varint(), round: reader.varint() };
    case 'heartbeatReply':
      return { type, from, to, term, round: reader.varint(), needsSnapshot: reader.bool() };
    case 'durableIndex':
      return { type, from, to, term, index: reader.varint() };
    case 'timeoutNow':
      return { type, from, to, term };
    case 'roundRequest':
      return { type, from, to, term, boot: reader.varint(), context: reader.varint() };
    case 'roundReply':
      return { type, from, to, term, boot: reader.varint(), context: reader.varint(), index: reader.varint() };
    case 'forwardCommands': {
      const boot = reader.varint();
      const batch = reader.varint();
      return { type, from, to, term, boot, batch, commands: reader.list(1, () => reader.bytes()) };
    }
    case 'forwardRejection': {
      const boot = reader.varint();
      const reason = reader.oneOf(rejectionReasons);
      return { type, from, to, term, boot, reason, seqs: reader.list(1, () => reader.varint()) };
    }
    case 'forwardQueries':
      return { type, from, to, term, boot: reader.varint(), queries: reader.list(queryBytesMin, readQuery) };
    case 'forwardReplies':
      return { type, from, to, term, boot: reader.varint(), responses: reader.list(replyBytesMin, readReply) };
    case 'health':
      return readHealth(reader, { from, to, term });
    default:
      return readIndexed(reader, type, { from, to, term });
  }
}

function readEntry(reader: ByteReader): Entry {
  return { index: reader.varint(), term: reader.varint(), kind: reader.oneOf(entryKinds), payload: reader.bytes() };
}

function readQuery(reader: ByteReader): LeaseQuery {
  return { seq: reader.varint(), kind: reader.bool() ? 'timeToLive' : 'keepAlive', id: reader.i64() };
}

function readReply(reader: ByteReader): PeerResponse {
  const seq = reader.varint();
  const type = reader.oneOf(replyKinds);
  return type === 'alive' ? { seq, type, grantedMs: reader.f64(), remainingMs: reader.f64() } : { seq, type };
}

function writeHealth(writer: ByteWriter, report: HealthReport): void {
  writer.u64(report.leader);
  writer.varint(report.sentMs);
  writer.varint(report.echoMs);
  writer.varint(report.echoDelayMs);
  writer.varint(report.diskMs);
  writer.varint(report.diskPendingMs);
  writer.varint(report.linkMs);
  writer.bool(report.isCoolingDown);
  writer.bool(report.wantsResponse);
  // The remaining fields are optional, and are found by position. So the first one that is missing ends the message.
  if (report.appliedTerm === undefined) return;
  writer.varint(report.appliedTerm);
  if (report.space === undefined) return;
  writeSpace(writer, report.space);
  if (report.wallMs !== undefined) writer.varint(report.wallMs);
}

function writeSpace(writer: ByteWriter, space: SpaceStatus): void {
  const { shortage, capacityBytes, safeCapacityBytes, diskCapacityBytes, quotaBytes, rejectedBytes } = space;
  writer.u8(shortages.indexOf(shortage ?? 'none'));
  for (const bytes of [capacityBytes, safeCapacityBytes, diskCapacityBytes, quotaBytes, rejectedBytes]) {
    writer.varint(Math.min(Math.floor(bytes), Number.MAX_SAFE_INTEGER));
  }
}

function readSpace(reader: ByteReader): SpaceStatus {
  const shortage = reader.oneOf(shortages);
  return {
    shortage: shortage === 'none' ? undefined : shortage,
    capacityBytes: reader.varint(),
    safeCapacityBytes: reader.varint(),
    diskCapacityBytes: reader.varint(),
    quotaBytes: reader.varint(),
    rejectedBytes: reader.varint(),
  };
}

function readHealth(reader: ByteReader, envelope: Pick<HealthReport, 'from' | 'to' | 'term'>): HealthReport {
  return {
    type: 'health',
    ...envelope,
    leader: reader.u64(),
    sentMs: reader.varint(),
    echoMs: reader.varint(),
    echoDelayMs: reader.varint(),
    diskMs: reader.varint(),
    diskPendingMs: reader.varint(),
    linkMs: reader.varint(),
    isCoolingDown: reader.bool(),
    wantsResponse: reader.bool(),
    ...(reader.remaining > 0 && { appliedTerm: reader.varint() }),
    ...(reader.remaining > 0 && { space: readSpace(reader) }),
    ...(reader.remaining > 0 && { wallMs: readWallMs(reader) }),
  };
}

function readWallMs(reader: ByteReader): number {
  const wallMs = reader.varint();
  // Skip the unused flag that a member of 0.7 appends.
  if (reader.remaining > 0) reader.bool();
  return wallMs;
}

const digestBytes = 16;

/** Messages about one log index: the comparison of digests (D6), and the remaining TTLs for a new leader. */
type IndexedMessage = DigestMessage | TtlTransfer;

function writeIndexed(writer: ByteWriter, message: IndexedMessage): void {
  writer.varint(message.index);
  if (message.type === 'ttlTransfer') {
    writer.varint(message.entryTerm);
    writer.bytes(message.leases);
    return;
  }
  if (message.type === 'digestRequest') return;
  if (message.type === 'digestResponse') writer.varint(message.entryTerm);
  else writer.bool(message.agreed);
  writer.bytes(Buffer.from(message.digest, 'hex'));
}

function readIndexed(
  reader: ByteReader,
  type: IndexedMessage['type'],
  envelope: Pick<IndexedMessage, 'from' | 'to' | 'term'>,
): IndexedMessage {
  const index = reader.varint();
  if (type === 'ttlTransfer') return { type, ...envelope, index, entryTerm: reader.varint(), leases: reader.bytes() };
  if (type === 'digestRequest') return { type, ...envelope, index };
  if (type === 'digestMismatch') return { type, ...envelope, index, agreed: reader.bool(), digest: readDigest(reader) };
  return { type, ...envelope, index, entryTerm: reader.varint(), digest: readDigest(reader) };
}

function readDigest(reader: ByteReader): string {
  const bytes = reader.bytes();
  if (bytes.length !== digestBytes) reader.fail();
  return bytes.toString('hex');
}

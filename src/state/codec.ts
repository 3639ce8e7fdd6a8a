/**
 * Commands as bytes. The proposing member encodes each once, as a msgpack tuple, and these bytes go to the leader, the log and apply.
 * Byte-stable: a command has the same bytes in every version of this program (goldens in the tests), as the log is hashed and replayed.
 * Encoding clamps values from clients, so that other members can decode every encoded command. Invariants: D1, D2.
 *
 *     command  [member u64, boot, seq, kind, …fields]
 *     entry    format u8 (`entryFormats`), then for each command its length u32 and its bytes
 */
import { assert } from '../base/assert.ts';
import { asBuffer, longLivedBytes } from '../base/bytes.ts';
import { entryFormats } from '../base/data-format.ts';
import { finish, Pauses, type Steps } from '../base/steps.ts';
import { Cursor, Fields, MalformedCommand } from './codec-fields.ts';
import { entryFormatOf } from './codec-kinds.ts';
import { readTexts } from './codec-members.ts';
import { readCommand } from './codec-read.ts';
import { encodingTxn, packCommand } from './codec-tuple.ts';
import type { Origin, OriginatedCommand, Txn } from './command.ts';
import { pack, text } from './msgpack.ts';

/** Commands, and operations of txns, read between two pauses. */
const readsPerStep = 384;
const LENGTH_BYTES = 4;

/** Encodes a command. The bytes are never overwritten. */
export function encodeCommand(command: OriginatedCommand): Uint8Array {
  return packCommand(command);
}

/**
 * Encodes most of a large txn's command ahead, in steps, unless it takes only one: the command copies those bytes, and both wait for its
 * answer.
 */
export function* encodingAhead(txn: Txn): Steps<Txn> {
  const { compares, success, failure } = txn;
  const isShort = compares.length + success.length + failure.length <= readsPerStep;
  if (isShort && ![...success, ...failure].some(({ type }) => type === 'txn')) return txn;
  return yield* encodingTxn(txn, new Pauses(readsPerStep));
}

/** Decodes the bytes of `encodeCommand`. Returns an error value for any others; never throws. */
export function decodeCommand(encoded: Uint8Array): OriginatedCommand | MalformedCommand {
  return finish(decoding(encoded, new Pauses(readsPerStep)));
}

/** Decodes commands in steps; undefined for malformed ones. */
export function* readingForwarded(encoded: readonly Uint8Array[]): Steps<(OriginatedCommand | undefined)[]> {
  const pauses = new Pauses(readsPerStep);
  const commands: (OriginatedCommand | undefined)[] = [];
  for (const bytes of encoded) {
    const command = yield* decoding(bytes, pauses);
    commands.push(command instanceof Error ? undefined : command);
    if (pauses.due()) yield true;
  }
  return commands;
}

function* decoding(encoded: Uint8Array, pauses: Pauses): Steps<OriginatedCommand | MalformedCommand> {
  try {
    const read = readCommand(new Cursor(encoded), pauses);
    return 'origin' in read ? read : yield* read;
  } catch (error) {
    return error instanceof MalformedCommand ? error : new MalformedCommand(String(error));
  }
}

/** The command's origin, without decoding the rest; undefined if the bytes do not begin like a command. */
export function peekOrigin(encoded: Uint8Array): Origin | undefined {
  const bytes = asBuffer(encoded);
  const first = bytes[0];
  if (first === undefined || bytes.length < 12) return undefined;
  const at = first >= 0x90 && first <= 0x9f ? 1 : first === 0xdc ? 3 : -1;
  if (at < 0 || (bytes[at] !== 0xcf && bytes[at] !== 0xd3)) return undefined;
  const boot = peekWhole(bytes, at + 9);
  const seq = boot === undefined ? undefined : peekWhole(bytes, boot.end);
  if (boot === undefined || seq === undefined) return undefined;
  return { member: bytes.readBigUInt64BE(at + 1), boot: boot.value, seq: seq.value };
}

/** Joins encoded commands into the payload of one entry. */
export function packCommands(encoded: readonly Uint8Array[]): Uint8Array {
  let size = 1;
  for (const bytes of encoded) size += LENGTH_BYTES + bytes.length;
  // The log keeps the payload for long.
  const payload = longLivedBytes(size);
  payload[0] = entryFormatOf(encoded.reduce((most, bytes) => Math.max(most, firstKindIn(bytes)), 0));
  let at = 1;
  for (const bytes of encoded) {
    payload.writeUInt32BE(bytes.length, at);
    payload.set(bytes, at + LENGTH_BYTES);
    at += LENGTH_BYTES + bytes.length;
  }
  return payload;
}

/** As `unpacking`, at once. */
export function unpackCommands(payload: Uint8Array): OriginatedCommand[] {
  return finish(unpacking(payload));
}

/**
 * The commands of a committed entry, in steps. A member encoded them, and each receiver checked them with `readingCommands`, so an
 * unreadable payload is a bug of ours.
 */
export function* unpacking(payload: Uint8Array): Steps<OriginatedCommand[]> {
  const commands = yield* readingCommands(payload);
  if (typeof commands === 'string') assert(false, commands);
  return commands;
}

/** The commands of an entry from a peer, in steps, or the rule that its payload breaks. Never throws. */
export function* readingCommands(payload: Uint8Array): Steps<OriginatedCommand[] | string> {
  const bytes = asBuffer(payload);
  const format = bytes[0];
  if (format === undefined || format < entryFormats.plain || format > entryFormats.withBump)
    return 'D4: a commands entry has a known format';
  const commands: OriginatedCommand[] = [];
  const cursor = new Cursor(bytes);
  const pauses = new Pauses(readsPerStep);
  for (let at = 1; at < bytes.length; ) {
    if (at + LENGTH_BYTES > bytes.length) return 'D1: a commands entry is whole';
    const end = at + LENGTH_BYTES + bytes.readUInt32BE(at);
    if (end > bytes.length) return 'D1: a commands entry is whole';
    cursor.at = at + LENGTH_BYTES;
    cursor.end = end;
    try {
      const read = readCommand(cursor, pauses);
      commands.push('origin' in read ? read : yield* read);
    } catch (error) {
      return `D1: every command of an entry can be read: ${error instanceof Error ? error.message : String(error)}`;
    }
    at = end;
    if (pauses.due()) yield true;
  }
  return commands;
}

/** The number after the origin: a command's kind, or what stands before its caller. */
function firstKindIn(bytes: Uint8Array): number {
  const boot = (bytes[0] === 0xdc ? 3 : 1) + 9;
  const seq = boot + wholeBytes(bytes[boot] as number);
  return bytes[seq + wholeBytes(bytes[seq] as number)] as number;
}

/** Length of a non-negative number that begins with this byte, as written by msgpackr. */
function wholeBytes(first: number): number {
  if (first < 0x80) return 1;
  return first === 0xcc ? 2 : first === 0xcd ? 3 : first === 0xce ? 5 : 9;
}

/** Encodes a member's published attributes for its image record. */
export function encodeAttributes(name: string, clientUrls: readonly string[]): Uint8Array {
  return pack([name, ...clientUrls].map(text));
}

/** Undefined if the bytes do not encode attributes. */
export function decodeAttributes(
  bytes: Uint8Array,
): { readonly name: string; readonly clientUrls: readonly string[] } | undefined {
  try {
    const cursor = new Cursor(bytes);
    const [name, ...clientUrls] = readTexts(new Fields(cursor));
    cursor.finish();
    return name === undefined ? undefined : { name, clientUrls };
  } catch {
    return undefined;
  }
}

/** A non-negative number as written by msgpackr, and the offset after it. */
function peekWhole(bytes: Buffer, at: number): { readonly value: number; readonly end: number } | undefined {
  const first = bytes[at];
  if (first === undefined) return undefined;
  if (first < 0x80) return { value: first, end: at + 1 };
  const width = first === 0xcc ? 1 : first === 0xcd ? 2 : first === 0xce ? 4 : first === 0xcb ? 8 : 0;
  if (width === 0 || at + 1 + width > bytes.length) return undefined;
  const value = width === 8 ? bytes.readDoubleBE(at + 1) : bytes.readUIntBE(at + 1, width);
  return Number.isSafeInteger(value) && value >= 0 ? { value, end: at + 1 + width } : undefined;
}

/**
 * Encodes and decodes commands and entry payloads. The proposer encodes a command once, and the same bytes are
 * forwarded, logged and applied. The encoding must be identical in every release, because the log is hashed and
 * replayed; the tests contain golden copies. Encoding clamps client-supplied values, so every encoded command can be
 * decoded.
 * Invariants: D1 (replicas have identical state), D2 (deterministic apply).
 *
 *     command  [member u64, boot, seq, kind, …fields]
 *     entry    format u8 (`entryFormats`), then for each command its length u32 and its bytes
 *
 * The first three fields are the `Origin`.
 */
import { assert } from '../../../base/assert.ts';
import { allocLongLived, asBuffer } from '../../../base/bytes.ts';
import { entryFormats } from '../../../base/data-format.ts';
import { PauseCounter, runToCompletion, type Steps } from '../../../base/steps.ts';
import type { Origin, OriginatedCommand, Publish, Txn } from './command.ts';
import { requiredEntryFormat } from './kinds.ts';
import { pack, text } from './msgpack.ts';
import { Cursor, decodeTuple, MalformedCommand, TupleReader } from './tuple-reader.ts';
import { encodeTxnInSteps, readCommand, readOrigin, readStrings } from './tuples.ts';

export { encodeCommand } from './tuples.ts';

/** Commands or txn operations processed per step. */
const opsPerStep = 384;
const LENGTH_BYTES = 4;

/**
 * Encodes the fields of a large txn in advance. A txn that fits in one step is left as is, because the pre-encoded
 * bytes are an extra copy that lives until the response.
 */
export function* preEncodeTxn(txn: Txn): Steps<Txn> {
  const { compares, success, failure } = txn;
  const isShort = compares.length + success.length + failure.length <= opsPerStep;
  if (isShort && ![...success, ...failure].some(({ type }) => type === 'txn')) return txn;
  return yield* encodeTxnInSteps(txn, new PauseCounter(opsPerStep));
}

/** The inverse of `encodeCommand`. Returns an error for malformed input, and never throws. */
export function decodeCommand(encoded: Uint8Array): OriginatedCommand | MalformedCommand {
  return runToCompletion(decodeInSteps(encoded, new PauseCounter(opsPerStep)));
}

/** Decodes the commands that a follower has forwarded. A malformed one becomes undefined. */
export function* decodeForwarded(encoded: readonly Uint8Array[]): Steps<(OriginatedCommand | undefined)[]> {
  const pauses = new PauseCounter(opsPerStep);
  const commands: (OriginatedCommand | undefined)[] = [];
  for (const bytes of encoded) {
    const command = yield* decodeInSteps(bytes, pauses);
    commands.push(command instanceof Error ? undefined : command);
    if (pauses.due()) yield;
  }
  return commands;
}

function* decodeInSteps(encoded: Uint8Array, pauses: PauseCounter): Steps<OriginatedCommand | MalformedCommand> {
  try {
    const decoded = readCommand(new Cursor(encoded), pauses);
    return 'origin' in decoded ? decoded : yield* decoded;
  } catch (error) {
    return error instanceof MalformedCommand ? error : new MalformedCommand(String(error));
  }
}

/** The command's origin, without decoding the rest; undefined if the bytes do not begin like a command. */
export function peekOrigin(encoded: Uint8Array): Origin | undefined {
  try {
    return readOrigin(new TupleReader(new Cursor(encoded)));
  } catch {
    return undefined;
  }
}

/** Joins encoded commands into the payload of one entry. */
export function packCommands(encoded: readonly Uint8Array[]): Uint8Array {
  let size = 1;
  for (const bytes of encoded) size += LENGTH_BYTES + bytes.length;
  // The log retains the payload for a long time.
  const payload = allocLongLived(size);
  payload[0] = requiredEntryFormat(encoded.reduce((max, bytes) => Math.max(max, peekFirstTag(bytes)), 0));
  let at = 1;
  for (const bytes of encoded) {
    payload.writeUInt32BE(bytes.length, at);
    payload.set(bytes, at + LENGTH_BYTES);
    at += LENGTH_BYTES + bytes.length;
  }
  return payload;
}

/** Decodes a committed entry. `decodePayload` validated it on receipt, so a malformed payload here is a bug. */
export function* unpackCommandsInSteps(payload: Uint8Array): Steps<OriginatedCommand[]> {
  const commands = yield* decodePayload(payload);
  if (typeof commands === 'string') assert(false, commands);
  return commands;
}

/** Decodes an entry from a peer. Returns an error message if it is malformed, and never throws. */
export function* decodePayload(payload: Uint8Array): Steps<OriginatedCommand[] | string> {
  const bytes = asBuffer(payload);
  const format = bytes[0];
  if (format === undefined || format < entryFormats.plain || format > entryFormats.withWait) {
    return 'D4: a commands entry must have a known format';
  }
  const commands: OriginatedCommand[] = [];
  const cursor = new Cursor(bytes);
  const pauses = new PauseCounter(opsPerStep);
  for (let at = 1; at < bytes.length;) {
    if (at + LENGTH_BYTES > bytes.length) return 'D1: a commands entry must be complete';
    const end = at + LENGTH_BYTES + bytes.readUInt32BE(at);
    if (end > bytes.length) return 'D1: a commands entry must be complete';
    cursor.at = at + LENGTH_BYTES;
    cursor.end = end;
    try {
      const decoded = readCommand(cursor, pauses);
      commands.push('origin' in decoded ? decoded : yield* decoded);
    } catch (error) {
      return `D1: every command of an entry must be readable: ${error instanceof Error ? error.message : String(error)}`;
    }
    at = end;
    if (pauses.due()) yield;
  }
  return commands;
}

/** Returns the tag after the origin, which is a command kind or announces an authenticated user (see `kinds.ts`). */
function peekFirstTag(bytes: Uint8Array): number {
  // Skip the array header, which has 3 bytes for msgpack's array 16 (0xdc), and the 9 bytes of the member id.
  const bootAt = (bytes[0] === 0xdc ? 3 : 1) + 9;
  const seqAt = bootAt + uintLength(bytes[bootAt] as number);
  return bytes[seqAt + uintLength(bytes[seqAt] as number)] as number;
}

/** Length of a non-negative number that begins with this byte, as written by msgpackr. */
function uintLength(first: number): number {
  if (first < 0x80) return 1;
  return first === 0xcc ? 2 : first === 0xcd ? 3 : first === 0xce ? 5 : 9;
}

/** Encodes a member's published attributes for its backend record. */
export function encodeAttributes(name: string, clientUrls: readonly string[]): Uint8Array {
  return pack([name, ...clientUrls].map(text));
}

/** Returns undefined if the bytes are malformed. */
export function decodeAttributes(bytes: Uint8Array): Pick<Publish, 'name' | 'clientUrls'> | undefined {
  return decodeTuple(bytes, (fields) => ({ name: fields.text(), clientUrls: readStrings(fields) }));
}

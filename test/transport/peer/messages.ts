/** Arbitrary peer messages, for property tests and fuzzing. Built from a `Prng`, so that a seed repeats a run. */
import type { Prng } from '../../../src/base/prng.ts';
import type { PeerMessage, PeerResponse } from '../../../src/core/node/peer-message.ts';
import type { Entry, EntryKind } from '../../../src/core/raft/entry.ts';
import { ByteWriter } from '../../../src/transport/peer/wire/byte-writer.ts';
import { writePeerMessage } from '../../../src/transport/peer/wire/message-codec.ts';

export const messageTypes: readonly PeerMessage['type'][] = [
  'preVote',
  'preVoteReply',
  'vote',
  'voteReply',
  'append',
  'appendReply',
  'heartbeat',
  'heartbeatReply',
  'timeoutNow',
  'roundRequest',
  'roundReply',
  'durableIndex',
  'forwardCommands',
  'forwardRejection',
  'forwardQueries',
  'forwardReplies',
  'digestRequest',
  'digestResponse',
  'digestMismatch',
  'ttlTransfer',
  'health',
];

/** A safe integer with all sizes about equally likely. */
export function anyNumber(prng: Prng): number {
  if (prng.chance(0.05)) return Number.MAX_SAFE_INTEGER;
  return Math.floor(2 ** (prng.unit() * 53)) - 1;
}

export function anyBytes(prng: Prng, bytesMax: number): Uint8Array {
  const bytes = new Uint8Array(prng.below(bytesMax + 1));
  for (let i = 0; i < bytes.length; i++) bytes[i] = prng.below(256);
  return bytes;
}

function list<T>(prng: Prng, lengthMax: number, make: () => T): T[] {
  return Array.from({ length: prng.below(lengthMax + 1) }, make);
}

function anyEntry(prng: Prng): Entry {
  return {
    index: anyNumber(prng),
    term: anyNumber(prng),
    kind: prng.pick<EntryKind>(['empty', 'commands', 'configuration']),
    payload: anyBytes(prng, prng.chance(0.02) ? 20_000 : 60),
  };
}

function anyReply(prng: Prng): PeerResponse {
  const seq = anyNumber(prng);
  const type = prng.pick<PeerResponse['type']>(['alive', 'gone', 'unavailable']);
  if (type !== 'alive') return { seq, type };
  return { seq, type, grantedMs: anyNumber(prng), remainingMs: (prng.unit() - 0.3) * 1e12 };
}

function anyDigest(prng: Prng): string {
  return Buffer.from(Array.from({ length: 16 }, () => prng.below(256))).toString('hex');
}

/** Generates a message of the given type. */
export function anyMessageOfType(prng: Prng, type: PeerMessage['type'], from: bigint, to: bigint): PeerMessage {
  const number = (): number => anyNumber(prng);
  const flag = (): boolean => prng.chance(0.5);
  const envelope = { from, to, term: number() };
  switch (type) {
    case 'preVote':
      return { ...envelope, type, lastIndex: number(), lastTerm: number() };
    case 'preVoteReply':
    case 'voteReply':
      return { ...envelope, type, granted: flag() };
    case 'vote':
      return { ...envelope, type, lastIndex: number(), lastTerm: number(), transfer: flag() };
    case 'append': {
      const entries = list(prng, 5, () => anyEntry(prng));
      return { ...envelope, type, prevIndex: number(), prevTerm: number(), entries, commit: number(), round: number() };
    }
    case 'appendReply': {
      const hint = { hintIndex: number(), hintTerm: number() };
      return { ...envelope, type, accepted: flag(), match: number(), ...hint, needsSnapshot: flag(), round: number() };
    }
    case 'heartbeat':
      return { ...envelope, type, commit: number(), round: number() };
    case 'heartbeatReply':
      return { ...envelope, type, round: number(), needsSnapshot: flag() };
    case 'timeoutNow':
      return { ...envelope, type };
    case 'roundRequest':
      return { ...envelope, type, boot: number(), context: number() };
    case 'durableIndex':
      return { ...envelope, type, index: number() };
    case 'roundReply':
      return { ...envelope, type, boot: number(), context: number(), index: number() };
    case 'forwardCommands':
      return { ...envelope, type, boot: number(), batch: number(), commands: list(prng, 5, () => anyBytes(prng, 80)) };
    case 'forwardRejection':
      return {
        ...envelope,
        type,
        boot: number(),
        reason: prng.pick(['overloaded', 'noSpace'] as const),
        seqs: list(prng, 8, number),
      };
    case 'forwardQueries': {
      const queries = list(prng, 8, () => ({
        seq: number(),
        kind: prng.pick(['keepAlive', 'timeToLive'] as const),
        id: BigInt.asIntN(64, prng.uint64()),
      }));
      return { ...envelope, type, boot: number(), queries };
    }
    case 'forwardReplies':
      return { ...envelope, type, boot: number(), responses: list(prng, 8, () => anyReply(prng)) };
    case 'digestRequest':
      return { ...envelope, type, index: number() };
    case 'digestResponse':
      return { ...envelope, type, index: number(), entryTerm: number(), digest: anyDigest(prng) };
    case 'digestMismatch':
      return { ...envelope, type, index: number(), digest: anyDigest(prng), agreed: flag() };
    case 'health': {
      const times = ['sentMs', 'echoMs', 'echoDelayMs', 'diskMs', 'diskPendingMs', 'linkMs'].map((name) => [
        name,
        number(),
      ]);
      const flags = {
        isCoolingDown: flag(),
        wantsResponse: flag(),
        ...(flag() && {
          appliedTerm: number(),
          space: {
            shortage: prng.pick([undefined, 'disk', 'memory']),
            capacityBytes: number(),
            safeCapacityBytes: number(),
            diskCapacityBytes: number(),
            quotaBytes: number(),
            rejectedBytes: number(),
          },
        }),
      };
      return { ...envelope, type, leader: prng.uint64(), ...Object.fromEntries(times), ...flags };
    }
    case 'ttlTransfer':
      return { ...envelope, type, index: number(), entryTerm: number(), leases: anyBytes(prng, 100) };
  }
}

export function anyMessage(prng: Prng): PeerMessage {
  return anyMessageOfType(prng, prng.pick(messageTypes), prng.uint64(), prng.uint64());
}

/** The message without a frame around it. */
export function encodePeerMessage(message: PeerMessage): Buffer {
  const writer = new ByteWriter();
  writer.begin();
  writePeerMessage(writer, message);
  return Buffer.concat(writer.end());
}

/**
 * Validates messages from peers, so that later code never asserts on peer input. Conflicts with committed entries
 * depend on the local log and are detected in `conflict.ts`.
 * Invariants: R1 (one leader per term), R3 (log matching), R5 (members apply identical entries).
 */
import { peerReassembledBytesMax } from '../../base/limits.ts';
import { decodeMembership, isValidConfiguration } from './confchange/membership.ts';
import { type Entry, type MemberId, NO_MEMBER } from './entry.ts';
import type { Append, AppendReply, Envelope, Message, SnapshotHeader } from './message.ts';

/** Upper limit for terms, indexes, rounds and contexts: far below the point where adding one loses precision. */
const numberMax = 2 ** 52;

/** Returns the reason why member `self` must drop `message`, or undefined if it is valid. */
export function validateMessage(message: Message, self: MemberId): string | undefined {
  const envelopeError = validateEnvelope(message, self);
  if (envelopeError !== undefined) return envelopeError;
  switch (message.type) {
    case 'preVote':
    case 'vote':
      if (message.type === 'vote' && !isBoolean(message.transfer)) return 'transfer is not a boolean';
      return validatePosition(message.lastIndex, message.lastTerm, message.term - 1, 'last');
    case 'preVoteReply':
    case 'voteReply':
      return isBoolean(message.granted) ? undefined : 'granted is not a boolean';
    case 'append':
      return validateAppend(message);
    case 'appendReply':
      return validateAppendReply(message);
    case 'heartbeat':
      return isValidUint(message.commit) && isValidUint(message.round) ? undefined : 'commit or round is not a number';
    case 'heartbeatReply':
      return isValidUint(message.round) && isBoolean(message.needsSnapshot) ? undefined : 'a malformed heartbeat reply';
    case 'durableIndex':
      return isValidUint(message.index) ? undefined : 'index is not a number';
    case 'timeoutNow':
      return undefined;
    case 'roundRequest':
      return isValidUint(message.boot) && isValidUint(message.context) ? undefined : 'boot or context is not a number';
    case 'roundReply':
      return [message.boot, message.context, message.index].every(isValidUint) ? undefined : 'a malformed round reply';
    default:
      return 'an unknown type of message';
  }
}

/** Returns the reason why a snapshot header is invalid, or undefined if it is valid. */
export function validateSnapshotHeader(header: SnapshotHeader, self: MemberId): string | undefined {
  const envelopeError = validateEnvelope(header, self);
  if (envelopeError !== undefined) return envelopeError;
  const { index, term } = header.meta;
  if (!isValidUint(index) || index === 0) return 'a snapshot without an index';
  if (!isValidUint(term) || term === 0 || term > header.term) return "a snapshot's term is 0 or beyond its sender's";
  return isValidConfiguration(header.meta.configuration) ? undefined : 'a snapshot with an impossible configuration';
}

/** Accepts senders outside our configuration, as they may be in a newer one. The handshake rejects other clusters. */
function validateEnvelope({ from, to, term }: Envelope, self: MemberId): string | undefined {
  if (to !== self) return 'addressed to another member';
  if (from === self || from === NO_MEMBER) return 'an invalid sender';
  return isValidUint(term) && term >= 1 ? undefined : 'an invalid term';
}

function validateAppend(message: Append): string | undefined {
  const { prevIndex, prevTerm, entries, commit, round, term } = message;
  const positionError = validatePosition(prevIndex, prevTerm, term, 'previous');
  if (positionError !== undefined) return positionError;
  if (!isValidUint(commit) || !isValidUint(round)) return 'commit or round is not a number';
  if (!Array.isArray(entries)) return 'entries are not a list';
  let bytes = 0;
  let lastTerm = Math.max(prevTerm, 1);
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i] as Entry;
    if (typeof entry !== 'object' || entry === null) return 'an entry is not an object';
    if (entry.index !== prevIndex + 1 + i) return 'a gap in the entries';
    if (!isValidUint(entry.term) || entry.term < lastTerm || entry.term > term) {
      return 'entry terms decrease or exceed the term of the sender';
    }
    if (!(entry.payload instanceof Uint8Array)) return 'an entry without payload';
    const payloadError = validatePayload(entry);
    if (payloadError !== undefined) return payloadError;
    lastTerm = entry.term;
    bytes += entry.payload.length;
  }
  if (!isValidUint(prevIndex + entries.length)) return 'an invalid index';
  return bytes <= peerReassembledBytesMax ? undefined : 'more payload than one message may carry';
}

function validatePayload({ kind, payload }: Entry): string | undefined {
  switch (kind) {
    case 'empty':
      return payload.length === 0 ? undefined : 'an empty entry with content';
    case 'commands':
      return undefined;
    case 'configuration':
      return decodeMembership(payload) === undefined ? 'an unreadable configuration' : undefined;
    default:
      return 'an unknown kind of entry';
  }
}

function validateAppendReply(message: AppendReply): string | undefined {
  const { match, hintIndex, hintTerm, round, term } = message;
  if (![match, hintIndex, hintTerm, round].every(isValidUint)) return 'an append reply with an invalid number';
  if (!isBoolean(message.accepted) || !isBoolean(message.needsSnapshot)) {
    return 'an append reply with an invalid boolean';
  }
  if (message.accepted) return undefined;
  return hintIndex <= match && hintTerm <= term ? undefined : 'a hint beyond the rejected entry';
}

/** Checks a position in a log: index 0 has term 0, every other a term from 1 to `termMax`. */
function validatePosition(index: number, term: number, termMax: number, label: string): string | undefined {
  if (!isValidUint(index) || !isValidUint(term)) return `the ${label} index or term is not a number`;
  if ((index === 0) !== (term === 0)) return `the ${label} index and term do not belong together`;
  return term <= termMax ? undefined : `the ${label} term is beyond the sender's`;
}

function isValidUint(value: unknown): boolean {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0 && value <= numberMax;
}

function isBoolean(value: unknown): boolean {
  return typeof value === 'boolean';
}

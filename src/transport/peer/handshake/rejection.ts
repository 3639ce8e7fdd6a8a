/** The reasons for rejecting a peer connection, and their encoding. */
import { peerFirstFrameBytesMax } from '../../../base/limits.ts';
import type { MemberId } from '../../../core/raft/entry.ts';
import { ByteReader } from '../wire/byte-reader.ts';
import type { ByteWriter } from '../wire/byte-writer.ts';

/** A reason's wire code is its position, from 1, so only append. */
const reasons = [
  // The other side does not speak the peer protocol.
  'notAPeer',
  'protocolVersion',
  'malformed',
  'clusterMismatch',
  'selfDial',
  // The connection reached a different member than the dialer intended.
  'wrongTarget',
  'unknownMember',
  // The rejecting member is still starting, or has no quorum for a join request.
  'notReady',
  // A known member came back without its data.
  'emptyReturn',
  // A member runs on an older copy of its data.
  'staleBoot',
  // A condition that may pass, such as a failed disk write or another snapshot in progress.
  'busy',
  'badMessage',
  // The member's release is too old for the other member, or for the cluster's data format.
  'release',
  'removed',
  'certificate',
  // Authentication failed. "Mark" is the wire name of a peer secret.
  'mark',
] as const;
export type RejectionReason = (typeof reasons)[number];

/** `text` is a sentence for the operator. */
export interface Rejection {
  readonly reason: RejectionReason;
  readonly text: string;
  /** Authenticates the rejecting member; see `computeProof`. */
  readonly proof?: string | undefined;
}

/** A rejected handshake, on either side, for the log. */
export interface RejectionEvent extends Rejection {
  readonly rejectedSide: 'us' | 'them';
  /** Undefined if the dialer did not identify itself. */
  readonly member: MemberId | undefined;
  /** `host:port` of an incoming connection, or the peer's URL. */
  readonly address: string;
  /** This member was removed, or its data directory is stale or emptied. It must log the rejection and exit. */
  readonly fatal: boolean;
}

export function newRejection(reason: RejectionReason, text: string): Rejection {
  return { reason, text };
}

export function writeRejection(writer: ByteWriter, rejection: Rejection): void {
  writer.u8(reasons.indexOf(rejection.reason) + 1);
  // A UTF-16 code unit takes up to 3 bytes, and the frame must fit the size limit of the handshake.
  writer.text(rejection.text.slice(0, peerFirstFrameBytesMax / 4));
  writer.text(rejection.proof ?? '');
}

/** Undefined if the bytes are malformed or the reason is unknown. Ignores fields of later releases after the text. */
export function readRejection(body: Buffer): Rejection | undefined {
  const reader = new ByteReader(body);
  const reason = reasons[reader.u8() - 1];
  const text = reader.text();
  const proof = reader.remaining > 0 ? reader.text() : '';
  if (!reader.ok || reason === undefined) return undefined;
  return { reason, text, proof: proof || undefined };
}

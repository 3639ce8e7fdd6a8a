/**
 * Maintenance.Snapshot: streams a snapshot file in chunks that carry the remaining size, followed by its SHA-256 (etcd:
 * v3rpc/maintenance.go). A chunk is read only when the stream is writable, so a slow client costs one chunk. The snapshot is released if
 * the client disconnects or stalls for too long.
 */
import { createHash } from 'node:crypto';
import { snapshotStallMsMax, snapshotStreamsMax } from '../../base/limits.ts';
import { etcdClusterVersion as version } from '../../ops/version.ts';
import { resolvesWithin } from '../host-clock.ts';
import type { Member, MemberSnapshot } from '../member.ts';
import { type RpcError, rpcError, toRpcError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';
import type { CallContext, Method, Outgoing } from '../wire/transport.ts';

export function snapshotMethod(
  member: Member,
  onBug: (error: unknown) => void,
  stallMs: number = snapshotStallMsMax,
): Method {
  let streams = 0;
  return {
    kind: 'serverStream',
    call: (_request, outgoing, ctx) => {
      if (streams >= snapshotStreamsMax) {
        outgoing.fail(rpcError('tooManyRequests'));
        return;
      }
      streams++;
      void sendSnapshot(member, outgoing, ctx, stallMs)
        .catch((error: unknown) => toRpcError(error, onBug))
        .then((failure) => {
          streams--;
          if (failure === undefined) outgoing.end();
          else outgoing.fail(failure);
        });
    },
  };
}

/** Resolves with the error that ends the stream, if any. */
async function sendSnapshot(
  member: Member,
  outgoing: Outgoing,
  ctx: CallContext,
  stallMs: number,
): Promise<RpcError | undefined> {
  const snapshot = await member.snapshot(ctx);
  try {
    return await sendChunks(member, snapshot, outgoing, ctx, stallMs);
  } finally {
    await snapshot.close();
  }
}

async function sendChunks(
  member: Member,
  { totalBytes, pieces }: MemberSnapshot,
  outgoing: Outgoing,
  ctx: CallContext,
  stallMs: number,
): Promise<RpcError | undefined> {
  const hash = createHash('sha256');
  let remaining = totalBytes;
  for await (const blob of pieces) {
    hash.update(blob);
    remaining -= blob.length;
    const full = !outgoing.write(wire.SnapshotResponse.encode({ remainingBytes: remaining, blob, version }));
    if (full && !(await resolvesWithin(member.clock, outgoing.whenWritable(), stallMs))) return rpcError('timedOut');
    if (ctx.signal.aborted) return undefined;
  }
  if (remaining !== 0) throw new Error(`the snapshot is ${remaining} bytes shorter than its declared size`);
  outgoing.write(wire.SnapshotResponse.encode({ remainingBytes: 0, blob: hash.digest(), version }));
  return undefined;
}

/**
 * Maintenance.Snapshot: streams a snapshot file in chunks that carry the remaining size, followed by its SHA-256 (etcd:
 * v3rpc/maintenance.go). A chunk is read only when the stream is writable, so a slow client costs one chunk. The
 * snapshot is released if the client disconnects or stalls for too long.
 */
import { createHash } from 'node:crypto';
import { snapshotStallMsMax, snapshotStreamsMax } from '../../../base/limits.ts';
import { etcdClusterVersion as version } from '../../../base/version.ts';
import type { Method, Outgoing } from '../../../transport/rpc/service.ts';
import type { CallContext } from '../call-context.ts';
import { resolvesWithin } from '../host-clock.ts';
import type { Member, MemberSnapshot } from '../member.ts';
import { type Api, serverStream } from '../method.ts';
import { rpcError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';

export function snapshotMethod(api: Api, stallMs: number = snapshotStallMsMax): Method {
  let streams = 0;
  return serverStream(api, async (_request, outgoing, ctx) => {
    if (streams >= snapshotStreamsMax) throw rpcError('tooManyRequests');
    streams++;
    try {
      const snapshot = await api.member.snapshot(ctx);
      await sendChunks(api.member, snapshot, outgoing, ctx, stallMs).finally(() => snapshot.close());
    } finally {
      streams--;
    }
  });
}

async function sendChunks(
  member: Member,
  { totalBytes, pieces: chunks }: MemberSnapshot,
  outgoing: Outgoing,
  ctx: CallContext,
  stallMs: number,
): Promise<void> {
  const hash = createHash('sha256');
  let remaining = totalBytes;
  for await (const blob of chunks) {
    hash.update(blob);
    remaining -= blob.length;
    const full = !outgoing.write(wire.SnapshotResponse.encode({ remainingBytes: remaining, blob, version }));
    if (full && !(await resolvesWithin(member.clock, outgoing.whenWritable(), stallMs))) throw rpcError('timedOut');
    if (ctx.signal.aborted) return;
  }
  if (remaining !== 0) throw new Error(`the snapshot is ${remaining} bytes shorter than its declared size`);
  outgoing.write(wire.SnapshotResponse.encode({ remainingBytes: 0, blob: hash.digest(), version }));
}

/**
 * A sole voter needs no other member to serve, although its directory may be a copy from before the cluster grew. It
 * therefore asks the other members in its file before it opens its client ports.
 * Invariants: S6 (wrong data directories are rejected), S13 (one cluster per cluster file).
 */
import { isReport } from '../../core/node/enrollment/inquiry.ts';
import type { Node } from '../../core/node/node.ts';
import { NO_MEMBER } from '../../core/raft/entry.ts';
import type { Peers } from '../../transport/peer/peers.ts';
import type { ClusterFileConfig } from '../config/cluster-file.ts';

/** If one of them rejects this member, it has begun to stop when this resolves. */
export async function askIfStillAlone(
  { raft }: Node,
  { name, url, peerUrls }: ClusterFileConfig,
  peers: Peers,
  stop: AbortSignal,
): Promise<void> {
  if (raft.configuration.voters.some((id) => id !== raft.id)) return;
  const inquiry = { type: 'status', name, id: raft.id, url, replaces: NO_MEMBER } as const;
  const others = [...peerUrls].filter(([each]) => each !== name);
  await Promise.all(
    others.map(async ([, otherUrl]) => {
      const answer = await peers.inquire(otherUrl, inquiry, stop);
      if (isReport(answer) && answer.state === 'running') await peers.askIfOutdated(answer.id, otherUrl);
    }),
  );
}

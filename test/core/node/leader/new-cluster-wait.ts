/** A new cluster that may be taking the place of another is asked for a write at once (S16). */
import { Violation } from '../../../sim/violation.ts';
import { put } from '../../state/support/commands.ts';
import { NodeHarness } from '../harness.ts';

/** Throws a `Violation` if a key changes within a lock's default TTL. */
export function newClusterWaits(): void {
  const wallMs = Date.UTC(2027, 0);
  const revisions = { startsAtClock: true, newClusterWaitMs: 15_000, isCopy: () => false };
  const harness = new NodeHarness({ wallMs: () => wallMs, revisions });
  harness.peerReport = { wallMs };
  for (const member of [2n, 3n]) harness.formats.set(member, 8);
  harness.follow(1, [], 1).lead().propose(put('lock', ''));
  for (const endMs = harness.nowMs + 14_900; harness.nowMs < endMs;) harness.tick().ack();
  if (harness.node.machine.keyCount > 0) throw new Violation('S16', 'a write succeeded while a lost lock may be held');
}

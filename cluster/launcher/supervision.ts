/** Adapts the supervision of `leasectl lock` to processes that hold no lock. */
import type { TreeId } from '../../src/platform/process-tree-contract.ts';
import type { JobState } from '../../src/tools/cli/lock/supervision.ts';

/** The tree runs until the state gets a reason to `stop`. `graceMs` is the time from then until SIGKILL. */
export function withoutDeadline(tree: TreeId, graceMs: number): JobState {
  const never = Number.MAX_SAFE_INTEGER;
  return { tree, deadline: { monotonicMs: never, wallMs: never }, graceMs, expiryGraceMs: 0, leaveBackground: false };
}

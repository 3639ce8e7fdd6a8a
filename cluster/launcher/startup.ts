/** Waits for the members that `leasehold-cluster` has started, and tells the user why they do not serve. */
import { onAbort } from '../../src/client/abort.ts';
import type { Cluster, StartupResult } from './cluster.ts';
import type { StartContext } from './context.ts';
import { showTail } from './output.ts';

const serveTimeoutMs = 60_000;

/** Resolves to undefined as soon as `stop` fires. */
export async function waitUntilServing(cluster: Cluster, context: StartContext): Promise<StartupResult | undefined> {
  const stopped = new Promise<undefined>((resolve) => onAbort(context.stop, () => resolve(undefined)));
  const result = await Promise.race([cluster.waitUntilServing(serveTimeoutMs), stopped]);
  if (result?.type === 'timedOut') {
    context.logError(`leasehold: no leader after ${serveTimeoutMs / 1000} s`);
    for (const member of cluster.members) showTail(member, context);
  } else if (result?.type === 'died') {
    context.logError(`leasehold: ${result.member.name} ended (${result.exitReason}) before it served`);
    for (const member of cluster.members) if (!member.running) showTail(member, context);
  }
  return result;
}

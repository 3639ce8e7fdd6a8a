/** What the services know about an RPC: the transport's context, and what the interceptors add to it. */
import type { Caller } from '../../core/store/commands/caller.ts';
import type { RpcContext } from '../../transport/rpc/service.ts';

/** How admitted work ended. Only 'succeeded' shows a `FairQueue` that the member is making progress. */
export type TaskOutcome = 'succeeded' | 'failed' | 'unused';

export interface CallContext extends RpcContext {
  /** The place of a write or large read in its `FairQueue`. The method may release it early. */
  permit?: { release(outcome: TaskOutcome): void };
  /** The authenticated user, set by `checkAuth`. While authentication is disabled, only a certificate names one. */
  caller?: Caller | undefined;
}

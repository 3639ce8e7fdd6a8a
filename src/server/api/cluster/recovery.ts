/** leasehold.v1.Cluster/EndRecovery, with which an operator ends the wait after a recovery. */

import { type Api, unary, write } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';

export function recoveryService({ member, headers }: Api): ServiceMethods {
  return {
    '/leasehold.v1.Cluster/EndRecovery': unary('EndRecovery', async (_request, ctx, bytes) => {
      await member.barrier(ctx);
      const { locksMs: leftMs } = member.recoveryWait;
      // The caller is root. The command has no caller, because only then does its entry name the right data format.
      const ownCtx = { peer: ctx.peer, metadata: ctx.metadata, signal: ctx.signal, timeoutMs: ctx.timeoutMs };
      if (leftMs > 0) await write(member, { type: 'shortenWait', leftMs: 0 }, 'done', ownCtx, bytes);
      return { header: headers.now(), leftMs };
    }),
  };
}

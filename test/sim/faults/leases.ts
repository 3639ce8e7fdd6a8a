/**
 * Faults aimed at leases: an operator freezes or unfreezes them, or a member applies so slowly that renewals overtake
 * entries.
 */

import type { FaultHandlers } from './injector.ts';
import type { FaultKind } from './kinds.ts';

const requestTimeoutMs = 1_000;

export const leaseFaults: FaultHandlers<Extract<FaultKind, 'freeze' | 'slowApply'>> = {
  slowApply: (ctx) => {
    ctx.member.applyStepMs = ctx.param('stepMs', 100);
    ctx.markInjected();
    ctx.finally(() => {
      ctx.member.applyStepMs = 0;
    });
  },
  freeze: ({ member, param, markInjected }) => {
    if (member.node === undefined) return;
    markInjected();
    const command = { type: 'freeze', forMs: param('ms', 1_000), by: 'ann', why: 'new switch' } as const;
    member.enqueue({ type: 'propose', command, timeoutMs: requestTimeoutMs, reply: () => undefined });
  },
};

/** What a member does after a restore or a forced recovery: it bumps the revision, which compacts all history. */
import { hasEffect } from '../history.ts';
import type { FaultHandlers } from './injector.ts';
import type { FaultKind } from './kinds.ts';

/** Long enough for a new cluster to elect a leader. */
const requestTimeoutMs = 5_000;

export const recoveryFaults: FaultHandlers<Extract<FaultKind, 'bump'>> = {
  bump: ({ member, param, markInjected }) => {
    if (member.node === undefined) return;
    member.enqueue({
      type: 'propose',
      command: { type: 'bump', revision: param('revision', 1.8e15), onlyIfPending: false },
      timeoutMs: requestTimeoutMs,
      reply: (response) => {
        if (response.type === 'outcome' && hasEffect(response.outcome)) markInjected();
      },
    });
  },
};

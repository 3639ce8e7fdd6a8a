/** Faults aimed at leases: an operator freezes or unfreezes them, or a member applies so slowly that renewals overtake entries. */
import type { FaultKind } from './fault-kinds.ts';
import type { StrikeTable } from './faults.ts';

const answerMsMax = 1_000;

export const leaseFaults: StrikeTable<Extract<FaultKind, 'freeze' | 'slowApply'>> = {
  slowApply: (s) => {
    s.member.applyStepMs = s.param('stepMs', 100);
    s.struck();
    s.finally(() => {
      s.member.applyStepMs = 0;
    });
  },
  freeze: ({ member, param, struck }) => {
    if (member.node === undefined) return;
    struck();
    const command = { type: 'freeze', forMs: param('ms', 1_000), by: 'ann', why: 'new switch' } as const;
    member.enqueue({ type: 'propose', command, timeoutMs: answerMsMax, reply: () => undefined });
  },
};

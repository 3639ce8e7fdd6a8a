/**
 * An operator's alarm is stored, loaded at a restart, and then disarmed (D1, D3). The alarms of a full disk are never
 * stored.
 */
import type { SimMember } from '../cluster/member.ts';
import { startWithLeader } from './steps.ts';

export function alarmChangesAfterRestart(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  const follower = sim.members.find((each) => each !== leader) as SimMember;
  for (const action of ['activate', 'deactivate'] as const) {
    const command = { type: 'alarm', action, member: leader.id, kind: 'noSpace' } as const;
    leader.enqueue({ type: 'propose', command, timeoutMs: 5_000, reply: () => undefined });
    sim.run(3_000);
    follower.crash();
    follower.start();
    sim.run(1_000);
  }
}

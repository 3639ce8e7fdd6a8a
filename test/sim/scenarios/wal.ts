/**
 * Scripted damage to a follower's WAL. At each start, `SimMember` checks that no synced entry is lost unnoticed (R13,
 * S1).
 */
import { Prng } from '../../../src/base/prng.ts';
import type { SimMember } from '../cluster/member.ts';
import { flipOldBit } from '../faults/corruption.ts';
import { Violation } from '../violation.ts';
import { callAndWait, put, startWithLeader } from './steps.ts';

/** A bit flips in a group that has later ones, and that the backend may not reflect yet. */
export function corruptGroupBeforeOthers(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  const follower = sim.members.find((each) => each !== leader) as SimMember;
  for (let n = 0; n < 5; n++) callAndWait(sim, follower, put(`k${n}`));
  follower.crash();
  if (!flipOldBit(follower.disks, new Prng(BigInt(seed)))) throw new Error('invalid scenario: the WAL has one group');
  follower.mayBeCorrupt = true;
  follower.start();
}

/** The power fails again and again during a write, and sometimes during the repair that follows. */
export function powerFailsDuringWrites(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  const follower = sim.members.find((each) => each !== leader) as SimMember;
  for (let n = 0; n < 30; n++) {
    if (callAndWait(sim, follower, put(`synced${n}`)).outcome !== 'ok') {
      throw new Violation('V1', 'a put through a restarted member fails');
    }
    follower.diskStalledUntilMs = sim.nowMs + 50;
    callAndWait(sim, leader, put(`torn${n}`));
    follower.crash();
    follower.start();
    sim.run(300);
  }
}

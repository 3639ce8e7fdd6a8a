/**
 * Flips a bit in a running member's memory, and simulates an operator who disarms the resulting alarm. Only the digest
 * sums are changed, so all other checks still apply to the member.
 */
import { internalCaller } from '../../../src/core/store/commands/caller.ts';
import type { Simulation } from '../simulation.ts';
import type { FaultHandlers } from './injector.ts';
import type { FaultKind } from './kinds.ts';

const pollIntervalMs = 50;

export const stateFaults: FaultHandlers<Extract<FaultKind, 'stateFlip'>> = {
  stateFlip: (ctx) => {
    const { member, sim, prng } = ctx;
    const { node } = member;
    const damaged = sim.members.filter((each) => each !== member && each.damaged);
    if (node === undefined || member.backendLost || 2 * (damaged.length + 1) >= sim.members.length) return;
    const { lanes } = node.machine.alarms.records.sum;
    const lane = prng.below(lanes.length);
    lanes[lane] = (lanes[lane] as number) ^ (1 << prng.below(32));
    member.isMemoryCorrupt = true;
    // The backend may be written with the wrong digest before the flip is detected.
    member.mayBeCorrupt = true;
    ctx.markInjected();
    keepDisarmingAlarms(sim);
  },
};

function keepDisarmingAlarms(sim: Simulation): void {
  if (sim.disarming) return;
  sim.disarming = true;
  const poll = (): void => {
    const { leader } = sim;
    for (const { member, kind } of leader?.node?.machine.alarms.list() ?? []) {
      if (kind === 'corrupt') {
        leader?.enqueue({
          type: 'propose',
          command: { type: 'alarm', action: 'deactivate', member, kind },
          caller: internalCaller,
          timeoutMs: 1_000,
          reply: () => undefined,
        });
      }
    }
    sim.timeline.after(pollIntervalMs, poll);
  };
  poll();
}

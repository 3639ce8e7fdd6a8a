/**
 * Tests that healing ends every kind of fault.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { createFaultFreeSim } from '../scenarios/fault-free.ts';
import { faultKinds } from './kinds.ts';

test.each(faultKinds)('%s has no further effect after healing', (kind) => {
  const sim = createFaultFreeSim(7n, 3);
  expect(sim.runUntil(() => sim.leader?.node?.raft.ownTermCommitted === true, 10_000)).toBe(true);
  const { members, network, faults } = sim;
  const params = { to: 1, times: 20, onMs: 200, againMs: 400, ageMs: 3_000, order: 3, mask: 1, n: 2, client: 0 };
  faults.inject({ atMs: sim.nowMs, kind, target: 'all', forMs: 5_000, params });
  sim.run(300);
  faults.heal(members);
  const crashes = members.map((member) => member.crashes);
  for (let i = 0; i < 150; i++) {
    sim.run(100);
    expect(members.some(({ paused }) => paused)).toBe(false);
    for (let from = 0; from < network.endpointCount; from++) {
      for (let to = 0; to < network.endpointCount; to++) {
        expect(network.link(from, to)).toMatchObject({ cuts: 0, clogs: 0, quality: undefined });
      }
    }
  }
  expect(members.map((member) => member.crashes)).toEqual(crashes);
});

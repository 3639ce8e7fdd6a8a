/**
 * One owner fills the space in a random way, on a simulated cluster that meanwhile restarts members and changes its
 * leader. Another team must still get its locks, jobs and partitions (A4), and the sizes must be those of the keys.
 */
import { Prng } from '../../../../src/base/prng.ts';
import type { Node } from '../../../../src/core/node/node.ts';
import type { ProposalResponse } from '../../../../src/core/node/requests/response.ts';
import type { TeamSize } from '../../../../src/core/node/space/shares.ts';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';
import type { RangeResult } from '../../../../src/core/store/commands/outcome.ts';
import { fail } from '../../../sim/checks/fail.ts';
import { allChecks } from '../../../sim/run.ts';
import { emptyFaultPlan } from '../../../sim/scenarios/fault-free.ts';
import { Simulation } from '../../../sim/simulation.ts';
import { del, put, range } from '../../state/support/commands.ts';

const quotaBytes = 200_000;
const users = { big: 'big@team-7801-1-00000000000a', quiet: 'quiet@team-7802-1-00000000000b' };
const bigLease = (serial: number): bigint => 0x7801_0000_0000_0000n + BigInt(serial);
const quietLease = (serial: number): bigint => 0x7802_0000_0000_0000n + BigInt(serial);
const value = 'v'.repeat(1_000);

/** The commands with which `big` fills the space, by their serial number. */
const fillers: Readonly<Record<string, (serial: number) => readonly Command[]>> = {
  data: (serial) => [put(`big/${serial}`, value)],
  locks: (serial) => [put(`big/${serial}/${bigLease(0).toString(16)}`, value, { lease: bigLease(0) })],
  dataAndJobs: (serial) => [put(`big/${serial}`, value), put(`big/once:${serial}:record`, value)],
  leases: (serial) =>
    Array.from({ length: 20 }, (_, n) => ({ type: 'grant', id: bigLease(20 * serial + n), ttlMs: 1e7 })),
  overwrites: () => [put('big/same', value)],
  longNames: (serial) => [put(`big/${serial}${value}`, '')],
  noTeam: (serial) => [put(`shared/${serial}`, value)],
  burst: (serial) => Array.from({ length: 60 }, (_, n) => put(`big/${serial}-${n}`, value.repeat(5))),
};

export function fillSpace(seed: number): void {
  const random = new Prng(seed, 'teams');
  const kinds = Object.entries(fillers);
  const [kind, filler] = kinds[seed % kinds.length] as (typeof kinds)[number];
  const limitsHistory = Math.floor(seed / kinds.length) % 2 === 0;
  const sim = new Simulation(emptyFaultPlan(BigInt(seed), 3), { observe: allChecks, quotaBytes, limitsHistory });
  const settle = (): void => {
    sim.runUntil(() => sim.leader?.node?.status().isPrimary === true, 20_000);
    sim.run(1_000);
  };
  const proposeAll = (commands: readonly Command[]): string[] => {
    const responses: ProposalResponse[] = [];
    const member = random.pick(sim.members);
    for (const command of commands) {
      member.enqueue({ type: 'propose', command, timeoutMs: 5_000, reply: (response) => responses.push(response) });
    }
    sim.runUntil(() => responses.length === commands.length, 6_000);
    return responses.map((each) => (each.type === 'unavailable' ? each.reason : each.outcome.ok ? 'ok' : 'rejected'));
  };
  const require = (what: string, ...commands: Command[]): void => {
    for (const [result] of commands.map((command) => proposeAll([command]))) {
      if (result !== 'ok') fail('A4', `${what} got ${result} beside ${kind}, with limitsHistory ${limitsHistory}`);
    }
  };
  settle();
  // The keys are older than their teams, and the quiet team may be the larger one.
  const quietKeys = [1, 100, 20][Math.floor(seed / (2 * kinds.length)) % 3] as number;
  for (let serial = 0; serial < quietKeys; serial++) require('the first data', put(`quiet/${serial}`, value));
  require('the set-up', put('big/old', value), put('big/gone', value), del('big/gone'));
  for (const user of random.chance(0.5) ? [users.big, users.quiet] : [users.quiet, users.big]) {
    require('a team', authChange('addUser', { user }));
  }
  require('the set-up', { type: 'grant', id: bigLease(0), ttlMs: 1e7 });

  for (let serial = 1; serial < 400 && proposeAll(filler(serial)).includes('ok'); serial++);
  // Without compaction, each deletion takes space too.
  if (kind === 'longNames' && !limitsHistory) require('a deletion', del('big/', 'big0'));
  for (const member of sim.members) {
    if (random.chance(0.5)) member.restart(100);
    sim.run(200);
    settle();
  }
  sim.run(2_000);

  const lease = quietLease(1);
  require('a lease', { type: 'grant', id: lease, ttlMs: 1e7 });
  require('a lock', put(`quiet/invoice/42/${lease.toString(16)}-1`, '{}', { lease }));
  require('a job', put('quiet/once:report:record', '{}'));
  require('a partition', put(`quiet/partitions:a/4/instance:${lease.toString(16)}`, '{}', { lease }));
  if (quietKeys === 1 && kind !== 'burst') require('a small team', put('quiet/0', value));
  sim.run(500);

  for (const { node } of sim.members) {
    const { machine, space } = node as Node;
    const read = (from: string, to: string) => (machine.range(range(from, to)) as RangeResult).kvs;
    for (const [team, leaseBits] of [
      ['big', 0x7801n],
      ['quiet', 0x7802n],
    ] as const) {
      const kvs = read(`${team}/`, `${team}0`);
      const slots = Array.from({ length: machine.lessor.slotCount }, (_, slot) => slot);
      const leases = slots.filter(
        (slot) => machine.lessor.isLive(slot) && machine.lessor.idAt(slot) >> 48n === leaseBits,
      );
      const liveBytes = kvs.reduce((sum, kv) => sum + 64 + kv.key.length + kv.value.length, 64 * leases.length);
      const size = space.teamSizes.find((each) => each.team === team) as TeamSize;
      const bytes = size.dataBytes + size.coordinationBytes;
      if (limitsHistory ? bytes !== liveBytes : bytes < liveBytes) fail('A4', `${team} has ${liveBytes}, not ${bytes}`);
    }
    const tombstoneBytes = read('\0', '\0').reduce((sum, kv) => sum + 64 + kv.key.length, 0);
    const counted = machine.teamUsage.retainedBytes + machine.lessor.sizeBytes + machine.users.sizeBytes;
    if (counted !== machine.sizeBytes + tombstoneBytes) fail('A4', 'the accounts do not add up to the state');
  }
}

/** Compares txns that grant leases with the model (L18). The mutation tests use this; the model test covers more. */
import { Prng } from '../../../../src/base/prng.ts';
import { decodeMembership } from '../../../../src/core/raft/confchange/membership.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { isEqual, show } from '../../../sim/checks/equal.ts';
import { fail } from '../../../sim/checks/fail.ts';
import { del, MachineDriver, put, randomLog, txn } from './commands.ts';
import { Model } from './model.ts';

export function checkTxnLeases(seed: number): void {
  const driver = new MachineDriver(new StateMachine());
  driver.do({ ...txn([], [put('a', '', { lease: 1n })]), leases: [{ id: 1n, ttlMs: 5_000 }] });
  driver.do(txn([], [del('a'), put('b', '', { lease: 1n })]));
  if (driver.machine.lessor.keysOf(1n).length !== 1) fail('L18', 'a lease was removed despite its new key');
  const machine = new StateMachine();
  const model = new Model();
  for (const { entry, applied } of randomLog(new Prng(seed, 'leased txns'), machine, 150)) {
    if (entry.kind === 'configuration') model.applyMembership(decodeMembership(entry.payload));
    for (const { command } of applied) model.apply(command, entry.term);
    const expected = [...model.leases.keys()].sort((a, b) => (a < b ? -1 : 1));
    if (!isEqual(machine.leases(), expected)) {
      fail('L18', `entry ${entry.index}: leases ${show(machine.leases())}, must be ${show(expected)}`);
    }
  }
}

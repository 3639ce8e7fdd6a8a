/** Tests the leases that a transaction grants for its puts (L18). */
import { expect, test } from 'vitest';
import type { Revocation } from '../../../src/core/lessor/apply.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { Txn } from '../../../src/core/store/commands/command.ts';
import { compare, del, MachineDriver, put, txn } from '../state/support/commands.ts';
import { FakeBackend } from '../state/support/fake-backend.ts';

const withLeases = (command: Txn, ...ids: bigint[]): Txn => ({
  ...command,
  leases: ids.map((id) => ({ id, ttlMs: 5_000 })),
});

function setup(): { readonly machine: StateMachine; readonly driver: MachineDriver; readonly revoked: bigint[] } {
  const machine = new StateMachine();
  const revoked: bigint[] = [];
  const noop = (): void => undefined;
  const onRevoked = (slot: number, _: Revocation): void => void revoked.push(machine.lessor.idAt(slot));
  return {
    machine,
    revoked,
    driver: new MachineDriver(machine, { onGranted: noop, onRevoked, onCheckpointed: noop, onCleared: noop }),
  };
}

test('only the leases of the chosen branch are granted, and none if the transaction is rejected', () => {
  const { machine, driver } = setup();
  const ifNew = [compare('k', 'create', 'equal', 0)];
  const claim = (id: bigint) =>
    withLeases(txn(ifNew, [put('k', '', { lease: id })], [put('other', '', { lease: 99n })]), id, 99n, 98n);
  expect(driver.do(claim(1n))).toMatchObject({ ok: true, revision: 2 });
  expect(machine.leases()).toEqual([1n]);
  expect(driver.do(claim(1n))).toMatchObject({ ok: true, revision: 3 });
  expect(machine.leases()).toEqual([1n, 99n]);
  expect(
    driver.do(withLeases(txn([], [put('x', '', { lease: 5n }), put('x2', '', { lease: 1n })]), 5n, 1n)),
  ).toMatchObject({
    reason: 'leaseExists',
  });
  expect(machine.leases()).toEqual([1n, 99n]);
});

test('the lease is revoked once, after the command that removes its last key, also after a restart', () => {
  const { machine, driver, revoked } = setup();
  driver.do(withLeases(txn([], [put('a', '', { lease: 1n }), put('b', '', { lease: 1n })]), 1n));
  driver.do(put('a', ''));
  expect(machine.leases()).toEqual([1n]);
  // The lease has no key between these two operations.
  driver.do(txn([], [del('b'), put('c', '', { lease: 1n })]));
  expect(machine.leases()).toEqual([1n]);
  const backend = new FakeBackend();
  backend.write(machine.takeBackendBatch() as never);
  const loaded = backend.load();
  expect(loaded.lessor.grantedMsAt(loaded.lessor.slotOf(1n))).toBe(5_000);
  for (const each of [driver, new MachineDriver(loaded)]) each.do(put('c', ''));
  expect([machine.leases(), loaded.leases()]).toEqual([[], []]);
  expect(loaded.digest()).toBe(machine.digest());
  expect(revoked).toEqual([1n]);
  driver.do({ type: 'grant', id: 2n, ttlMs: 5_000 });
  driver.entry(put('d', '', { lease: 2n }), del('d'));
  expect(machine.leases()).toEqual([2n]);
});

test('an expiry revokes the lease only once', () => {
  const { machine, driver, revoked } = setup();
  driver.do(withLeases(txn([], [put('a', '', { lease: 1n })]), 1n));
  const stamp = machine.lessor.stampAt(machine.lessor.slotOf(1n));
  for (let i = 0; i < 2; i++) driver.do({ type: 'expire', term: 1, leases: [{ id: 1n, stamp }] });
  expect([machine.leases(), revoked, machine.keyCount]).toEqual([[], [1n], 0]);
});

/** Checks paginated lease listing under concurrent grants and revokes (L15). */
import { Prng } from '../../../../src/base/prng.ts';
import type { LeaseSearch } from '../../../../src/core/lessor/search.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { toInterval } from '../../../../src/core/store/mvcc/key-index.ts';
import { fail } from '../../../sim/checks/fail.ts';
import { MachineDriver, put } from './commands.ts';

/** More than one step can scan. */
const initialLeases = 9_000;

/** Reads all pages, changing leases between steps, and throws on a violation. Odd seeds search by key range. */
export function checkLeaseListing(seed: number): void {
  const prng = new Prng(seed, 'listed');
  const driver = new MachineDriver(new StateMachine(seed));
  const live = new Set<bigint>();
  const revokedBefore = new Set<bigint>();
  const grant = (): void => {
    const id = BigInt.asIntN(64, (BigInt(prng.below(2 ** 32)) << 32n) | BigInt(prng.below(2 ** 32))) || 1n;
    if (live.has(id)) return;
    live.add(id);
    revokedBefore.delete(id);
    driver.entry({ type: 'grant', id, ttlMs: 1_000 }, put(`k${id}`, '', { lease: id }));
  };
  const revoke = (id: bigint): void => {
    live.delete(id);
    driver.do({ type: 'revoke', id });
  };
  while (live.size < initialLeases) grant();
  for (const id of [...live].slice(0, 500)) {
    revoke(id);
    revokedBefore.add(id);
  }
  const alwaysLive = new Set(live);
  const found = new Set<bigint>();
  const interval = seed % 2 === 1 ? toInterval('k', 'l') : undefined;
  let search: LeaseSearch = { interval, after: 0n, countMax: 2_000, withoutKeys: false, keysMax: 1 };
  do {
    const steps = driver.machine.findLeases(search);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) {
      grant();
      const id = prng.pick([...live]);
      alwaysLive.delete(id);
      revoke(id);
    }
    for (const { id } of step.value.leases) {
      if (found.has(id)) fail('L15', `lease ${id} is in two pages`);
      if (revokedBefore.has(id)) fail('L15', `lease ${id} was revoked before the first page`);
      found.add(id);
    }
    search = { ...search, after: step.value.next };
  } while (search.after !== 0n);
  for (const id of alwaysLive) if (!found.has(id)) fail('L15', `lease ${id} was always live, but is in no page`);
}

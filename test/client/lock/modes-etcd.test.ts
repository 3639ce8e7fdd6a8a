/**
 * Lock modes, jobs and the other lock calls on a real etcd, whose Lock service is the mutex of its Go client.
 * @module-tag etcd
 */
import { afterAll, afterEach, beforeAll } from 'vitest';
import { startEtcd } from '../../support/etcd-cluster.ts';
import { referenceEtcd } from '../../support/etcd-programs.ts';
import { testLockCalls } from './calls.ts';
import { LockFixture } from './fixture.ts';
import { testLockModes } from './modes.ts';

let fixture: LockFixture;
beforeAll(async () => {
  if (referenceEtcd !== undefined) {
    fixture = new LockFixture(Object.assign(await startEtcd([], 1), { kind: 'etcd' as const }));
  }
});
afterEach(() => fixture?.closeClients());
afterAll(() => fixture?.stop());

testLockModes(() => fixture);
testLockCalls(() => fixture);

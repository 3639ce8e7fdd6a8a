/**
 * Semaphores and read-write locks on a real etcd, whose Lock service is the mutex of its Go client.
 * @module-tag etcd
 */
import { afterAll, afterEach, beforeAll } from 'vitest';
import { EtcdCluster } from '../../support/etcd-cluster.ts';
import { judge } from '../../support/etcd-programs.ts';
import { Hall } from './hall.ts';
import { testLockModes } from './modes.ts';

let hall: Hall;
beforeAll(async () => {
  if (judge !== undefined) hall = new Hall(Object.assign(await EtcdCluster.start([], 1), { kind: 'etcd' as const }));
});
afterEach(() => hall?.closeClients());
afterAll(() => hall?.stop());

testLockModes(() => hall);

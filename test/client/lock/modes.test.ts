/** Semaphores and read-write locks on a member process. */
import { afterAll, afterEach, beforeAll } from 'vitest';
import { Hall } from './hall.ts';
import { testLockModes } from './modes.ts';

let hall: Hall;
beforeAll(async () => {
  hall = await Hall.start();
});
afterEach(() => hall.closeClients());
afterAll(() => hall.stop());

testLockModes(() => hall);

/** Tests semaphores and read-write locks against a real member. */
import { afterAll, afterEach, beforeAll } from 'vitest';
import { LockFixture } from './fixture.ts';
import { testLockModes } from './modes.ts';

let fixture: LockFixture;
beforeAll(async () => {
  fixture = await LockFixture.start();
});
afterEach(() => fixture.closeClients());
afterAll(() => fixture.stop());

testLockModes(() => fixture);

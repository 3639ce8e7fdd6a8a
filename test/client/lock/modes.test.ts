/** Tests lock modes, jobs and the other lock calls against a real member. */
import { afterAll, afterEach, beforeAll } from 'vitest';
import { testLockCalls } from './calls.ts';
import { LockFixture } from './fixture.ts';
import { testLockModes } from './modes.ts';

let fixture: LockFixture;
beforeAll(async () => {
  fixture = await LockFixture.start();
});
afterEach(() => fixture.closeClients());
afterAll(() => fixture.stop());

testLockModes(() => fixture);
testLockCalls(() => fixture);

/** Tests `leasectl lease freeze` and `lease thaw`. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Fixture } from '../../../server/api/wire-client.ts';
import { runLeasectl } from '../run-leasectl.ts';

let fixture: Fixture;
beforeAll(async () => {
  fixture = await Fixture.start();
});
afterAll(() => fixture.stop());

const run = (...words: string[]) => runLeasectl(['--endpoints', `127.0.0.1:${fixture.port}`, 'lease', ...words]);
const frozenMs = () => fixture.member.state.scalars.get('frozenMs');

test('freeze prints a warning and records its reason, and thaw ends it', async () => {
  const { code, out } = await run('freeze', '20m', '--why=new switch');
  expect([code, out]).toEqual([
    0,
    expect.stringContaining('lease expiry is suspended for 20m0s; failed holders are not replaced'),
  ]);
  expect(fixture.member.proposed.at(-1)).toMatchObject({ type: 'freeze', forMs: 1_200_000, why: 'new switch' });
  expect(frozenMs()).toBe(1_200_000);
  expect(await run('thaw')).toEqual({ code: 0, out: 'lease expiry resumed\n', err: '' });
  expect(frozenMs()).toBe(0);
});

test('rejects a missing, invalid or excessive duration', async () => {
  expect((await run('freeze')).code).toBe(128);
  expect((await run('freeze', 'soon')).err).toContain('write 20m');
  expect((await run('freeze', '2h')).err).toContain('an hour at most');
  expect(frozenMs()).toBe(0);
});

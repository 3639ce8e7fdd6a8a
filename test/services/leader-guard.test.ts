/** Streams that require a leader and are opened during an election. */
import { expect, onTestFinished, test } from 'vitest';
import { bytes, Fixture } from './wire-client.ts';

test('a watch that requires a leader is admitted for one election timeout after the leader is lost', async () => {
  const fixture = await Fixture.start();
  onTestFinished(() => fixture.stop());
  const { member } = fixture;
  const turnAt = (hostMs) => member.notes.look(member.leader, { hostMs, stalledMs: 0 });
  const watch = () => fixture.client().watch({ hasleader: 'true' });
  turnAt(0);
  member.leader = 0n;
  turnAt(5_000);
  turnAt(5_999);
  const reopened = watch();
  reopened.send({ createRequest: { key: bytes('a') } });
  expect((await reopened.next()).created).toBe(true);
  turnAt(6_000);
  expect(await watch().raw.status).toEqual({ code: 14, text: 'etcdserver: no leader' });
});

/** Tests the validation of the client API version, and the methods that a learner serves. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { tempDir } from '../../../support/temp.ts';
import { runLeasectl } from '../../../tools/cli/run-leasectl.ts';
import { bytes, Fixture, type WireClient } from '../wire-client.ts';

let fixture: Fixture;
let client: WireClient;
beforeEach(async () => {
  fixture = await Fixture.start();
  client = fixture.client();
});
afterEach(() => fixture.stop());

const range = (serializable: boolean) => wire.RangeRequest.encode({ key: bytes('a'), serializable });

test('a learner serves status, snapshots and serializable reads, and rejects the rest with the code that the client version expects', async () => {
  fixture.member.isLearner = true;
  const text = 'etcdserver: rpc not supported for learner';
  for (const [version, code] of [
    ['3.4', 14],
    ['3.5', 14],
    ['3.6', 9],
    ['3.7', 9],
    ['3.50', 9],
    ['unknown', 9],
  ] as const) {
    const metadata = { 'client-api-version': version };
    expect(await client.raw('/etcdserverpb.KV/Range', range(false), metadata), version).toEqual({ code, text });
    expect(await client.watch(metadata).raw.status, version).toEqual({ code, text });
  }
  expect(await client.raw('/etcdserverpb.Lease/LeaseLeases', bytes(''))).toEqual({ code: 9, text });
  expect(await client.raw('/etcdserverpb.KV/Range', range(true))).toBeInstanceOf(Uint8Array);
  expect(await client.raw('/etcdserverpb.Maintenance/Status', bytes(''))).toBeInstanceOf(Uint8Array);
  expect(await client.raw('/grpc.health.v1.Health/Check', bytes(''))).toBeInstanceOf(Uint8Array);
  const snapshot = client.serverStream('/etcdserverpb.Maintenance/Snapshot', bytes(''));
  expect(wire.SnapshotResponse.decode(await snapshot.next()).version).toBe('3.7.0');
});

test('a learner reports its release, and is backed up only while it is up to date', async () => {
  const { member, port } = fixture;
  const status = { ...member.status(), isLearner: true };
  Object.assign(member, { isLearner: true, status: () => status, snapshotData: { pieces: [Buffer.alloc(4096)] } });
  expect(await client.raw('/leasehold.v1.Cluster/Look', bytes(''))).toBeInstanceOf(Uint8Array);
  const backUp = () =>
    runLeasectl(['snapshot', 'backup', tempDir('leasehold-learner-'), `--endpoints=127.0.0.1:${port}`]);
  expect(await backUp()).toMatchObject({ code: 0, err: '' });
  member.lacksSpace = true;
  member.catchUp.update();
  expect((await backUp()).err).toContain('this learner may be out of date');
});

test('a version that is not UTF-8 is rejected', async () => {
  const path = '/v3/kv/range';
  const send = async (version: string) => {
    const headers = { 'grpc-metadata-client-api-version': version };
    const response = await fetch(`http://127.0.0.1:${fixture.port}${path}`, {
      method: 'POST',
      headers,
      body: '{"key":"YQ=="}',
    });
    return response.status === 200 ? 'accepted' : ((await response.json()) as { message: string }).message;
  };
  expect(await send('3.7')).toBe('accepted');
  // The bytes of é.
  expect(await send('\xc3\xa9')).toBe('accepted');
  expect(await send('\xff')).toBe('etcdserver: invalid client api version');
});

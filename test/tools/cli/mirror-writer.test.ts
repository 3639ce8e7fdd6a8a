/** Tests the writes of `leasectl make-mirror` to its destination. */
import { expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { MirrorWriter } from '../../../src/tools/cli/mirror-writer.ts';
import { captureWarnings, setAlarm } from '../../client/alarms.ts';
import { isTxnDelete, isTxnPut, LateRequests } from '../../client/late-requests.ts';
import { simulated } from '../../client/simulated.ts';
import { ScriptedServer } from './scripted-server.ts';

const key = Buffer.from('a');
const put = (value: string) => [{ requestPut: { key, value: Buffer.from(value) } }];
const createWriter = ({ clientContext }: Client) => new MirrorWriter(clientContext, new AbortController().signal);

test.each([
  ['delete', isTxnDelete, [{ requestDeleteRange: { key } }]],
  ['put', isTxnPut, put('second')],
])('a late copy of a %s does not undo a later put', async (_, matches, operations) => {
  await using cluster = await TestCluster.start({ members: 1 });
  await using late = new LateRequests(cluster);
  await cluster.until(async () => {
    const writer = createWriter(late.client);
    await writer.write(put('first'));
    late.delay(matches);
    await writer.write(operations);
    await writer.write(put('last'));
    await late.deliver();
    expect((await late.client.get('a'))?.text).toBe('last');
  });
});

test('waits for an alarm at the destination to clear', () =>
  simulated(async ({ cluster, client, other }) => {
    const warnings = captureWarnings();
    await setAlarm(other, 'NOSPACE', 'ACTIVATE');
    const written = createWriter(client).write(put('late'));
    await cluster.advance('20s');
    await setAlarm(other, 'NOSPACE', 'DEACTIVATE');
    await written;
    expect((await other.get('a'))?.text).toBe('late');
    expect(warnings).toEqual([expect.stringMatching(/^a write to the destination .*space exceeded/)]);
  }));

test('overwrites what others have written to the destination', () =>
  simulated(async ({ client, other }) => {
    const writer = createWriter(client);
    for (const value of ['first', 'second']) {
      await other.put('a', 'foreign');
      await writer.write(put(value));
      expect((await other.get('a'))?.text).toBe(value);
    }
  }));

test.each([
  { code: 7, details: 'etcdserver: permission denied' },
  { code: 3, details: 'etcdserver: request is too large' },
])('writes once without compares if they cause "$details"', async (rejection) => {
  const hasCompares = (request: Record<string, unknown>) => ((request['compare'] ?? []) as unknown[]).length > 0;
  const timedOut = { code: 14, details: 'etcdserver: request timed out' };
  const server = await ScriptedServer.start({ Txn: (request) => (hasCompares(request) ? rejection : timedOut) });
  try {
    await using client = new Client({ endpoints: [server.endpoint], timeout: '1m' });
    await expect(createWriter(client).write(put('x'))).rejects.toMatchObject({ mayHaveApplied: true });
    expect(server.requests.map(({ request }) => hasCompares(request))).toEqual([true, false]);
  } finally {
    server.stop();
  }
});

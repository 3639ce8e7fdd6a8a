/** When a new cluster with etcd's flags must assume that locks of an earlier one are held (S16). */
import { mkdtempSync, readdirSync, rmSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { EarlierCluster } from '../../../src/server/bootstrap/earlier-cluster.ts';

function prepareMachine() {
  const folder = mkdtempSync(join(tmpdir(), 'earlier-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const defaults = {
    bumpRevisionIfNew: true,
    dataDir: 'data',
    listenClientUrls: [{ host: 'localhost' }],
    listenClientHttpUrls: [],
    listenPeerUrls: [{ host: '127.0.0.1' }],
  };
  const start = (config = {}, clusterId = 1n) => new EarlierCluster({ ...defaults, ...config }, clusterId, folder);
  return { folder, start };
}

const everywhere = [{ host: '0.0.0.0' }];

test.each([
  [{}, false],
  [{ listenClientUrls: everywhere }, true],
  [{ listenClientHttpUrls: everywhere }, true],
  [{ listenPeerUrls: everywhere }, true],
  [{ listenClientUrls: everywhere, clusterFile: {} }, false],
  [{ listenClientUrls: everywhere, bumpRevisionIfNew: false }, false],
  [{ listenClientUrls: everywhere, recoveryWaitMs: 0 }, false],
  [{ recoveryWaitMs: 5_000 }, true],
])('on a new machine, with %j: %s', (config, mayHaveLocks) => {
  expect(prepareMachine().start(config).mayHaveLocks).toBe(mayHaveLocks);
});

test('on loopback, leases of the last minute count for the same cluster ID or directory', async () => {
  const { folder, start } = prepareMachine();
  start().recordLeases();
  await expect.poll(() => readdirSync(folder)).toHaveLength(2);
  const starts = [start({ dataDir: 'other' }), start({}, 2n), start({ dataDir: 'other' }, 2n)];
  expect(starts.map(({ mayHaveLocks }) => mayHaveLocks)).toEqual([true, true, false]);

  const old = readdirSync(folder);
  const earlier = new Date(Date.now() - 70_000);
  for (const name of old) utimesSync(join(folder, name), earlier, earlier);
  expect(start().mayHaveLocks).toBe(false);
  starts[2].recordLeases();
  await expect.poll(() => readdirSync(folder).filter((name) => old.includes(name))).toEqual([]);
});

test('without a folder for the marker, locks may always be held', () => {
  const { folder, start } = prepareMachine();
  rmSync(folder, { recursive: true });
  expect(start().mayHaveLocks).toBe(true);
});

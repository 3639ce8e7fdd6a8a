/** How long a new cluster with etcd's flags waits for the locks of an earlier one (S16). */
import { mkdtempSync, readdirSync, rmSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { EarlierCluster } from '../../../src/server/bootstrap/earlier-cluster.ts';

function prepareMachine() {
  const folder = mkdtempSync(join(tmpdir(), 'earlier-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const defaults = {
    bumpRevisionIfNew: true,
    dataDir: 'data',
    listenClientUrls: [{ host: 'localhost', port: 2379 }],
    listenClientHttpUrls: [],
    listenPeerUrls: [{ host: '127.0.0.1' }],
  };
  const start = (config = {}, clusterId = 1n) => new EarlierCluster({ ...defaults, ...config }, clusterId, folder);
  return { folder, start };
}

const everywhere = [{ host: '0.0.0.0', port: 2379 }];

function lessorWith(ttlMs) {
  const { lessor } = new StateMachine();
  lessor.grant(1n, ttlMs);
  return lessor;
}

test.each([
  [{}, 0],
  [{ listenClientUrls: everywhere }, 15_000],
  [{ listenClientHttpUrls: everywhere }, 15_000],
  [{ listenPeerUrls: everywhere }, 15_000],
  [{ listenClientUrls: everywhere, clusterFile: {} }, 0],
  [{ listenClientUrls: everywhere, bumpRevisionIfNew: false }, 0],
  [{ listenClientUrls: everywhere, recoveryWaitMs: 0 }, 0],
  [{ recoveryWaitMs: 5_000 }, 5_000],
])('on a new machine, with %j: %i ms', (config, waitMs) => {
  expect(prepareMachine().start(config).waitMs).toBe(waitMs);
});

test('the longest TTL of a member with the same cluster ID, directory or port counts until it has passed', async () => {
  const { folder, start } = prepareMachine();
  const [otherDir, otherPort] = [{ dataDir: 'other' }, { listenClientUrls: [{ host: 'localhost', port: 4000 }] }];
  const unrelated = start({ ...otherDir, ...otherPort }, 2n);
  start().recordLeases(lessorWith(55_000));
  const successors = () => [start({ ...otherDir, ...otherPort }), start(otherPort, 2n), start(otherDir, 2n)];
  await expect.poll(() => Math.min(...successors().map(({ waitMs }) => waitMs))).toBeGreaterThan(30_000);
  expect(start({ ...otherDir, ...otherPort }, 2n).waitMs).toBe(0);

  const old = readdirSync(folder);
  const earlier = new Date(Date.now() - 70_000);
  for (const name of old) utimesSync(join(folder, name), earlier, earlier);
  expect(start().waitMs).toBe(0);
  unrelated.recordLeases(lessorWith(2_000));
  await expect.poll(() => readdirSync(folder).filter((name) => old.includes(name))).toEqual([]);
});

test('without a folder for the markers, it always waits', () => {
  const { folder, start } = prepareMachine();
  rmSync(folder, { recursive: true });
  expect(start().waitMs).toBe(15_000);
});

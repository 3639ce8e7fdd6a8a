/**
 * Instances of this release and of the previous one share a schedule, on this release and on etcd 3.7.
 * @module-tag slow
 */
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { Client } from '../../../src/client/client.ts';
import { buildTimeoutMs } from '../../support/build-release.ts';
import { startEtcd } from '../../support/etcd-cluster.ts';
import { historyMissing, previousClient } from './previous-release.ts';

const soon = { timeout: 60_000 };

async function startLeasehold() {
  const cluster = await ProcessCluster.start({ members: 1, proxied: false });
  await cluster.ready(60_000);
  return cluster;
}

for (const [server, start, tags] of [
  ['leasehold', startLeasehold, []],
  ['etcd', () => startEtcd([], 1), ['etcd']],
]) {
  const options = { tags, timeout: buildTimeoutMs + 120_000 };
  test(`F14: both releases run every time of one schedule once, on ${server}`, options, async ({ skip }) => {
    skip(historyMissing !== undefined, historyMissing);
    const libraries = { previous: previousClient(), current: Client };
    const cluster = await start();
    onTestFinished(() => cluster.stop());
    const runs = [];
    const errors = [];
    async function open(release) {
      const client = new libraries[release]({ endpoints: cluster.endpoints });
      const onError = (error, { kind }) => kind === 'failed' || errors.push(error);
      const settings = { cron: '* * * * * *', catchUp: '1h', attempts: 2, onError };
      const schedule = await client.schedule('job', settings, ({ occurrence, attempt }) => {
        runs.push({ release, timeMs: Date.parse(occurrence), attempt });
        if (attempt === 1 && Date.parse(occurrence) % 5_000 === 0) throw new Error('the first attempt fails');
      });
      return () => schedule.close().then(() => client.close());
    }
    const awaitRuns = (count, from = runs.length) => expect.poll(() => runs.length, soon).toBeGreaterThan(from + count);

    // Each release runs alone, and beside the other.
    const closeFirst = await open('previous');
    await awaitRuns(1);
    const closeCurrent = await Promise.all([open('current'), open('current')]);
    await awaitRuns(5);
    await closeFirst();
    await awaitRuns(3);
    await using operator = new Client({ endpoints: cluster.endpoints });
    const job = operator.job('job');
    await expect(job.run({ at: new Date(runs[0].timeMs) })).rejects.toThrow(/has already succeeded|may have run/);
    const closeLast = await open('previous');
    await awaitRuns(5);
    await Promise.all(closeCurrent.map((close) => close()));
    await awaitRuns(3);
    // The previous release obeys this release's pause: two scheduled times pass without a start.
    await job.pause();
    const pausedMs = Date.now();
    await expect.poll(() => Date.now(), soon).toBeGreaterThan(pausedMs + 2_500);
    expect(runs.filter(({ timeMs }) => timeMs > pausedMs)).toEqual([]);
    await closeLast();

    const expected = [];
    for (let timeMs = runs[0].timeMs; expected.length < runs.length; timeMs += 1_000) {
      for (const attempt of timeMs % 5_000 === 0 ? [1, 2] : [1]) expected.push({ timeMs, attempt });
    }
    expect(runs).toMatchObject(expected.slice(0, runs.length));
    expect([new Set(runs.map(({ release }) => release)).size, errors]).toEqual([2, []]);
  });
}

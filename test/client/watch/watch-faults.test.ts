/**
 * Tests watches and views in virtual time under kills, partitions, compactions and slow consumers. Every watch must
 * deliver each revision once or resync, and every view must converge to the stored keys.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import type { Client, View, Watch } from '../../../src/client/client.ts';
import { LeaseError } from '../../../src/client/errors.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';

/** Rebuilds the state from a watch's events, and asserts their order. */
class Mirror {
  readonly values = new Map<string, string>();
  revision: bigint;
  resyncs = 0;

  constructor(from: bigint) {
    this.revision = from - 1n;
  }

  async read(watch: Watch, delay: () => Promise<void>): Promise<void> {
    for await (const event of watch) {
      if (event.type === 'resync') {
        expect(event.revision).toBeGreaterThanOrEqual(this.revision);
        this.values.clear();
        for (const { keyText, text } of event.items) this.values.set(keyText, text);
        this.resyncs++;
      } else {
        // Nobody else writes, and every write is one event of this range.
        expect(event.revision).toBe(this.revision + 1n);
        if (event.type === 'put') this.values.set(event.keyText, event.kv.text);
        else if (event.type === 'delete') this.values.delete(event.keyText);
      }
      this.revision = event.revision;
      await delay();
    }
  }
}

async function ignoreRetryable(call: Promise<unknown>): Promise<void> {
  try {
    await call;
  } catch (error) {
    if (!(error instanceof LeaseError) || !error.retryable) throw error;
  }
}

async function run(seed: number): Promise<{ readonly resyncs: number; readonly revisions: number }> {
  await using cluster = await TestCluster.start({ members: 3, seed });
  const prng = new Prng(BigInt(seed), 'faults of watches');
  return await cluster.until(
    async () => {
      const client = (): Client => cluster.client({ namespace: '/n/', timeout: '20s' });
      const writer = client();
      // Each client uses a single member, so that it is affected by that member's faults.
      const readers = cluster.endpoints.map((endpoint) => cluster.client({ namespace: '/n/', endpoints: [endpoint] }));
      const watches = readers.map((reader) => reader.watch({ all: true }));
      const mirrors: Mirror[] = [];
      const readings: Promise<void>[] = [];
      for (const [i, watch] of watches.entries()) {
        const mirror = new Mirror(await watch.started());
        mirrors.push(mirror);
        const delay = async (): Promise<void> => {
          if (i === 2 && prng.between(0, 20) === 0) await cluster.advance(prng.between(1, 500));
        };
        readings.push(mirror.read(watch, delay));
      }
      const views: View[] = [];
      for (const reader of readers) views.push(await reader.view({ all: true }, undefined, { timeout: '20s' }));
      for (let round = 0; round < 12; round++) {
        const member = prng.between(0, 2);
        const fault = prng.between(0, 2);
        if (fault === 0) cluster.kill(member);
        else if (fault === 1) cluster.isolate(member);
        for (let i = 0; i < 15; i++) {
          const key = `k${prng.between(0, 9)}`;
          await ignoreRetryable(writer.put(key, `${round}/${i}`));
          if (prng.between(0, 4) === 0) await ignoreRetryable(writer.delete(`k${prng.between(0, 9)}`));
        }
        if (prng.between(0, 2) === 0) {
          const { revision } = await writer.list('k0', { timeout: '60s' });
          await ignoreRetryable(writer.compact(revision));
        }
        if (fault === 0) cluster.restart(member);
        else cluster.heal();
        await cluster.advance(prng.between(0, 4_000));
      }
      const { items, revision } = await writer.list({ all: true }, { timeout: '60s' });
      const expected = items.map(({ keyText, text }) => [keyText, text]);
      for (let waited = 0; waited < 300 && mirrors.some((mirror) => mirror.revision < revision); waited++) {
        await cluster.advance(100);
      }
      for (const mirror of mirrors) {
        expect(mirror.revision).toBe(revision);
        expect([...mirror.values].sort()).toEqual(expected);
      }
      for (const view of views) expect(view.entries().map(({ keyText, text }) => [keyText, text])).toEqual(expected);
      for (const watch of watches) watch.close();
      await Promise.all(readings);
      return { resyncs: mirrors.reduce((sum, { resyncs }) => sum + resyncs, 0), revisions: Number(revision) };
    },
    { within: '1h' },
  );
}

const seeds = Number(process.env['WATCH_SEEDS'] ?? 4);

test(`watches converge under faults for ${seeds} seeds`, { timeout: 600_000 }, async () => {
  let resyncs = 0;
  for (let seed = 1; seed <= seeds; seed++) {
    try {
      const result = await run(seed);
      resyncs += result.resyncs;
      expect(result.revisions).toBeGreaterThan(150);
    } catch (error) {
      throw new Error(`seed ${seed}: WATCH_SEEDS=${seed} npx vitest run test/client/watch/watch-faults.test.ts`, {
        cause: error,
      });
    }
  }
  expect(resyncs).toBeGreaterThan(0);
});

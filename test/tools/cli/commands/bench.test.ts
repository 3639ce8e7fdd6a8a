/**
 * Tests the output of `leasectl bench`, and its cleanup after finishing or being interrupted.
 * @module-tag slow
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { evaluate, formatResult, summarize, type WorkloadResult } from '../../../../src/tools/cli/bench/results.ts';
import { leasectl } from '../../../../src/tools/cli/leasectl.ts';
import { startLeasehold } from '../../../real-clients/targets.ts';
import type { Target } from '../../../support/etcd-cluster.ts';
import { runLeasectl } from '../run-leasectl.ts';

function result(latenciesS: readonly number[], errors: readonly [string, number][] = []): WorkloadResult {
  return { name: 'read the key', report: { perSecond: 12_345.6, latenciesS, errors: new Map(errors) } };
}

test('prints rates, percentiles and a verdict', () => {
  const latenciesS = Array.from({ length: 1_000 }, (_, i) => (i + 1) / 10_000);
  expect(formatResult(result(latenciesS))).toBe(
    'read the key            12,346   50.0 ms   99.0 ms   99.9 ms  100.0 ms         0',
  );
  expect(formatResult(result([]))).toMatch(/ - +- +- +- +0$/);
  expect(summarize(result(latenciesS)).ms).toEqual({ p50: 50, p90: 90, p99: 99, 'p99.9': 99.9, slowest: 100 });
  expect(evaluate([result(latenciesS)], 0.5)).toEqual({
    ok: true,
    says: ['OK: no request failed, and none took over 0.5 s.'],
  });
  const { ok, says } = evaluate([result(latenciesS), result([0.1, 1.26], [['no space', 1_200]])], 0.99);
  expect(ok).toBe(false);
  expect(says).toEqual([
    'read the key: 1,200 failed: no space',
    'read the key: took up to 1.3 s',
    'Run leasectl doctor to find the cause.',
    'leasectl was CPU-bound, so the cluster may be faster: run it on several machines at once.',
  ]);
});

let target: Target;
beforeAll(async () => {
  target = await startLeasehold({ members: 1 });
});
afterAll(() => target.stop());

const endpointFlags = (): readonly string[] => ['--endpoints', target.endpoints[0] ?? ''];

async function expectNothingLeft(): Promise<void> {
  expect((await runLeasectl([...endpointFlags(), 'lease', 'list'])).out).toBe('found 0 leases\n');
  expect((await runLeasectl([...endpointFlags(), 'get', '--prefix', '', '--keys-only'])).out).toBe('');
}

test('measures a running member and leaves nothing behind', async () => {
  const { out, err } = await runLeasectl([...endpointFlags(), 'bench', '--duration=100ms', '-w', 'json']);
  expect(err).toBe('');
  const { calls } = JSON.parse(out) as { readonly calls: readonly { readonly name: string; readonly calls: number }[] };
  expect(calls.map(({ name }) => name)).toEqual([
    'grant a lease',
    'keep it alive',
    'put a key with it',
    'read the key',
  ]);
  expect(Math.min(...calls.map((each) => each.calls))).toBeGreaterThan(0);
  await expectNothingLeft();
});

test('removes its leases and keys when interrupted during the puts', async () => {
  const stop = new AbortController();
  const code = await leasectl([...endpointFlags(), 'bench', '--duration=300ms'], {
    env: {},
    sink: { out: () => undefined, err: (text) => void (text.includes('put a key') && stop.abort()) },
    interrupted: stop.signal,
    input: async () => new Uint8Array(),
    terminals: { out: false, err: true },
  });
  expect(stop.signal.aborted).toBe(true);
  expect(code).toBe(5);
  await expectNothingLeft();
});

test('reads only existing keys if the puts are slower than the grants', async () => {
  const { put } = Client.prototype;
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(Client.prototype, 'put').mockImplementation(async function (...args) {
    await sleep(500);
    return await put.apply(this, args);
  });
  const get = vi.spyOn(Client.prototype, 'get');
  await runLeasectl([...endpointFlags(), 'bench', '--duration=500ms', '--clients=2']);
  expect(get.mock.settledResults.length).toBeGreaterThan(1);
  expect(get.mock.settledResults.filter(({ value }) => value === undefined)).toHaveLength(0);
});

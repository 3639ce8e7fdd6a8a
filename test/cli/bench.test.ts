/**
 * `leasectl bench`: what it says of its figures, and that neither its end nor an interrupt leaves anything in the cluster.
 * @module-tag slow
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { figures, line, type Measured, verdict } from '../../src/cli/bench/figures.ts';
import { leasectl } from '../../src/cli/leasectl.ts';
import { startOurs } from '../real-clients/targets.ts';
import type { Target } from '../support/etcd-cluster.ts';
import { tool } from './run-tool.ts';

function measured(tookS: readonly number[], errors: readonly [string, number][] = []): Measured {
  return { name: 'read the key', report: { perSecond: 12_345.6, tookS, errors: new Map(errors) } };
}

test('rates, percentiles and a verdict in words', () => {
  const tookS = Array.from({ length: 1_000 }, (_, i) => (i + 1) / 10_000);
  expect(line(measured(tookS))).toBe(
    'read the key            12,346   50.0 ms   99.0 ms   99.9 ms  100.0 ms         0',
  );
  expect(line(measured([]))).toMatch(/ - +- +- +- +0$/);
  expect(figures(measured(tookS)).ms).toEqual({ p50: 50, p90: 90, p99: 99, 'p99.9': 99.9, slowest: 100 });
  expect(verdict([measured(tookS)], 0.5)).toEqual({
    ok: true,
    says: ['All is well: no call failed, and none took over 0.5 s.'],
  });
  const { ok, says } = verdict([measured(tookS), measured([0.1, 1.26], [['no space', 1_200]])], 0.99);
  expect(ok).toBe(false);
  expect(says).toEqual([
    'read the key: 1,200 failed: no space',
    'read the key: took up to 1.3 s',
    'leasectl doctor looks for the cause.',
    'This tool had no time left, so the cluster may do more: run it on several machines at once.',
  ]);
});

let target: Target;
beforeAll(async () => {
  target = await startOurs({ members: 1 });
});
afterAll(() => target.stop());

const to = (): readonly string[] => ['--endpoints', target.endpoints[0] ?? ''];

async function expectNothingLeft(): Promise<void> {
  expect((await tool([...to(), 'lease', 'list'])).out).toBe('found 0 leases\n');
  expect((await tool([...to(), 'get', '--prefix', '', '--keys-only'])).out).toBe('');
}

test('measures a running member and leaves nothing behind', async () => {
  const { out, err } = await tool([...to(), 'bench', '--duration=100ms', '-w', 'json']);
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

test('interrupted amid its puts: leases and keys are gone all the same', async () => {
  const stop = new AbortController();
  const code = await leasectl([...to(), 'bench', '--duration=300ms'], {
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

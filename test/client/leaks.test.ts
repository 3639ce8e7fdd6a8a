/**
 * Tests that clients, leases, watches, views, locks, terms, registrations and keep-alives leak nothing, in any closing
 * order, with or without a member. Set `CYCLES=10000` for a longer run with the same bounds.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { Client } from '../../src/client/client.ts';
import { freePorts } from '../../src/platform/free-ports.ts';
import type { LeakReport } from './leaks-process.ts';
import { startTarget } from './target.ts';

const cycles = Number(process.env['CYCLES'] ?? 300);
const unreachableCycles = cycles / 2;
/** The heap growth allowed after the first tenth of the cycles, for code that has not run before. */
const growthMibMax = 2;
const limitMs = 120_000 + cycles * 200;

async function run(endpoints: readonly string[], cycleCount: number, ...extraArgs: string[]): Promise<LeakReport> {
  const script = join(import.meta.dirname, 'leaks-process.ts');
  const flags = [
    '--expose-gc',
    // Compiled code is on the heap too, and would count as growth.
    '--no-opt',
    '--no-maglev',
    '--no-sparkplug',
    script,
    JSON.stringify({ endpoints, cycles: cycleCount }),
    ...extraArgs,
  ];
  const { stdout } = await promisify(execFile)(process.execPath, flags, { timeout: limitMs });
  return JSON.parse(stdout) as LeakReport;
}

function expectNoLeaks(report: LeakReport): void {
  expect(report.unhandled).toEqual([]);
  // Work that was pending at the start, such as the module loader's, may have finished since.
  for (const [kind, count] of Object.entries(report.resourcesAfter)) {
    expect(count, kind).toBeLessThanOrEqual(report.resourcesBefore[kind] ?? 0);
  }
  expect(report.handlesAfter).toBeLessThanOrEqual(report.handlesBefore);
  expect(report.timersAfter).toBeLessThanOrEqual(report.timersBefore);
  expect(
    Object.values(report.listeners).every((count) => count === 0),
    JSON.stringify(report.listeners),
  ).toBe(true);
  const { heapMib } = report;
  expect((heapMib.at(-1) ?? 0) - (heapMib[0] ?? 0), JSON.stringify(heapMib)).toBeLessThan(growthMibMax);
}

test('leaks no handles, timers, listeners, memory or server resources', { timeout: limitMs }, async () => {
  const target = await startTarget();
  try {
    const report = await run(target.endpoints, cycles);
    expectNoLeaks(report);
    for (const name of [
      'lease closed',
      'lock released',
      'watch read and closed',
      'election won and left',
      'view closed',
    ]) {
      expect(report.outcomes[`${name} ok`], JSON.stringify(report.outcomes)).toBeGreaterThan(0);
    }
    const metrics = async (): Promise<string> => await (await fetch(`http://${target.endpoints[0]}/metrics`)).text();
    const sum = (text: string, name: string): number =>
      [...text.matchAll(new RegExp(`^${name}(?:{[^}]*})? (\\d+)`, 'gm'))].reduce(
        (all, [, each]) => all + Number(each),
        0,
      );
    const countOpen = (text: string) => ({
      watchers: sum(text, 'etcd_debugging_mvcc_watcher_total'),
      watchStreams: sum(text, 'etcd_debugging_mvcc_watch_stream_total'),
      calls: sum(text, 'grpc_server_started_total') - sum(text, 'grpc_server_handled_total'),
    });
    const client = new Client({ endpoints: target.endpoints });
    let remaining: object = {};
    // Abandoned leases expire after their TTL.
    for (let tries = 0; tries < 100; tries++) {
      remaining = { ...countOpen(await metrics()), leases: (await client.leases()).length };
      if (Object.values(remaining).every((count) => count === 0)) break;
      await pause(100);
    }
    await client.close();
    expect(remaining).toEqual({ watchers: 0, watchStreams: 0, calls: 0, leases: 0 });
  } finally {
    await target.stop();
  }
});

test('leaks nothing when no member is reachable', { timeout: limitMs }, async () => {
  const [port] = await freePorts(1);
  const report = await run([`127.0.0.1:${port}`], unreachableCycles, 'unreachable');
  expectNoLeaks(report);
  expect(
    Object.keys(report.outcomes).filter((outcome) => / (timeout|unavailable)$/.test(outcome)).length,
  ).toBeGreaterThan(3);
});

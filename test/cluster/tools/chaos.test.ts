/**
 * Short runs of `npm run chaos` under lease and put load: a killed leader, a partitioned leader, and a mix of faults.
 * @module-tag extended
 */
import { execFile } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { type ChaosReport, runChaos } from '../../../cluster/chaos/scenario.ts';

const seed = BigInt(process.env['SEED'] ?? 20261122);
const logDirectory = fileURLToPath(new URL('../../../.cache/chaos/test', import.meta.url));

test('killing and partitioning the leader loses no acknowledged write, and no lease expires early or late', async () => {
  const report = await runChaos({
    faults: ['kill', 'drop'],
    duration: { rounds: 1 },
    seed,
    leases: 100,
    renewedTtlSeconds: 15,
    expiringTtlSecondsMax: 12,
    log: () => undefined,
    logDirectory,
  });
  expect(report.violations, `the members' logs are in ${logDirectory}`).toEqual([]);
  expect(report.silentEnded).toBeGreaterThanOrEqual(100);
  expect(report.renewals).toBeGreaterThan(100);
  expect(report.putsAcknowledged).toBeGreaterThan(100);
});

test('a six-second run with mixed faults produces a report', async () => {
  const program = fileURLToPath(new URL('../../../cluster/chaos/program.ts', import.meta.url));
  const flags = ['--minutes=0.1', '--fault=replace,slow-disk,machine', '--leases=50', `--seed=${seed}`, '-w', 'json'];
  const { stdout } = await promisify(execFile)(process.execPath, [program, ...flags]);
  const report = JSON.parse(stdout) as ChaosReport & { readonly repeat: string; readonly page: string };
  expect(report.violations).toEqual([]);
  expect(report.rounds).toBeGreaterThanOrEqual(1);
  const struck = new Set(report.timeline.strikes.map(({ fault }) => fault));
  expect([...struck, ...report.faultsNotRun]).toEqual(expect.arrayContaining(['replace', 'slow-disk']));
  expect(report.timeline.members.flatMap(({ spans }) => spans.map(({ role }) => role))).toContain('leads');
  expect(report.repeat).toBe(`npm run chaos -- ${flags.slice(0, 4).join(' ')}`);
  expect(readFileSync(report.page, 'utf8')).toContain('0 violations');
  rmSync(dirname(report.page), { recursive: true });
});

/**
 * The small form of `npm run chaos`: a kill of the leader, a cut of its peer links, and a few seconds of a mix, under leases and puts.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { type ChaosReport, runChaos } from '../../cluster/chaos/run.ts';

const seed = BigInt(process.env['SEED'] ?? 20261122);

test('leaders killed and cut off: nothing acknowledged is lost, nothing ends early or late', async () => {
  const report = await runChaos({
    faults: ['kill', 'drop'],
    lasts: { rounds: 1 },
    seed,
    keptLeases: 100,
    silentLeases: 100,
    keptTtlSeconds: 15,
    silentTtlSecondsMin: 5,
    silentTtlSecondsMax: 12,
    say: () => undefined,
  });
  expect(report.violations).toEqual([]);
  expect(report.silentEnded).toBeGreaterThanOrEqual(100);
  expect(report.renewals).toBeGreaterThan(100);
  expect(report.putsAcknowledged).toBeGreaterThan(100);
});

test('for a tenth of a minute: a mix of faults, and a page that shows it', async () => {
  const program = fileURLToPath(new URL('../../cluster/chaos/program.ts', import.meta.url));
  const flags = ['--minutes=0.1', '--fault=replace,slow-disk,machine', '--leases=50', `--seed=${seed}`, '-w', 'json'];
  const { stdout } = await promisify(execFile)(process.execPath, ['--import', 'tsx', program, ...flags]);
  const report = JSON.parse(stdout) as ChaosReport & { readonly repeat: string; readonly page: string };
  expect(report.violations).toEqual([]);
  expect(report.rounds).toBeGreaterThanOrEqual(1);
  expect(report.timeline.members.flatMap(({ spans }) => spans.map(({ role }) => role))).toContain('leads');
  expect(report.repeat).toBe(`npm run chaos -- ${flags.slice(0, 4).join(' ')}`);
  expect(readFileSync(report.page, 'utf8')).toContain('0 violations');
  rmSync(dirname(report.page), { recursive: true });
});

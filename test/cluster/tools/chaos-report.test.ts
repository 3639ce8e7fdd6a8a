/**
 * The HTML report of `npm run chaos -- --minutes=N`, rendered from a fixed timeline.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { renderReport } from '../../../cluster/chaos/report.ts';
import type { ChaosReport } from '../../../cluster/chaos/scenario.ts';
import { type Timeline, TimeSeries } from '../../../cluster/chaos/timeline.ts';

const steps = new TimeSeries();
for (const [atMs, value] of [
  [100, 4],
  [200, 8],
  [300, 40],
  [1_500, 1_200],
  [9_000, 5],
] as const) {
  steps.add(atMs, value);
}

const timeline: Timeline = {
  strikes: [
    { fault: 'kill', hurt: 'n1', fromMs: 2_000, toMs: 2_500, awayMs: 35 },
    { fault: 'stop', hurt: 'n2', fromMs: 4_000, toMs: 9_000, awayMs: 1_400 },
    { fault: 'kill', hurt: 'n3', fromMs: 9_500, toMs: 9_600, awayMs: 45 },
  ],
  members: [
    {
      name: '<b>n1</b>',
      spans: [
        { role: 'leads', fromMs: 0, toMs: 2_000 },
        { role: 'silent', fromMs: 2_000, toMs: 10_000 },
      ],
    },
  ],
  puts: steps.all(),
  lags: [],
  violations: [],
};

const report: ChaosReport = {
  fault: 'kill,stop',
  seed: '0x1',
  rounds: 3,
  faultsNotRun: [],
  seconds: 12,
  renewals: 1_234,
  silentEnded: 5,
  worstLagMs: 0,
  putsAcknowledged: 5,
  putsUnknown: 0,
  cutRenewalsAcknowledged: 0,
  unavailableMs: { median: 45, max: 1_400 },
  violations: [],
  timeline,
};

test('values are aggregated per second', () => {
  expect(steps.all()).toEqual([
    { atMs: 0, count: 3, median: 8, most: 40 },
    { atMs: 1_000, count: 1, median: 1_200, most: 1_200 },
    { atMs: 9_000, count: 1, median: 5, most: 5 },
  ]);
});

test('a report without violations draws each fault at its time, and is self-contained', () => {
  const page = renderReport(report, 'npm run chaos -- --minutes=1 --seed=0x1');
  expect(page).toContain('<p class="verdict good">0 violations</p>');
  expect(page).toContain('<pre>npm run chaos -- --minutes=1 --seed=0x1</pre>');
  expect(page).toContain('<title>0:04 stop of n2; writes again after 1.4 s</title>');
  // The fault covers 5 of 10 seconds, in a chart that is 1,100 wide including its labels.
  expect(page).toContain('<rect class="fault" x="482.4" y="58" width="508" height="12">');
  expect(page).toContain('<tr><th>kill</th><td>2</td><td>45 ms</td><td>45 ms</td></tr>');
  expect(page).not.toMatch(/<script|src=|href=|url\(|@import/);
});

test('a report with violations starts with the first one, and escapes its text', () => {
  const found = { atMs: 5_000, text: 'L1: <img src=x onerror=alert(1)> ended "early"' };
  const later = { atMs: 6_000, text: 'S1: 2 acknowledged puts are lost' };
  const violations = [found, later];
  const page = renderReport(
    { ...report, violations: violations.map(({ text }) => text), timeline: { ...timeline, violations } },
    'npm run chaos',
  );
  expect(page).toContain('<p>2 violations</p>');
  expect(page).toContain('First, at 0:05: L1: &#60;img src=x onerror=alert(1)&#62; ended &#34;early&#34;');
  expect(page).toContain('<path class="violation"');
  expect(page).not.toMatch(/<img|<b>/);
});

test('a report names the faults for which there was no time', () => {
  const page = renderReport({ ...report, faultsNotRun: ['power', 'far'] }, 'npm run chaos');
  expect(page).toContain('not run: power, far; raise --minutes');
});

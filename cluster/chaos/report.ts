/** Renders the report of a chaos run as a self-contained HTML page. */

import { median, quantile } from '../../src/base/quantile.ts';
import { Chart, escapeHtml, formatDuration, linearAxis, logarithmicAxis } from './chart.ts';
import { describeNotRun, renderPage } from './page.ts';
import type { ChaosReport } from './scenario.ts';
import { formatClock, type Timeline } from './timeline.ts';

/** `repeat` is the command that reproduces the run. */
export function renderReport(report: ChaosReport, repeat: string): string {
  const { violations, timeline, seconds, faultsNotRun } = report;
  const count = violations.length;
  const first = timeline.violations[0];
  const verdict = `${count} violation${count === 1 ? '' : 's'}`;
  const figures: readonly (readonly [label: string, value: string])[] = [
    ['time', formatClock(1_000 * seconds)],
    ['faults', String(report.rounds)],
    ['longest write outage', formatDuration(report.unavailableMs.max)],
    ['puts acknowledged', report.putsAcknowledged.toLocaleString('en')],
    ['renewals', report.renewals.toLocaleString('en')],
    ['leases expired', report.silentEnded.toLocaleString('en')],
  ];
  const list = violations.slice(0, 100).map((each) => `<li>${escapeHtml(each)}</li>`);
  return renderPage({
    title: `Chaos: ${verdict}`,
    heading: 'leasehold under chaos',
    verdict,
    firstFailure: first && `First, at ${formatClock(first.atMs)}: ${first.text}`,
    notes: faultsNotRun.length === 0 ? [] : [describeNotRun(faultsNotRun)],
    repeat,
    figures,
    legend: ['Lines', { median: 'median', most: 'longest' }],
    chart: (width) => renderChart(timeline, width),
    details: renderTable(report) + (count > 1 ? `\n<h2>Violations</h2>\n<ol>${list.join('')}</ol>` : ''),
  });
}

function renderChart({ strikes, members, puts, lags, violations }: Timeline, width: number): string {
  const chart = new Chart(members, width, 76);
  chart.addFaults(
    strikes.map((strike) => {
      const text = `${strike.fault} of ${strike.hurt}; writes again after ${formatDuration(strike.awayMs)}`;
      return { ...strike, text };
    }),
  );
  chart.addMembers();
  chart.addPlot('Puts: latency', puts, logarithmicAxis(puts));
  chart.addPlot('Unrenewed leases: expiry lag', lags, linearAxis(lags));
  return chart.render(violations);
}

function renderTable({ timeline: { strikes } }: ChaosReport): string {
  const faults = [...new Set(strikes.map(({ fault }) => fault))].sort();
  const rows = faults.map((fault) => {
    const outagesMs = strikes.filter((event) => event.fault === fault).map(({ awayMs }) => awayMs);
    const cells = [String(outagesMs.length), formatDuration(median(outagesMs)), formatDuration(quantile(outagesMs, 1))];
    return `<tr><th>${escapeHtml(fault)}</th>${cells.map((cell) => `<td>${cell}</td>`).join('')}</tr>`;
  });
  return `<h2>From the fault to the next acknowledged put</h2>
<table><tr><th>fault</th><td>times</td><td>median</td><td>longest</td></tr>${rows.join('')}</table>`;
}

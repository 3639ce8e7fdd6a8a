/** Renders the report of a chaos run as a self-contained HTML page. */

import { median, quantile } from '../../src/base/quantile.ts';
import { escapeHtml, formatDuration, renderChart } from './chart.ts';
import type { ChaosReport } from './run.ts';
import { formatClock } from './timeline.ts';

/** `repeat` is the command that reproduces the run. */
export function renderReport(report: ChaosReport, repeat: string): string {
  const { violations, timeline, seconds } = report;
  const count = violations.length;
  const first = timeline.violations[0];
  const verdict =
    first === undefined
      ? '<p class="verdict good">0 violations</p>'
      : `<div class="verdict bad"><p>${count} violation${count === 1 ? '' : 's'}</p>
<p class="first">First, at ${formatClock(first.atMs)}: ${escapeHtml(first.text)}</p></div>`;
  const figures: readonly (readonly [label: string, value: string])[] = [
    ['time', formatClock(1_000 * seconds)],
    ['faults', String(report.rounds)],
    ['longest write outage', formatDuration(report.unavailableMs.max)],
    ['puts acknowledged', report.putsAcknowledged.toLocaleString('en')],
    ['renewals', report.renewals.toLocaleString('en')],
    ['leases expired', report.silentEnded.toLocaleString('en')],
  ];
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Chaos: ${count} violation${count === 1 ? '' : 's'}</title>
<style>${style}</style>
<h1>leasehold under chaos</h1>
${verdict}
<p>Repeat it:</p>
<pre>${escapeHtml(repeat)}</pre>
<dl>${figures.map(([label, value]) => `<div><dt>${label}</dt><dd>${escapeHtml(value)}</dd></div>`).join('')}</dl>
<p class="key">Members: <span><i class="leads"></i>leader</span> <span><i class="follows"></i>follower</span>
<span><i class="leaderless"></i>no leader</span> <span><i class="silent"></i>no response</span></p>
<p class="key">Lines: <span><i class="median"></i>median</span> <span><i class="most"></i>longest</span></p>
<figure class="wide">${renderChart(timeline, 1_100)}</figure>
<figure class="narrow">${renderChart(timeline, 358)}</figure>
${renderTable(report)}
${
  count > 1
    ? `<h2>Violations</h2>\n<ol>${violations
        .slice(0, 100)
        .map((each) => `<li>${escapeHtml(each)}</li>`)
        .join('')}</ol>`
    : ''
}
</html>
`;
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

/** The colours are the console's. */
const style = `
:root { color-scheme: light dark; --ground: #f6f7f6; --paper: #fff; --ink: #1d2421; --quiet: #5c6863; --line: #dfe4e1;
  --accent: #14724f; --tint: #e0f1ea; --warn: #b87400; --bad: #a6321f; --bad-tint: #fbe9e5; --fault: #3f6fa8; }
@media (prefers-color-scheme: dark) { :root { --ground: #131715; --paper: #1b201e; --ink: #e4e9e6; --quiet: #9aa6a0;
  --line: #2d3532; --accent: #5cc79d; --tint: #1e3a2f; --warn: #e2b567; --bad: #f19a88; --bad-tint: #41211b; --fault: #86b1e4; } }
body { max-width: 1148px; margin: 0 auto; padding: 20px 24px 48px; background: var(--ground); color: var(--ink);
  font: 15px/1.5 system-ui, sans-serif; }
h1 { margin: 0 0 12px; font-size: 20px; }
h2 { margin: 28px 0 8px; font-size: 16px; }
p { margin: 0; }
.verdict { margin: 0 0 16px; padding: 12px 16px; border-radius: 8px; font-size: 24px; font-weight: 600; overflow-wrap: anywhere; }
.good { background: var(--tint); color: var(--accent); }
.bad { background: var(--bad-tint); color: var(--bad); }
.first { font-size: 15px; font-weight: 400; }
pre { margin: 4px 0 16px; padding: 8px 12px; border: 1px solid var(--line); border-radius: 6px; background: var(--paper);
  font-size: 13px; white-space: pre-wrap; overflow-wrap: anywhere; }
dl { display: flex; flex-wrap: wrap; gap: 12px 32px; margin: 0 0 20px; }
dt, .key { color: var(--quiet); font-size: 13px; }
dd { margin: 0; font-size: 18px; font-variant-numeric: tabular-nums; }
.key span { margin-left: 10px; white-space: nowrap; }
.key i { display: inline-block; width: 14px; height: 10px; margin-right: 5px; }
figure { margin: 0; }
.narrow { display: none; }
@media (max-width: 1147px) { .wide svg { width: 100%; height: auto; } }
@media (max-width: 700px) { body { padding: 16px; } .wide { display: none; } .narrow { display: block; }
  .narrow svg { width: 100%; height: auto; } }
svg text { fill: var(--quiet); font-size: 12px; }
svg .heading { fill: var(--ink); font-size: 13px; font-weight: 600; }
svg .end { text-anchor: end; }
svg .middle { text-anchor: middle; }
.rule { stroke: var(--line); }
.fault { fill: var(--fault); }
.shade { fill: var(--fault); opacity: 0.12; }
.leads { fill: var(--accent); background: var(--accent); }
.follows { fill: var(--line); background: var(--line); }
.leaderless { fill: var(--warn); background: var(--warn); }
.silent { fill: var(--bad); background: var(--bad); }
svg .median, svg .most { fill: none; stroke-width: 2; stroke-linecap: round; stroke-linejoin: round; }
.median { stroke: var(--accent); background: var(--accent); }
.most { stroke: var(--fault); background: var(--fault); }
.violation { stroke: var(--bad); stroke-width: 2; }
table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
th, td { padding: 4px 20px 4px 0; border-bottom: 1px solid var(--line); font-weight: 400; text-align: right; }
th { text-align: left; }
`;

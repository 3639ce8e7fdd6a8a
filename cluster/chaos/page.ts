/** The self-contained HTML page of a chaos report: its verdict, figures, chart and style. */
import { pathToFileURL } from 'node:url';
import { escapeHtml } from './chart.ts';

/** All fields are text, except where noted. */
export interface Page {
  readonly title: string;
  readonly heading: string;
  readonly verdict: string;
  /** Set if the run failed. */
  readonly firstFailure: string | undefined;
  /** What to change, and the path of a page of the manual. */
  readonly advice?: { readonly text: string; readonly guide: string | undefined } | undefined;
  readonly notes: readonly string[];
  /** The command that reproduces the run. */
  readonly repeat: string;
  readonly figures: readonly (readonly [label: string, value: string])[];
  /** The chart's legend, besides that of the members: a title, and a text for each class of the style sheet. */
  readonly legend: readonly [title: string, entries: Readonly<Record<string, string>>];
  /** Returns an SVG of this width in pixels. */
  readonly chart: (width: number) => string;
  /** HTML. */
  readonly details: string;
}

const memberLegend = { leads: 'leader', follows: 'follower', leaderless: 'no leader', silent: 'no response' };

export function renderPage({
  title,
  heading,
  verdict,
  firstFailure,
  advice,
  notes,
  repeat,
  figures,
  legend,
  chart,
  details,
}: Page): string {
  const banner =
    firstFailure === undefined
      ? `<p class="verdict good">${escapeHtml(verdict)}</p>`
      : `<div class="verdict bad"><p>${escapeHtml(verdict)}</p>\n<p class="first">${escapeHtml(firstFailure)}</p></div>`;
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${escapeHtml(title)}</title>
<style>${style}</style>
<h1>${escapeHtml(heading)}</h1>
${banner}
${advice === undefined ? '' : renderAdvice(advice.text, advice.guide)}
${notes.map((note) => `<p class="note">${escapeHtml(note)}</p>`).join('\n')}
<p>Repeat it:</p>
<pre>${escapeHtml(repeat)}</pre>
<dl>${figures.map(([label, value]) => `<div><dt>${label}</dt><dd>${escapeHtml(value)}</dd></div>`).join('')}</dl>
${renderLegend('Members', memberLegend)}
${renderLegend(...legend)}
${renderLegend('Timeline', { shade: 'during a fault', ...(firstFailure !== undefined && { violation: 'failure' }) })}
<figure class="wide">${chart(1_100)}</figure>
<figure class="narrow">${chart(358)}</figure>
${details}
</html>
`;
}

function renderAdvice(text: string, guide: string | undefined): string {
  const link = guide === undefined ? '' : `<br><a href="${escapeHtml(pathToFileURL(guide).href)}">Read the guide</a>`;
  return `<p class="note advice"><b>What to change:</b> ${escapeHtml(text)}${link}</p>`;
}

function renderLegend(title: string, entries: Readonly<Record<string, string>>): string {
  const items = Object.entries(entries).map(([kind, text]) => `<span><i class="${kind}"></i>${text}</span>`);
  return `<p class="key">${title}: ${items.join(' ')}</p>`;
}

export function describeNotRun(faults: readonly string[]): string {
  return `not run: ${faults.join(', ')}; raise --minutes, or select faults with --fault`;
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
.first { font-size: 15px; font-weight: 400; white-space: pre-wrap; }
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
.shade { fill: var(--fault); background: var(--fault); opacity: 0.12; }
.leads { fill: var(--accent); background: var(--accent); }
.follows { fill: var(--line); background: var(--line); }
.leaderless { fill: var(--warn); background: var(--warn); }
.silent { fill: var(--bad); background: var(--bad); }
svg .median, svg .most { fill: none; stroke-width: 2; stroke-linecap: round; stroke-linejoin: round; }
.median { stroke: var(--accent); background: var(--accent); }
.most { stroke: var(--fault); background: var(--fault); }
.violation { stroke: var(--bad); stroke-width: 2; }
.key i.violation { width: 2px; height: 14px; vertical-align: middle; background: var(--bad); }
.holds { fill: var(--accent); background: var(--accent); }
.lost { fill: var(--bad); background: var(--bad); }
.affected { fill: var(--fault); background: var(--fault); }
p.note { margin: 0 0 12px; padding: 8px 12px; border-left: 3px solid var(--warn); background: var(--paper); overflow-wrap: anywhere; }
.events { width: 100%; table-layout: fixed; font-size: 14px; }
.events td { padding: 2px 8px; text-align: left; vertical-align: top; overflow-wrap: anywhere; white-space: pre-wrap; }
.events td:first-child { width: 4em; color: var(--quiet); }
.events .output { color: var(--quiet); font: 13px/1.6 ui-monospace, monospace; }
.events .fault { color: var(--fault); font-weight: 600; }
.events .loss, .events .failure { color: var(--bad); font-weight: 600; }
.events .failure { background: var(--bad-tint); }
summary { padding: 12px 0; cursor: pointer; }
a { display: inline-block; padding: 8px 0; color: var(--accent); }
table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
th, td { padding: 4px 20px 4px 0; border-bottom: 1px solid var(--line); font-weight: 400; text-align: right; }
th { text-align: left; }
`;

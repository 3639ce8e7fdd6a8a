/** Draws a chaos run's timeline as an SVG, whose colours come from the page's style (`page.ts`). Pure. */

import { median } from '../../src/base/quantile.ts';
import { clock, type Role, type Span, type Step, type Timeline } from './timeline.ts';

const gutter = 76;
const rowHeight = 20;
const barHeight = 12;
const plotHeight = 110;
const headingHeight = 34;
/** Most points of a line; longer runs are drawn in longer steps. */
const pointsMax = 600;
const tickSeconds = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1_800, 3_600, 7_200, 21_600];

interface Axis {
  readonly ticks: readonly { readonly value: number; readonly text: string }[];
  /** Where a value is between bottom (0) and top (1). */
  readonly share: (value: number) => number;
}

const roleTexts: Readonly<Record<Role, string>> = {
  leads: 'leads',
  follows: 'follows',
  leaderless: 'knows no leader',
  silent: 'does not answer',
};

/** `width` is in pixels: a narrow page needs a drawing of its own, as text keeps its size. */
export function drawing(timeline: Timeline, width: number): string {
  const endMs = Math.max(1_000, ...timeline.members.map(({ spans }) => spans.at(-1)?.toMs ?? 0));
  const x = (ms: number): number => round(gutter + (Math.min(endMs, Math.max(0, ms)) / endMs) * (width - gutter - 8));
  const parts: string[] = [];
  let y = 0;
  const heading = (what: string): void => {
    parts.push(text(0, y + 22, what, 'heading'));
    y += headingHeight;
  };
  const bar = (row: number, kind: string, fromMs: number, toMs: number, said: string): void => {
    const size = `width="${round(Math.max(3, x(toMs) - x(fromMs)))}" height="${barHeight}"`;
    parts.push(`<rect class="${kind}" x="${x(fromMs)}" y="${row + 4}" ${size}><title>${escaped(said)}</title></rect>`);
  };

  heading('Faults');
  const faults = [...new Set(timeline.strikes.map(({ fault }) => fault))].sort();
  for (const fault of faults) {
    parts.push(text(0, y + 14, fault));
    for (const { fromMs, toMs, hurt, awayMs } of timeline.strikes.filter((strike) => strike.fault === fault))
      bar(y, 'fault', fromMs, toMs, `${clock(fromMs)} ${fault} of ${hurt}; writes again after ${duration(awayMs)}`);
    y += rowHeight;
  }

  heading('Members');
  for (const { name, spans } of timeline.members) {
    parts.push(text(0, y + 14, name));
    for (const { role, fromMs, toMs } of merged(spans, endMs / width))
      bar(y, role, fromMs, toMs, `${clock(fromMs)}–${clock(toMs)} ${name} ${roleTexts[role]}`);
    y += rowHeight;
  }

  const plot = (what: string, steps: readonly Step[], axis: Axis): void => {
    heading(what);
    const bottom = y + plotHeight;
    const at = (value: number): number => round(bottom - Math.min(1, Math.max(0, axis.share(value))) * plotHeight);
    for (const { value, text: said } of axis.ticks) {
      parts.push(`<path class="rule" d="M${gutter} ${at(value)}H${width - 8}"/>`);
      parts.push(text(gutter - 8, at(value) + 4, said, 'end'));
    }
    const points = thinned(steps);
    for (const kind of ['most', 'median'] as const)
      parts.push(
        `<path class="${kind}" d="${line(
          points,
          (step) => x(step.atMs + 500),
          (step) => at(step[kind]),
        )}"/>`,
      );
    y = bottom + 8;
  };
  plot('Puts: time until acknowledged', timeline.puts, logarithmic(timeline.puts));
  plot('Leases that nobody renews: end after their TTL', timeline.lags, linear(timeline.lags));

  const seconds = endMs / 1_000;
  const behind = timeline.strikes.map(({ fromMs, toMs }) => {
    const size = `width="${round(Math.max(1, x(toMs) - x(fromMs)))}" height="${y - headingHeight}"`;
    return `<rect class="shade" x="${x(fromMs)}" y="${headingHeight}" ${size}/>`;
  });
  const step = tickSeconds.find((each) => (seconds / each) * 60 <= width - gutter) ?? 86_400;
  for (let second = 0; second <= seconds; second += step) {
    behind.push(`<path class="rule" d="M${x(1_000 * second)} ${headingHeight}V${y}"/>`);
    parts.push(text(x(1_000 * second), y + 14, clock(1_000 * second), 'middle'));
  }
  for (const { atMs, text: said } of timeline.violations.slice(0, 100))
    parts.push(
      `<path class="violation" d="M${x(atMs)} ${headingHeight}V${y}"><title>${escaped(`${clock(atMs)} ${said}`)}</title></path>`,
    );
  const box = `viewBox="0 0 ${width} ${y + 24}" width="${width}" height="${y + 24}"`;
  return `<svg xmlns="http://www.w3.org/2000/svg" ${box} role="img" aria-label="Timeline">\n${[...behind, ...parts].join('\n')}\n</svg>`;
}

/** Text that a page shows as it is. */
export function escaped(what: string): string {
  return what.replace(/[&<>"']/g, (sign) => `&#${sign.charCodeAt(0)};`);
}

/** `35 ms`, `1.2 s`. */
export function duration(ms: number): string {
  return ms < 999.5 ? `${ms.toFixed(0)} ms` : `${(ms / 1_000).toFixed(1)} s`;
}

function text(x: number, y: number, what: string, kind = 'label'): string {
  return `<text class="${kind}" x="${x}" y="${y}">${escaped(what)}</text>`;
}

/** Breaks where a second has no value. */
function line(steps: readonly Step[], x: (step: Step) => number, y: (step: Step) => number): string {
  const usualMs = Math.min(...steps.slice(1).map((step, i) => step.atMs - (steps[i]?.atMs ?? 0)));
  return steps
    .map((step, i) => {
      const near = step.atMs - (steps[i - 1]?.atMs ?? Number.NEGATIVE_INFINITY) <= 1.5 * usualMs;
      // A point without neighbours is a short dash.
      return `${near ? 'L' : `M${round(x(step) - 3)} ${y(step)}L`}${x(step)} ${y(step)}`;
    })
    .join('');
}

function thinned(steps: readonly Step[]): readonly Step[] {
  const size = Math.ceil(steps.length / pointsMax);
  return Array.from({ length: Math.ceil(steps.length / Math.max(1, size)) }, (_, i) => {
    const some = steps.slice(i * size, (i + 1) * size);
    return {
      atMs: some[0]?.atMs ?? 0,
      count: some.reduce((sum, { count }) => sum + count, 0),
      median: median(some.map((step) => step.median)),
      most: Math.max(...some.map(({ most }) => most)),
    };
  });
}

/** Leaves out spans too short to see, except those of a leader. */
function merged(spans: readonly Span[], leastMs: number): readonly Span[] {
  const seen: Span[] = [];
  for (const span of spans) {
    const last = seen.at(-1);
    if (last !== undefined && (last.role === span.role || (span.role !== 'leads' && span.toMs - span.fromMs < leastMs)))
      last.toMs = span.toMs;
    else seen.push({ ...span });
  }
  return seen;
}

function logarithmic(steps: readonly Step[]): Axis {
  const powers = Math.max(2, Math.ceil(Math.log10(Math.max(1, ...steps.map(({ most }) => most)))));
  const ticks = Array.from({ length: powers + 1 }, (_, power) => ({
    value: 10 ** power,
    text: power < 3 ? `${10 ** power} ms` : `${10 ** (power - 3)} s`,
  }));
  return { ticks, share: (value) => Math.log10(Math.max(1, value)) / powers };
}

function linear(steps: readonly Step[]): Axis {
  const most = Math.max(500, ...steps.map((step) => step.most));
  const tick = [250, 500, 1_000, 2_000, 5_000, 10_000, 20_000].find((each) => most / each <= 4) ?? 60_000;
  const count = Math.ceil(most / tick);
  const ticks = Array.from({ length: count + 1 }, (_, i) => ({ value: i * tick, text: `${(i * tick) / 1_000} s` }));
  return { ticks, share: (value) => value / (count * tick) };
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}

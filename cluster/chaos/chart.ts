/** Renders the timeline of a chaos run as an SVG. Its colours come from the report's style sheet. */

import { median } from '../../src/base/quantile.ts';
import { formatClock, type Role, type Sample, type Span, type Timeline } from './timeline.ts';

const gutter = 76;
const rowHeight = 20;
const barHeight = 12;
const plotHeight = 110;
const headingHeight = 34;
/** The maximum number of points in a line. Longer runs are downsampled. */
const pointsMax = 600;
const tickSeconds = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1_800, 3_600, 7_200, 21_600];

interface Axis {
  readonly ticks: readonly { readonly value: number; readonly text: string }[];
  /** Maps a value to a position between the bottom (0) and the top (1). */
  readonly scale: (value: number) => number;
}

const roleTexts: Readonly<Record<Role, string>> = {
  leads: 'is leader',
  follows: 'is a follower',
  leaderless: 'has no leader',
  silent: 'does not respond',
};

/** `width` is in pixels. A narrow page needs its own chart, so that the text keeps its size. */
export function renderChart(timeline: Timeline, width: number): string {
  const endMs = Math.max(1_000, ...timeline.members.map(({ spans }) => spans.at(-1)?.toMs ?? 0));
  const x = (ms: number): number => round(gutter + (Math.min(endMs, Math.max(0, ms)) / endMs) * (width - gutter - 8));
  const parts: string[] = [];
  let y = 0;
  const heading = (content: string): void => {
    parts.push(text(0, y + 22, content, 'heading'));
    y += headingHeight;
  };
  const bar = (row: number, kind: string, fromMs: number, toMs: number, label: string): void => {
    const size = `width="${round(Math.max(3, x(toMs) - x(fromMs)))}" height="${barHeight}"`;
    parts.push(
      `<rect class="${kind}" x="${x(fromMs)}" y="${row + 4}" ${size}><title>${escapeHtml(label)}</title></rect>`,
    );
  };

  heading('Faults');
  const faults = [...new Set(timeline.strikes.map(({ fault }) => fault))].sort();
  for (const fault of faults) {
    parts.push(text(0, y + 14, fault));
    for (const { fromMs, toMs, hurt, awayMs } of timeline.strikes.filter((event) => event.fault === fault)) {
      bar(
        y,
        'fault',
        fromMs,
        toMs,
        `${formatClock(fromMs)} ${fault} of ${hurt}; writes again after ${formatDuration(awayMs)}`,
      );
    }
    y += rowHeight;
  }

  heading('Members');
  for (const { name, spans } of timeline.members) {
    parts.push(text(0, y + 14, name));
    for (const { role, fromMs, toMs } of mergeSpans(spans, endMs / width)) {
      bar(y, role, fromMs, toMs, `${formatClock(fromMs)}–${formatClock(toMs)} ${name} ${roleTexts[role]}`);
    }
    y += rowHeight;
  }

  const plot = (content: string, samples: readonly Sample[], axis: Axis): void => {
    heading(content);
    const bottom = y + plotHeight;
    const toY = (value: number): number => round(bottom - Math.min(1, Math.max(0, axis.scale(value))) * plotHeight);
    for (const { value, text: label } of axis.ticks) {
      parts.push(`<path class="rule" d="M${gutter} ${toY(value)}H${width - 8}"/>`);
      parts.push(text(gutter - 8, toY(value) + 4, label, 'end'));
    }
    const points = downsample(samples);
    for (const kind of ['most', 'median'] as const) {
      parts.push(
        `<path class="${kind}" d="${linePath(
          points,
          (sample) => x(sample.atMs + 500),
          (sample) => toY(sample[kind]),
        )}"/>`,
      );
    }
    y = bottom + 8;
  };
  plot('Puts: latency', timeline.puts, logarithmicAxis(timeline.puts));
  plot('Unrenewed leases: expiry lag', timeline.lags, linearAxis(timeline.lags));

  const seconds = endMs / 1_000;
  const backdrop = timeline.strikes.map(({ fromMs, toMs }) => {
    const size = `width="${round(Math.max(1, x(toMs) - x(fromMs)))}" height="${y - headingHeight}"`;
    return `<rect class="shade" x="${x(fromMs)}" y="${headingHeight}" ${size}/>`;
  });
  const step = tickSeconds.find((each) => (seconds / each) * 60 <= width - gutter) ?? 86_400;
  for (let second = 0; second <= seconds; second += step) {
    backdrop.push(`<path class="rule" d="M${x(1_000 * second)} ${headingHeight}V${y}"/>`);
    parts.push(text(x(1_000 * second), y + 14, formatClock(1_000 * second), 'middle'));
  }
  for (const { atMs, text: label } of timeline.violations.slice(0, 100)) {
    parts.push(
      `<path class="violation" d="M${x(atMs)} ${headingHeight}V${y}"><title>${escapeHtml(`${formatClock(atMs)} ${label}`)}</title></path>`,
    );
  }
  const box = `viewBox="0 0 ${width} ${y + 24}" width="${width}" height="${y + 24}"`;
  return `<svg xmlns="http://www.w3.org/2000/svg" ${box} role="img" aria-label="Timeline">\n${[...backdrop, ...parts].join('\n')}\n</svg>`;
}

export function escapeHtml(content: string): string {
  return content.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}

/** `35 ms`, `1.2 s`. */
export function formatDuration(ms: number): string {
  return ms < 999.5 ? `${ms.toFixed(0)} ms` : `${(ms / 1_000).toFixed(1)} s`;
}

function text(x: number, y: number, content: string, kind = 'label'): string {
  return `<text class="${kind}" x="${x}" y="${y}">${escapeHtml(content)}</text>`;
}

/** Returns SVG path data, with gaps where samples are missing. */
function linePath(samples: readonly Sample[], x: (sample: Sample) => number, y: (sample: Sample) => number): string {
  const intervalMs = Math.min(...samples.slice(1).map((sample, i) => sample.atMs - (samples[i]?.atMs ?? 0)));
  return samples
    .map((sample, i) => {
      const isAdjacent = sample.atMs - (samples[i - 1]?.atMs ?? Number.NEGATIVE_INFINITY) <= 1.5 * intervalMs;
      // A point without neighbours is a short dash.
      return `${isAdjacent ? 'L' : `M${round(x(sample) - 3)} ${y(sample)}L`}${x(sample)} ${y(sample)}`;
    })
    .join('');
}

function downsample(samples: readonly Sample[]): readonly Sample[] {
  const size = Math.ceil(samples.length / pointsMax);
  return Array.from({ length: Math.ceil(samples.length / Math.max(1, size)) }, (_, i) => {
    const group = samples.slice(i * size, (i + 1) * size);
    return {
      atMs: group[0]?.atMs ?? 0,
      count: group.reduce((sum, { count }) => sum + count, 0),
      median: median(group.map((sample) => sample.median)),
      most: Math.max(...group.map(({ most }) => most)),
    };
  });
}

/** Leaves out spans too short to see, except those of a leader. */
function mergeSpans(spans: readonly Span[], lengthMsMin: number): readonly Span[] {
  const visible: Span[] = [];
  for (const span of spans) {
    const last = visible.at(-1);
    if (
      last !== undefined &&
      (last.role === span.role || (span.role !== 'leads' && span.toMs - span.fromMs < lengthMsMin))
    ) {
      last.toMs = span.toMs;
    } else {
      visible.push({ ...span });
    }
  }
  return visible;
}

function logarithmicAxis(samples: readonly Sample[]): Axis {
  const powers = Math.max(2, Math.ceil(Math.log10(Math.max(1, ...samples.map(({ most }) => most)))));
  const ticks = Array.from({ length: powers + 1 }, (_, power) => ({
    value: 10 ** power,
    text: power < 3 ? `${10 ** power} ms` : `${10 ** (power - 3)} s`,
  }));
  return { ticks, scale: (value) => Math.log10(Math.max(1, value)) / powers };
}

function linearAxis(samples: readonly Sample[]): Axis {
  const max = Math.max(500, ...samples.map((sample) => sample.most));
  const tick = [250, 500, 1_000, 2_000, 5_000, 10_000, 20_000].find((each) => max / each <= 4) ?? 60_000;
  const count = Math.ceil(max / tick);
  const ticks = Array.from({ length: count + 1 }, (_, i) => ({ value: i * tick, text: `${(i * tick) / 1_000} s` }));
  return { ticks, scale: (value) => value / (count * tick) };
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}

/** Renders the timeline of a chaos run as an SVG. Its colours come from the report's style sheet. */

import { median } from '../../src/base/quantile.ts';
import { escapeControls } from '../../src/client/listing/escape.ts';
import { formatClock, type Role, type Sample, type Span, type Timeline, type Violation } from './timeline.ts';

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

/** `text` is shown when the pointer is over it. */
export interface Bar {
  readonly fromMs: number;
  readonly toMs: number;
  readonly text: string;
}

/** Each `add` method draws below the last. */
export class Chart {
  readonly #members: Timeline['members'];
  readonly #width: number;
  readonly #gutter: number;
  readonly #endMs: number;
  readonly #parts: string[] = [];
  #faults: readonly Bar[] = [];
  #y = 0;

  /**
   * `width` and `gutter`, the space for labels, are in pixels. A narrow page needs its own chart, so that the text
   * keeps its size.
   */
  constructor(members: Timeline['members'], width: number, gutter: number) {
    this.#members = members;
    this.#width = width;
    this.#gutter = gutter;
    this.#endMs = Math.max(1_000, ...members.map(({ spans }) => spans.at(-1)?.toMs ?? 0));
  }

  addHeading(content: string): void {
    this.#parts.push(text(0, this.#y + 22, content, 'heading'));
    this.#y += headingHeight;
  }

  /** A bar's `kind` is a class of the style sheet. */
  addRow(label: string, bars: readonly (Bar & { readonly kind: string })[]): void {
    if (label !== '') this.#parts.push(text(0, this.#y + 14, label));
    for (const { kind, fromMs, toMs, text: title } of bars) {
      const size = `width="${round(Math.max(3, this.#x(toMs) - this.#x(fromMs)))}" height="${barHeight}"`;
      const tooltip = `<title>${escapeHtml(`${formatClock(fromMs)} ${title}`)}</title>`;
      this.#parts.push(`<rect class="${kind}" x="${this.#x(fromMs)}" y="${this.#y + 4}" ${size}>${tooltip}</rect>`);
    }
    this.#y += rowHeight;
  }

  /** Draws a row for each kind of fault, and shades the whole chart during each. */
  addFaults(faults: readonly (Bar & { readonly fault: string })[]): void {
    this.#faults = faults;
    this.addHeading('Faults');
    for (const name of [...new Set(faults.map(({ fault }) => fault))].sort()) {
      this.addRow(
        name,
        faults.filter(({ fault }) => fault === name).map((bar) => ({ ...bar, kind: 'fault' })),
      );
    }
  }

  addMembers(): void {
    this.addHeading('Members');
    for (const { name, spans } of this.#members) {
      const bars = mergeSpans(spans, this.#endMs / this.#width).map((span) => ({
        ...span,
        kind: span.role,
        text: `to ${formatClock(span.toMs)}: ${name} ${roleTexts[span.role]}`,
      }));
      this.addRow(name, bars);
    }
  }

  addPlot(content: string, samples: readonly Sample[], axis: Axis): void {
    this.addHeading(content);
    const bottom = this.#y + plotHeight;
    const toY = (value: number): number => round(bottom - Math.min(1, Math.max(0, axis.scale(value))) * plotHeight);
    for (const { value, text: label } of axis.ticks) {
      this.#parts.push(`<path class="rule" d="M${this.#gutter} ${toY(value)}H${this.#width - 8}"/>`);
      this.#parts.push(text(this.#gutter - 8, toY(value) + 4, label, 'end'));
    }
    const points = downsample(samples);
    for (const kind of ['most', 'median'] as const) {
      const path = linePath(
        points,
        (sample) => this.#x(sample.atMs + 500),
        (sample) => toY(sample[kind]),
      );
      this.#parts.push(`<path class="${kind}" d="${path}"/>`);
    }
    this.#y = bottom + 8;
  }

  /** Adds the time axis and a line for each violation, and returns the SVG. */
  render(violations: readonly Violation[]): string {
    const [y, width, parts] = [this.#y, this.#width, [...this.#parts]];
    const seconds = this.#endMs / 1_000;
    const backdrop = this.#faults.map(({ fromMs, toMs }) => {
      const size = `width="${round(Math.max(1, this.#x(toMs) - this.#x(fromMs)))}" height="${y - headingHeight}"`;
      return `<rect class="shade" x="${this.#x(fromMs)}" y="${headingHeight}" ${size}/>`;
    });
    const step = tickSeconds.find((each) => (seconds / each) * 60 <= width - this.#gutter) ?? 86_400;
    for (let second = 0; second <= seconds; second += step) {
      backdrop.push(`<path class="rule" d="M${this.#x(1_000 * second)} ${headingHeight}V${y}"/>`);
      parts.push(text(this.#x(1_000 * second), y + 14, formatClock(1_000 * second), 'middle'));
    }
    for (const { atMs, text: label } of violations.slice(0, 100)) {
      const tooltip = `<title>${escapeHtml(`${formatClock(atMs)} ${label}`)}</title>`;
      parts.push(`<path class="violation" d="M${this.#x(atMs)} ${headingHeight}V${y}">${tooltip}</path>`);
    }
    const box = `viewBox="0 0 ${width} ${y + 24}" width="${width}" height="${y + 24}"`;
    return `<svg xmlns="http://www.w3.org/2000/svg" ${box} role="img" aria-label="Timeline">\n${[...backdrop, ...parts].join('\n')}\n</svg>`;
  }

  #x(ms: number): number {
    const fraction = Math.min(1, Math.max(0, ms / this.#endMs));
    return round(this.#gutter + fraction * (this.#width - this.#gutter - 8));
  }
}

export function escapeHtml(content: string): string {
  return escapeControls(content, '\n\t').replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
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

export function logarithmicAxis(samples: readonly Sample[]): Axis {
  const powers = Math.max(2, Math.ceil(Math.log10(Math.max(1, ...samples.map(({ most }) => most)))));
  const ticks = Array.from({ length: powers + 1 }, (_, power) => ({
    value: 10 ** power,
    text: power < 3 ? `${10 ** power} ms` : `${10 ** (power - 3)} s`,
  }));
  return { ticks, scale: (value) => Math.log10(Math.max(1, value)) / powers };
}

export function linearAxis(samples: readonly Sample[]): Axis {
  const max = Math.max(500, ...samples.map((sample) => sample.most));
  const tick = [250, 500, 1_000, 2_000, 5_000, 10_000, 20_000].find((each) => max / each <= 4) ?? 60_000;
  const count = Math.ceil(max / tick);
  const ticks = Array.from({ length: count + 1 }, (_, i) => ({ value: i * tick, text: `${(i * tick) / 1_000} s` }));
  return { ticks, scale: (value) => value / (count * tick) };
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}

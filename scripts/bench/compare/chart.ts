/**
 * Draws the results as an SVG for light and dark pages. etcd is 1 on a logarithmic scale, and bars to the right favour
 * leasehold.
 */
import { type Comparison, cpuRatio, type IdleUsage, speedRatio } from './figures.ts';

const width = 820;
const labelWidth = 270;
const barsWidth = 430;
const rowHeight = 40;
const barHeight = 13;
const top = 58;
const bottom = 30;
/** Colours that are readable on white and on black. */
const colours = { text: '#808080', rule: '#8c8c8c', speed: '#3b82c4', cpu: '#2f9e6e', memory: '#c4833b' };

interface Row {
  readonly name: string;
  readonly bars: readonly { readonly ratio: number; readonly colour: string }[];
}

function buildRows(results: readonly Comparison[], [ours, theirs]: readonly IdleUsage[]): readonly Row[] {
  const rows = results.map((result) => {
    const speed = { ratio: speedRatio(result) ?? 0, colour: colours.speed };
    return { name: result.name, bars: [speed, { ratio: 1 / cpuRatio(result), colour: colours.cpu }] };
  });
  if (ours !== undefined && theirs !== undefined) {
    const cpu = { ratio: theirs.cpuPercent / ours.cpuPercent, colour: colours.cpu };
    const memory = { ratio: theirs.memoryMib / ours.memoryMib, colour: colours.memory };
    rows.push({ name: 'idle member', bars: [cpu, memory] });
  }
  // A figure that is missing, or too small to measure, has no bar.
  return rows.map(({ name, bars }) => ({ name, bars: bars.filter(({ ratio }) => Number.isFinite(Math.log2(ratio))) }));
}

/** `idle` is empty, or lists leasehold and then etcd. `etcd` is its name and version. */
export function renderChart(results: readonly Comparison[], idle: readonly IdleUsage[], etcd: string): string {
  const rows = buildRows(results, idle);
  const powers = rows.flatMap(({ bars }) => bars.map(({ ratio }) => Math.log2(ratio)));
  const [lowest, highest] = [Math.floor(Math.min(-1, ...powers)), Math.ceil(Math.max(1, ...powers))];
  const height = top + rows.length * rowHeight + bottom;
  const x = (ratio: number): number =>
    round(labelWidth + (barsWidth * (Math.log2(ratio) - lowest)) / (highest - lowest));
  const parts: string[] = [];
  for (let power = lowest; power <= highest; power++) {
    const ratio = 2 ** power;
    const dash = ratio === 1 ? '' : ' stroke-dasharray="2 4" opacity="0.5"';
    parts.push(line(x(ratio), top - 8, height - bottom, dash));
    parts.push(text(x(ratio), height - bottom + 18, ratio === 1 ? etcd : `× ${ratio}`, 'middle'));
  }
  parts.push(text(labelWidth - 12, 27, 'leasehold, higher is better:', 'end'));
  parts.push(legend(labelWidth, colours.speed, 'speed'));
  parts.push(legend(labelWidth + 90, colours.cpu, 'CPU efficiency'));
  if (idle.length > 0) parts.push(legend(labelWidth + 230, colours.memory, 'memory efficiency'));
  for (const [index, { name, bars }] of rows.entries()) {
    const middle = top + index * rowHeight + barHeight;
    parts.push(text(labelWidth - 12, middle + 5, name, 'end'));
    for (const [n, { ratio, colour }] of bars.entries()) {
      parts.push(bar(middle + (n - bars.length / 2) * (barHeight + 2), ratio, colour, x));
    }
  }
  const title = `<title>leasehold and ${etcd} side by side</title>`;
  const font = 'font-family="system-ui, sans-serif" font-size="13"';
  const openTag = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" ${font} role="img">`;
  return `${openTag}\n${title}\n${parts.join('\n')}\n</svg>\n`;
}

/** A bar from etcd's line to the ratio; to the left if that is below 1. */
function bar(y: number, ratio: number, colour: string, x: (ratio: number) => number): string {
  const [from, to] = ratio < 1 ? [x(ratio), x(1)] : [x(1), x(ratio)];
  const rect = `<rect x="${from}" y="${y}" width="${round(Math.max(1, to - from))}" height="${barHeight}" fill="${colour}"/>`;
  return rect + text(Math.max(to, x(1)) + 5, y + barHeight - 2, ratio.toFixed(ratio < 1 ? 2 : 1), 'start');
}

function legend(x: number, colour: string, label: string): string {
  return `<rect x="${x}" y="16" width="${barHeight}" height="${barHeight}" fill="${colour}"/>${text(x + 20, 27, label, 'start')}`;
}

function line(x: number, from: number, to: number, attributes: string): string {
  return `<line x1="${x}" x2="${x}" y1="${from}" y2="${to}" stroke="${colours.rule}"${attributes}/>`;
}

function text(x: number, y: number, label: string, anchor: 'start' | 'middle' | 'end'): string {
  return `<text x="${round(x)}" y="${round(y)}" fill="${colours.text}" text-anchor="${anchor}">${label}</text>`;
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}

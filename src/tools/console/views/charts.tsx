/** Draws two charts of the last few minutes: a line for the renewal rate, and bars for expiry lag. */
import type { JSX } from 'preact';
import { formatCount, formatDelay } from '../format.ts';
import { rateHistory } from '../poll.ts';
import { retentionMs } from '../rates.ts';

/** The size of the SVG viewBox, which is scaled to fit its container. */
const [width, height] = [300, 60];

export function Charts(): JSX.Element {
  const { rates } = rateHistory;
  const { atMs: nowMs = 0, renewals: current = 0 } = rates.at(-1) ?? {};
  const toX = (atMs: number): string => (width - ((nowMs - atMs) / retentionMs) * width).toFixed(1);
  const peak = Math.max(0, ...rates.map(({ renewals }) => renewals));
  const points = rates.map(
    ({ atMs, renewals }) => `${toX(atMs)} ${(height * (1 - renewals / Math.max(1, peak))).toFixed(1)}`,
  );
  const expiries = rates.filter(({ expired }) => expired > 0);
  const [latest, slowest] = [expiries.at(-1), Math.max(1, ...expiries.map(({ lagMs }) => lagMs))];
  const bars = expiries.map(
    ({ atMs, lagMs }) => `M${toX(atMs)} ${height}v-${Math.max(2, (lagMs / slowest) * height).toFixed(1)}`,
  );
  return (
    <div id="charts">
      <Chart
        title="Keep-alives"
        value={`${formatCount(Math.round(current))} per second`}
        peak={`up to ${formatCount(Math.round(peak))}`}
        path={points.length === 0 ? '' : `M${points.join('L')}`}
      />
      <Chart
        title="Lease expiry lag"
        value={latest === undefined ? 'none yet' : formatDelay(latest.lagMs)}
        peak={latest === undefined ? '' : `up to ${formatDelay(slowest)}`}
        path={bars.join('')}
      />
    </div>
  );
}

function Chart({
  title,
  value,
  peak,
  path,
}: Readonly<Record<'title' | 'value' | 'peak' | 'path', string>>): JSX.Element {
  return (
    <figure class="card">
      <figcaption>
        {title} <strong>{value}</strong>
      </figcaption>
      <svg viewBox={`0 0 ${width} ${height}`} preserveAspectRatio="none" aria-hidden="true">
        <path d={path} />
      </svg>
      <div class="axis">
        <span>5 min ago</span>
        <span>{peak}</span>
        <span>now</span>
      </div>
    </figure>
  );
}

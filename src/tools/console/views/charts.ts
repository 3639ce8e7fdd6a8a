/** Draws two SVG charts of the last few minutes: a line for the renewal rate, and bars for expiry lag. */
import { byId, setText } from '../dom.ts';
import { formatCount, formatDelay } from '../format.ts';
import { type Rates, retentionMs } from '../rates.ts';

/** The size of the SVG viewBox, which is scaled to fit its container. */
const [width, height] = [300, 60];

export function showCharts(rates: readonly Rates[]): void {
  const latest = rates.at(-1);
  if (latest === undefined) return;
  const toX = (atMs: number): number => width - ((latest.atMs - atMs) / retentionMs) * width;

  const peak = Math.max(...rates.map(({ renewals }) => renewals));
  const points = rates.map(
    ({ atMs, renewals }) => `${toX(atMs).toFixed(1)} ${(height - (renewals / Math.max(1, peak)) * height).toFixed(1)}`,
  );
  draw('renewals', `M${points.join('L')}`);
  setText(byId('renewals-value'), `${formatCount(Math.round(latest.renewals))} per second`);
  setText(byId('renewals-peak'), `up to ${formatCount(Math.round(peak))}`);

  const expiries = rates.filter(({ expired }) => expired > 0);
  const latestExpiry = expiries.at(-1);
  const slowest = Math.max(0, ...expiries.map(({ lagMs }) => lagMs));
  const bars = expiries.map(
    ({ atMs, lagMs }) =>
      `M${toX(atMs).toFixed(1)} ${height}v-${Math.max(2, (lagMs / (slowest || 1)) * height).toFixed(1)}`,
  );
  draw('lag', bars.join(''));
  setText(byId('lag-value'), latestExpiry === undefined ? 'none yet' : formatDelay(latestExpiry.lagMs));
  setText(byId('lag-peak'), latestExpiry === undefined ? '' : `up to ${formatDelay(slowest)}`);
}

function draw(id: string, path: string): void {
  byId(`${id}-chart`).querySelector('path')?.setAttribute('d', path);
}

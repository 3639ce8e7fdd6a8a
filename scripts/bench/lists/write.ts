/** Formats the results of `lists`, and judges them. Pure. */
import type { Target } from '../choices.ts';
import type { Listed } from './listing.ts';
import type { Small } from './small.ts';

/** One row on one system. */
export interface Found extends Listed {
  readonly row: string;
  readonly target: Target;
  /** On a connection without lists. */
  readonly apart: Small;
}

const renewalMsMax = 500;
/** Waits of the same length differ by this much from run to run. */
const noise = { median: { factor: 1.2, ms: 1 }, longest: { factor: 1.5, ms: 50 } };

const nameWidth = 12;
const widths = [15, 15, 15, 15, 8, 8, 8, 8];
const heads = [
  ['same conn', 'ection         ', 'another', ' connection    ', 'events', 'calls', 'lists', ''],
  ['call, ms', 'renewal, ms', 'call, ms', 'renewal, ms', 'missed', 'failed', 'failed', 'MB/s'],
];

const line = (name: string, cells: readonly string[]): string =>
  `${name.padEnd(nameWidth)}${cells.map((cell, at) => cell.padStart(widths[at] as number)).join('')}\n`;

/** Waits are medians and longest ones. */
export const headOf = (): string => heads.map((cells) => line('', cells)).join('');

export function simpleOf({ target, small, apart, failed, firstError, megabytesPerSecond }: Found): string {
  const errors = new Set([firstError, small.firstError, apart.firstError].filter((text) => text !== ''));
  return [
    line(`  ${target}`, [
      waits(small.callMsMedian, small.callMsLongest),
      waits(small.renewalMsMedian, small.renewalMsLongest),
      waits(apart.callMsMedian, apart.callMsLongest),
      waits(apart.renewalMsMedian, apart.renewalMsLongest),
      String(small.missed + apart.missed),
      String(small.failed + apart.failed),
      String(failed),
      short(megabytesPerSecond),
    ]),
    ...[...errors].map((text) => `    ${text}\n`),
  ].join('');
}

/** What leasehold does worse than it should; without etcd's figures only by itself. */
export function misses(ours: Found, etcd: Found | undefined): readonly string[] {
  const found: string[] = [];
  if (ours.failed > 0) found.push(`${ours.failed} lists failed`);
  for (const [where, mine, theirs] of [
    ['on the same connection', ours.small, etcd?.small],
    ['on another connection', ours.apart, etcd?.apart],
  ] as const) {
    if (mine.failed > 0) found.push(`${mine.failed} small calls failed ${where}`);
    if (mine.missed > 0) found.push(`${mine.missed} events were missed ${where}`);
    if (mine.renewalMsLongest > renewalMsMax)
      found.push(`a renewal took ${short(mine.renewalMsLongest)} ms ${where}, above ${renewalMsMax}`);
    if (theirs === undefined) continue;
    for (const [which, ms, etcdMs, allowed] of [
      ['the median small call', mine.callMsMedian, theirs.callMsMedian, noise.median],
      ['the longest small call', mine.callMsLongest, theirs.callMsLongest, noise.longest],
    ] as const)
      if (ms > allowed.factor * etcdMs + allowed.ms)
        found.push(`${which} took ${short(ms)} ms ${where}, with etcd ${short(etcdMs)}`);
  }
  return found;
}

const waits = (median: number, longest: number): string => `${short(median)} / ${short(longest)}`;

function short(value: number): string {
  return value >= 100 ? Math.round(value).toLocaleString('en') : value.toFixed(1);
}

/** Two loads on the same members, in turn: how many times the CPU time of the one the other takes. */
import type { ProcessCluster } from '../../cluster/cluster.ts';
import { spread } from './compare/figures.ts';
import { LoadProcess } from './load/load.ts';
import type { Measured } from './load/meter.ts';
import type { Part } from './load/part.ts';
import { progress } from './row.ts';

export type Shape = Pick<Part, 'kind' | 'connections' | 'clients' | 'window' | 'tls'>;

interface Medians {
  readonly perSecond: number;
  readonly cpuMicros: number;
}

export interface SideBySide {
  readonly medians: readonly [Medians, Medians];
  /** Of the second load. The median of the rounds' ratios, as a machine's speed changes from round to round. */
  readonly cpuTimes: number;
}

const rounds = 5;
const warmSeconds = 1;

export async function sideBySide(
  cluster: ProcessCluster,
  shapes: readonly [Shape, Shape],
  seconds: number,
): Promise<SideBySide> {
  const load = new LoadProcess();
  const measure = async (shape: Shape): Promise<Measured> => {
    const endpoints = [(await cluster.leader()).endpoint];
    const pids = cluster.members.map(({ pid }) => pid);
    const measured = await load.measure({ ...shape, endpoints, pids, warmSeconds, seconds });
    if (measured.errors > 0) throw new Error(`${measured.errors} calls failed: ${measured.firstError}`);
    return measured;
  };
  try {
    const pairs: (readonly [Measured, Measured])[] = [];
    // The first round warms up members and load.
    for (let round = 0; round <= rounds; round++) {
      progress(`round ${round} of ${rounds}`, false);
      const pair = [await measure(shapes[0]), await measure(shapes[1])] as const;
      if (round > 0) pairs.push(pair);
    }
    return {
      medians: [mediansOf(pairs.map(([first]) => first)), mediansOf(pairs.map(([, second]) => second))],
      cpuTimes: spread(pairs.map(([first, second]) => cpuMicrosOf(second) / cpuMicrosOf(first))).median,
    };
  } finally {
    load.end();
  }
}

function cpuMicrosOf({ memberCpuSeconds, operations }: Measured): number {
  return (memberCpuSeconds * 1e6) / operations;
}

function mediansOf(measured: readonly Measured[]): Medians {
  return {
    perSecond: spread(measured.map(({ operations, seconds }) => operations / seconds)).median,
    cpuMicros: spread(measured.map(cpuMicrosOf)).median,
  };
}

/** By side and name: `tlsCpuMs`. */
export function figuresOf(sides: Readonly<Record<string, object>>): Readonly<Record<string, number>> {
  const named = Object.entries(sides).flatMap(([side, figures]) =>
    Object.entries(figures).map(([name, value]) => [`${side}${name[0]?.toUpperCase()}${name.slice(1)}`, value]),
  );
  return Object.fromEntries(named);
}

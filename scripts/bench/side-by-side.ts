/** Two loads on the same members, in turn: how many times the CPU time of the one the other takes. */
import type { ProcessCluster } from '../../cluster/cluster.ts';
import { LoadProcess } from './load/load.ts';
import type { Measured } from './load/meter.ts';
import type { Part } from './load/part.ts';
import { progress } from './row.ts';

export type Shape = Pick<Part, 'kind' | 'connections' | 'clients' | 'window' | 'keys' | 'valueBytes' | 'tls'>;

interface Means {
  readonly perSecond: number;
  readonly cpuMicros: number;
}

export interface SideBySide {
  /** Of all rounds together, as members merge their tables in some rounds only. */
  readonly means: readonly [Means, Means];
  /** Of the second load. */
  readonly cpuTimes: number;
}

const rounds = 8;
const warmSeconds = 0.5;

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
    const seen: readonly [Measured[], Measured[]] = [[], []];
    // Two rounds warm up members and load. Each side is first in every other round.
    for (let round = -1; round <= rounds; round++) {
      progress(`round ${Math.max(0, round)} of ${rounds}`, false);
      for (const side of round % 2 === 0 ? ([0, 1] as const) : ([1, 0] as const)) {
        const measured = await measure(shapes[side]);
        if (round > 0) seen[side].push(measured);
      }
    }
    const means = [meansOf(seen[0]), meansOf(seen[1])] as const;
    return { means, cpuTimes: means[1].cpuMicros / means[0].cpuMicros };
  } finally {
    load.end();
  }
}

function meansOf(measured: readonly Measured[]): Means {
  const sum = (figure: 'operations' | 'seconds' | 'memberCpuSeconds'): number =>
    measured.reduce((all, each) => all + each[figure], 0);
  return {
    perSecond: sum('operations') / sum('seconds'),
    cpuMicros: (sum('memberCpuSeconds') * 1e6) / sum('operations'),
  };
}

/** By side and name: `tlsCpuMs`. */
export function figuresOf(sides: Readonly<Record<string, object>>): Readonly<Record<string, number>> {
  const named = Object.entries(sides).flatMap(([side, figures]) =>
    Object.entries(figures).map(([name, value]) => [`${side}${name[0]?.toUpperCase()}${name.slice(1)}`, value]),
  );
  return Object.fromEntries(named);
}

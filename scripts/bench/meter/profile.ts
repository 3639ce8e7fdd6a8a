/** Finds the functions of one turn in a CPU profile of V8. Pure. */
import type { Turn } from './turns.ts';

interface Profile {
  readonly nodes: readonly {
    readonly id: number;
    readonly callFrame: { readonly functionName: string; readonly url: string; readonly lineNumber: number };
    readonly children?: readonly number[];
  }[];
  readonly samples: readonly number[];
  readonly timeDeltas: readonly number[];
  /** In microseconds of the machine's monotonic clock. */
  readonly startTime: number;
}

const shown = 6;
const wayShown = 6;
/** The way to the work is shown as far down as one function has this share of the turn. */
const wayShare = 0.5;

/** The way to where the time went, and the functions that took most by themselves, by the clock. */
export function hottest(text: string, { fromMs, untilMs }: Pick<Turn, 'fromMs' | 'untilMs'>): readonly string[] {
  const { nodes, samples, timeDeltas, startTime } = JSON.parse(text) as Profile;
  const selfMs = new Map<number, number>();
  let atMs = startTime / 1_000;
  for (const [n, node] of samples.entries()) {
    const beforeMs = atMs;
    atMs += (timeDeltas[n] as number) / 1_000;
    const ms = Math.min(atMs, untilMs) - Math.max(beforeMs, fromMs);
    if (ms > 0) selfMs.set(node, (selfMs.get(node) ?? 0) + ms);
  }
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const totalMs = new Map<number, number>();
  // Children come after their parents.
  for (const { id, children = [] } of [...nodes].reverse())
    totalMs.set(
      id,
      children.reduce((sum, child) => sum + (totalMs.get(child) ?? 0), selfMs.get(id) ?? 0),
    );
  const nameOf = (id: number): string => {
    const { functionName, url, lineNumber } = byId.get(id)?.callFrame ?? { functionName: '', url: '', lineNumber: 0 };
    const place = url === '' ? '' : ` ${url.replace(/^.*\/(dist|node_modules)\//, '')}:${lineNumber + 1}`;
    return `${functionName || '(anonymous)'}${place}`;
  };
  const way: string[] = [];
  const wholeMs = totalMs.get(nodes[0]?.id ?? 0) ?? 0;
  for (let node = nodes[0]; node !== undefined; ) {
    const next = node.children?.find((child) => (totalMs.get(child) ?? 0) >= wayShare * wholeMs);
    if (next === undefined) break;
    way.push(nameOf(next));
    node = byId.get(next);
  }
  const byName = new Map<string, number>();
  for (const [id, ms] of selfMs) byName.set(nameOf(id), (byName.get(nameOf(id)) ?? 0) + ms);
  const most = [...byName].sort((a, b) => b[1] - a[1]).slice(0, shown);
  return [
    `in ${way.slice(-wayShown).join(' > ')}`,
    ...most.map(([name, ms]) => `${ms.toFixed(1).padStart(8)} ms ${name}`),
  ];
}

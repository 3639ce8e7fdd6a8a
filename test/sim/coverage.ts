/** Counts how often each kind of fault was injected in a set of runs, and how often each pair of kinds overlapped. */
import { type FaultKind, faultKinds } from './faults/kinds.ts';
import type { RunReport } from './report.ts';

/** Every fault is assumed to have an effect for at least this long. */
const effectMsMin = 1_000;

export class Coverage {
  readonly #kinds = new Map<FaultKind, number>();
  readonly #pairs = new Map<string, number>();

  /** Adds a run. Only kinds that took effect count. Pairs count if their scheduled intervals overlap. */
  add({ plan, faults: injected }: RunReport): void {
    for (const [kind, count] of injected) this.#kinds.set(kind, (this.#kinds.get(kind) ?? 0) + count);
    const faults = plan.faults.filter(({ kind }) => injected.has(kind));
    faults.forEach((fault, i) => {
      const endMs = fault.atMs + Math.max(fault.forMs, effectMsMin);
      for (let j = i + 1; j < faults.length; j++) {
        const other = faults[j];
        if (other === undefined || other.atMs > endMs) break;
        this.#addPair(pairKey(fault.kind, other.kind), 1);
      }
    });
  }

  toJson(): CoverageJson {
    return { kinds: [...this.#kinds], pairs: [...this.#pairs] };
  }

  /** Adds what another process counted. */
  addJson({ kinds, pairs }: CoverageJson): void {
    for (const [kind, count] of kinds) this.#kinds.set(kind, (this.#kinds.get(kind) ?? 0) + count);
    for (const [pair, count] of pairs) this.#addPair(pair, count);
  }

  /** Fault kinds with their counts, most frequent first. */
  get kinds(): readonly (readonly [FaultKind, number])[] {
    return [...this.#kinds].sort(([, a], [, b]) => b - a);
  }

  get total(): number {
    return [...this.#kinds.values()].reduce((sum, count) => sum + count, 0);
  }

  /** Formats the counts. A pair is well covered if it overlapped `threshold` times. */
  table(threshold = 100): readonly string[] {
    const lines = faultKinds.map((kind) => {
      const partners = faultKinds.filter((other) => this.#pairCount(kind, other) > 0).length;
      const often = faultKinds.filter((other) => this.#pairCount(kind, other) >= threshold).length;
      const count = `${this.#kinds.get(kind) ?? 0}`.padStart(8);
      return `${kind.padEnd(18)}${count}${`${partners}`.padStart(10)}${`${often}`.padStart(10)}`;
    });
    const header = `${'fault'.padEnd(18)}${'injected'.padStart(8)}${'overlaps'.padStart(10)}${`>= ${threshold}x`.padStart(10)}`;
    return [header, ...lines, ...this.#pairLines(threshold)];
  }

  #pairLines(threshold: number): readonly string[] {
    const all = faultKinds.flatMap((a, i) => faultKinds.slice(i).map((b) => [a, b] as const));
    const seen = all.filter(([a, b]) => this.#pairCount(a, b) > 0).length;
    const often = all.filter(([a, b]) => this.#pairCount(a, b) >= threshold).length;
    const rare = all
      .map(([a, b]) => [`${a}+${b}`, this.#pairCount(a, b)] as const)
      .sort(([, a], [, b]) => a - b)
      .slice(0, 10)
      .map(([pair, count]) => `${pair} ${count}`);
    return [
      `${seen} of ${all.length} pairs overlapped, ${often} of them ${threshold} times or more`,
      `rarest: ${rare.join(', ')}`,
    ];
  }

  #pairCount(a: FaultKind, b: FaultKind): number {
    return this.#pairs.get(pairKey(a, b)) ?? 0;
  }

  #addPair(pair: string, count: number): void {
    this.#pairs.set(pair, (this.#pairs.get(pair) ?? 0) + count);
  }
}

/** The serialized form, for passing counts between processes. */
export interface CoverageJson {
  readonly kinds: readonly (readonly [FaultKind, number])[];
  readonly pairs: readonly (readonly [string, number])[];
}

function pairKey(a: FaultKind, b: FaultKind): string {
  return a < b ? `${a}+${b}` : `${b}+${a}`;
}

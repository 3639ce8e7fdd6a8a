/** Reads what `turn-meter.mjs` noted in a member. */
/** A turn of a member's event loop. */
export interface Turn {
  /** On the machine's monotonic clock. */
  readonly fromMs: number;
  readonly untilMs: number;
  /** CPU time without garbage collection, and with nothing else. */
  readonly stepMs: number;
  readonly garbageMs: number;
}

/** The machine's monotonic clock. */
export function clockMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/** The long turns of a member's notes that ended after `sinceMs`. */
export function turnsOf(text: string, sinceMs = 0): readonly Turn[] {
  return text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const [fromMs = 0, longMs = 0, cpuMs = 0, garbageMs = 0] = line.split(' ').map(Number);
      return { fromMs, untilMs: fromMs + longMs, stepMs: Math.max(0, cpuMs - garbageMs), garbageMs };
    })
    .filter(({ untilMs }) => untilMs > sinceMs);
}

/** The turn with the longest step. */
export function longest(turns: readonly Turn[]): Turn | undefined {
  return turns.reduce<Turn | undefined>((most, each) => (each.stepMs > (most?.stepMs ?? 0) ? each : most), undefined);
}

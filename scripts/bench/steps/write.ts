/** Formats the results of `steps`. Pure. */

/** One large request, and what the members and small calls noticed of it. */
export interface Noticed {
  readonly name: string;
  readonly title: string;
  readonly seconds: number;
  /** Why it failed; empty if it did not. */
  readonly problem: string;
  /** The longest step of each member's loop, the leader's first, in CPU time without garbage collection. */
  readonly stepMs: readonly number[];
  /** For crowds: the longest turn of any member by the clock, and so the longest delay of a heartbeat or a write of the log. */
  readonly heldMs?: number | undefined;
  /** The most garbage collection within one turn of any member, in CPU time. */
  readonly garbageMs: number;
  readonly putMsMedian: number;
  readonly getMsMedian: number;
  readonly smallMsLongest: number;
  readonly smallErrors: number;
  readonly smallError: string;
  readonly elections: number;
  /** Memory of the largest member, and how much the one grew that grew most. */
  readonly residentMb: number;
  readonly grownMb: number;
  /** Functions of the longest step, if it was profiled. */
  readonly functions: readonly string[];
}

const heldMsMax = 50;
const nameWidth = 13;
const widths = [7, 9, 16, 9, 9, 8, 9, 9, 8];
const heads = [
  ['', 'longest', ' step, CPU ms   ', 'garbage', 'small', ' calls, ', 'ms       ', 'elec-', 'memory'],
  ['s', 'leader', 'others', 'ms', 'put', 'get', 'longest', 'tions', 'MB'],
];

const line = (name: string, cells: readonly string[]): string =>
  `${name.padEnd(nameWidth)}${cells.map((cell, at) => cell.padStart(widths[at] as number)).join('')}\n`;

export const headOf = (): string => heads.map((cells) => line('', cells)).join('');

export function simpleOf(row: Noticed): string {
  const [leader = 0, ...others] = row.stepMs;
  const cells = [
    short(row.seconds),
    short(leader),
    others.map(short).join(' '),
    short(row.garbageMs),
    short(row.putMsMedian),
    short(row.getMsMedian),
    short(row.smallMsLongest),
    String(row.elections),
    `+${Math.round(row.grownMb)}`,
  ];
  const notes = [
    ...(row.problem === '' ? [] : [`failed: ${row.problem}`]),
    ...(row.smallErrors === 0 ? [] : [`${row.smallErrors} small calls failed: ${row.smallError}`]),
    ...(row.heldMs === undefined ? [] : [`heartbeats and the log waited ${short(row.heldMs)} ms at most`]),
    ...row.functions,
  ];
  return `${line(row.name, cells)}${notes.map((note) => `  ${note}\n`).join('')}`;
}

/** Whether it harms nobody. */
export function holds(row: Noticed, stepMsMax: number): boolean {
  const isPrompt = row.heldMs === undefined ? Math.max(...row.stepMs) <= stepMsMax : row.heldMs <= heldMsMax;
  return row.problem === '' && row.smallErrors === 0 && row.elections === 0 && isPrompt;
}

function short(value: number): string {
  return value >= 100 ? Math.round(value).toLocaleString('en') : value.toFixed(1);
}

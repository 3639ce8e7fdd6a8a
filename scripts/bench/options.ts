/** The command line that all benchmarks share. */

/** A system to measure. */
export type Target = 'leasehold' | 'etcd';

export class UsageError extends Error {}

/** Each flag's description and parser. A parser returns undefined for an invalid value. */
const flags = {
  target: ['leasehold, etcd or both', oneOf('leasehold', 'etcd', 'both')],
  security: ['none, or tls (mutual TLS for clients and peers, and a non-root user)', oneOf('none', 'tls')],
  delay: ['one-way delay between members in milliseconds', integerFrom(0)],
  only: ['text that the names of the measured rows must contain', String],
  svg: ['file to write a chart to', String],
  endpoint: ['HOST:PORT of a server to use instead of starting one', String],
  rounds: ['number of repetitions, at least 1', integerFrom(1)],
  millis: ['duration of one measurement in milliseconds, at least 1', integerFrom(1)],
  leases: ['number of leases, at least 1', integerFrom(1)],
  keys: ['number of keys with 100-byte values, at least 1', integerFrom(1)],
  watchers: ['number of watchers on one member, at least 1', integerFrom(1)],
  ttl: ['lease TTL in seconds, at least 2', integerFrom(2)],
  busy: ['number of busy processes per core', integerFrom(0)],
} as const;

export type Options = { readonly [Flag in keyof typeof flags]: NonNullable<ReturnType<(typeof flags)[Flag][1]>> };

export interface Benchmark {
  readonly summary: string;
  /** The flags that it accepts. `run` receives only these. */
  readonly defaults: Partial<Options>;
  /** Returns the results as Markdown. */
  run(options: Options): Promise<string>;
}

export const flagsHelp: string = Object.entries(flags)
  .map(([name, [description]]) => `  --${name.padEnd(11)}${description}\n`)
  .join('');

export const flagNames: readonly string[] = Object.keys(flags);

export function parseOptions(given: Iterable<readonly [string, string]>, defaults: Partial<Options>): Options {
  const entries = [...given].map(([name, text]) => {
    if (!(name in defaults)) throw new UsageError(`this benchmark has no --${name}`);
    const [description, parse] = flags[name as keyof Options];
    const value = parse(text);
    if (value === undefined) throw new UsageError(`invalid --${name}=${text}: expected ${description}`);
    return [name, value];
  });
  return { ...defaults, ...Object.fromEntries(entries) };
}

/** The names that `--only` selects. */
export function select<Name extends string>(names: readonly Name[], only: string): Name[] {
  const selected = names.filter((name) => name.includes(only));
  if (selected.length === 0) throw new UsageError(`--only=${only} matches none of: ${names.join('; ')}`);
  return selected;
}

function oneOf<Word extends string>(...words: Word[]): (text: string) => Word | undefined {
  return (text) => words.find((word) => word === text);
}

function integerFrom(min: number): (text: string) => number | undefined {
  return (text) => (/^\d+$/.test(text) && Number(text) >= min ? Number(text) : undefined);
}

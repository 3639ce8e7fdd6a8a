/** The command line of `npm run bench -- compare`. */
import { parseArgs } from 'node:util';
import { type Target, targetsOf, ways } from '../choices.ts';
import { roads, rows } from './rows.ts';

export interface CompareOptions {
  readonly roads: readonly string[];
  readonly targets: readonly Target[];
  /** Who makes the load: our own generator, or etcd's Go client. */
  readonly load: 'own' | 'go';
  readonly rounds: number;
  readonly seconds: number;
  readonly warmSeconds: number;
  readonly write: 'simple' | 'markdown' | 'json';
  readonly svg: string | undefined;
  readonly check: boolean;
}

export const compareHelp = `Usage: npm run bench -- compare [road…] [flags]

Starts three members, and three of etcd 3.7, fresh ones for each road, and does the same work on both in turn (A B A B). etcd is built
once from the Go module proxy, with Go 1.26 or newer; BENCH_ETCD=path names another. Prints medians of the rounds with their spread, the
ratio to etcd, the CPU of the servers' processes per operation, and the load's own share of the machine. Without roads: all but the last.

${roads.map((road) => `  ${road}`).join('\n')}

That one goes through an API server, which is built once too, in some minutes.

  --rounds=N    of each, one after the other                       (default 3)
  --seconds=S   measured in each round                             (default 3)
  --warm=S      of the same work before, unmeasured                (default 1.5)
  --target=T    leasehold, etcd or both                            (default both)
  --load=WHO    own, or go: etcd's client, without grant-rate      (default own)
  -w HOW        simple, markdown, or json: one object a row        (default simple)
  --svg=FILE    also draws the ratios into it
  --check       exit with 1 if a wanted ratio is missed
  --help
`;

/** Returns the options, `help`, or the mistake. */
export function compareArguments(
  args: readonly string[],
): CompareOptions | { readonly help: true } | { readonly mistake: string } {
  const parsed = parse(args);
  if ('mistake' in parsed) return parsed;
  const { values, positionals } = parsed;
  if (values.help) return { help: true };
  const unknown = positionals.find((word) => !roads.includes(word));
  if (unknown !== undefined) return { mistake: `${unknown} is no road of compare` };
  const rounds = Number(values.rounds);
  const seconds = Number(values.seconds);
  const warmSeconds = Number(values.warm);
  if (!Number.isInteger(rounds) || rounds < 1) return { mistake: '--rounds must be a whole number above 0' };
  if (!(seconds > 0)) return { mistake: '--seconds must be above 0' };
  if (!(warmSeconds >= 0)) return { mistake: '--warm must not be below 0' };
  const targets = targetsOf.get(values.target);
  if (targets === undefined) return { mistake: '--target must be leasehold, etcd or both' };
  const { load } = values;
  if (load !== 'own' && load !== 'go') return { mistake: '--load must be own or go' };
  const fixedRate = rows.find(({ shape }) => shape.perSecond !== undefined)?.road;
  if (load === 'go' && positionals.some((road) => road === fixedRate))
    return { mistake: `${fixedRate} takes --load=own, as the Go client keeps no rate` };
  const usual = roads.filter((road) => road !== 'kubernetes' && (load === 'own' || road !== fixedRate));
  const write = ways.find((way) => way === values['write-out']);
  if (write === undefined) return { mistake: '-w must be simple, markdown or json' };
  if (values.check && targets.length < 2) return { mistake: '--check compares: it takes --target=both' };
  if (values.svg !== undefined && targets.length < 2) return { mistake: '--svg compares: it takes --target=both' };
  return {
    roads: positionals.length === 0 ? usual : positionals,
    targets,
    load,
    rounds,
    seconds,
    warmSeconds,
    write,
    svg: values.svg,
    check: values.check,
  };
}

function parse(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        rounds: { type: 'string', default: '3' },
        seconds: { type: 'string', default: '3' },
        warm: { type: 'string', default: '1.5' },
        target: { type: 'string', default: 'both' },
        load: { type: 'string', default: 'own' },
        'write-out': { type: 'string', short: 'w', default: 'simple' },
        svg: { type: 'string' },
        check: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h', default: false },
      },
    });
  } catch (error) {
    return { mistake: error instanceof Error ? error.message : String(error) };
  }
}

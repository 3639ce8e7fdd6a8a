/** The command line of `npm run bench -- steps`. */
import { parseArgs } from 'node:util';
import { jobs } from './jobs.ts';

export interface StepsOptions {
  readonly jobs: readonly string[];
  readonly keys: number;
  readonly callers: number;
  readonly stepMsMax: number;
  readonly profile: boolean;
  readonly check: boolean;
  readonly write: 'simple' | 'json';
}

export const stepsHelp = `Usage: npm run bench -- steps [flags]

Whether a large request holds a member: three members with many keys of 1 kB, on which each of these is asked of the leader, while small
puts and reads go to all members.

${jobs.map(({ name, title }) => `  ${name.padEnd(14)} ${title}`).join('\n')}

Prints for each the longest step of each member's event loop, in CPU time without garbage collection, the small calls' median and longest
wait, elections, and how much the largest member grew meanwhile.

  --only=NAME,… of these                                           (default all)
  --keys=N                                                         (default 100000)
  --callers=N   of one lock                                        (default 10000)
  --step-ms=N   the longest step wanted                            (default 10)
  --profile     also names the functions that took the longest step; the profile makes steps longer
  --check       exit with 1 if a step is longer, a crowd delays heartbeats by 50 ms, a member is elected, or a request fails
  -w HOW        simple, or json: one object a row                  (default simple)
  --help
`;

/** Returns the options, `help`, or the mistake. */
export function stepsArguments(
  args: readonly string[],
): StepsOptions | { readonly help: true } | { readonly mistake: string } {
  const parsed = parse(args);
  if ('mistake' in parsed) return parsed;
  const { values } = parsed;
  if (values.help) return { help: true };
  const only = values.only?.split(',') ?? jobs.map(({ name }) => name);
  const unknown = only.find((word) => !jobs.some(({ name }) => name === word));
  if (unknown !== undefined) return { mistake: `--only: ${unknown} is no row of steps` };
  const [keys, callers, stepMsMax] = [Number(values.keys), Number(values.callers), Number(values['step-ms'])];
  if (!Number.isInteger(keys) || keys < 1) return { mistake: '--keys must be a whole number above 0' };
  if (!Number.isInteger(callers) || callers < 1 || callers > 10_000)
    return { mistake: '--callers must be a whole number from 1 to 10000, which a member lets wait' };
  if (!(stepMsMax > 0)) return { mistake: '--step-ms must be above 0' };
  const write = (['simple', 'json'] as const).find((way) => way === values['write-out']);
  if (write === undefined) return { mistake: '-w must be simple or json' };
  return { jobs: only, keys, callers, stepMsMax, profile: values.profile, check: values.check, write };
}

function parse(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      options: {
        only: { type: 'string' },
        keys: { type: 'string', default: '100000' },
        callers: { type: 'string', default: '10000' },
        'step-ms': { type: 'string', default: '10' },
        profile: { type: 'boolean', default: false },
        check: { type: 'boolean', default: false },
        'write-out': { type: 'string', short: 'w', default: 'simple' },
        help: { type: 'boolean', short: 'h', default: false },
      },
    });
  } catch (error) {
    return { mistake: error instanceof Error ? error.message : String(error) };
  }
}

/**
 * `npm run bench`: measures the figures in the README, on members on this machine. Members and load share its cores; run nothing else
 * beside it.
 */
import { compareArguments, compareHelp } from './bench/compare/arguments.ts';
import { compare } from './bench/compare/compare.ts';
import { lateArguments, lateHelp } from './bench/late/arguments.ts';
import { late } from './bench/late/late.ts';
import { listsArguments, listsHelp } from './bench/lists/arguments.ts';
import { lists } from './bench/lists/lists.ts';
import { NotPrepared } from './bench/load/prepared.ts';
import { roadArguments, roadHelp } from './bench/road-arguments.ts';
import { measureRoads } from './bench/roads.ts';
import { stepsArguments, stepsHelp } from './bench/steps/arguments.ts';
import { steps } from './bench/steps/steps.ts';
import { waiters, waitersArguments, waitersHelp } from './bench/waiters.ts';
import { Lacking } from './compat/client.ts';
import { NoEtcd } from './etcd/program.ts';

const args = process.argv.slice(2);
try {
  if (args[0] === 'compare') await run(compareArguments(args.slice(1)), compareHelp, checked(compare));
  else if (args[0] === 'late') await run(lateArguments(args.slice(1)), lateHelp, checked(late));
  else if (args[0] === 'steps') await run(stepsArguments(args.slice(1)), stepsHelp, checked(steps));
  else if (args[0] === 'lists') await run(listsArguments(args.slice(1)), listsHelp, checked(lists));
  else if (args[0] === 'waiters') await run(waitersArguments(args.slice(1)), waitersHelp, waiters);
  else await run(roadArguments(args), roadHelp, measureRoads);
} catch (error) {
  if (!(error instanceof NoEtcd || error instanceof Lacking || error instanceof NotPrepared)) throw error;
  process.stderr.write(`bench: ${error.message}\n`);
  process.exitCode = 1;
}

/** `read` returns the options, a wish for help, or a mistake; `measure` returns whether all is well. */
async function run<Options extends object>(
  read: Options | { readonly help: true } | { readonly mistake: string },
  help: string,
  measure: (options: Options) => Promise<boolean>,
): Promise<void> {
  if ('mistake' in read) {
    process.stderr.write(`bench: ${read.mistake}; --help lists all\n`);
    process.exitCode = 2;
  } else if ('help' in read) process.stdout.write(help);
  else if (!(await measure(read))) process.exitCode = 1;
}

/** Missed targets count only with `--check`. */
function checked<Options extends { readonly check: boolean }>(
  measure: (options: Options) => Promise<boolean>,
): (options: Options) => Promise<boolean> {
  return async (options) => (await measure(options)) || !options.check;
}

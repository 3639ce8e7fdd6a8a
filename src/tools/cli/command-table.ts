/** Lists all commands in the order of the help page, and resolves a command line to one of them. */
import { nearestName } from '../../base/argv.ts';
import { authCommands } from './commands/auth.ts';
import { bench } from './commands/bench.ts';
import { cert } from './commands/cert.ts';
import { checkCommands } from './commands/check.ts';
import { webConsole } from './commands/console.ts';
import { doctor } from './commands/doctor.ts';
import { endpointCommands } from './commands/endpoint.ts';
import { jobCommands } from './commands/job.ts';
import { jobs } from './commands/jobs.ts';
import { keyCommands } from './commands/kv.ts';
import { leaseCommands } from './commands/lease.ts';
import { lockCommands } from './commands/lock.ts';
import { locks } from './commands/locks.ts';
import { log } from './commands/log.ts';
import { maintenanceCommands } from './commands/maintenance.ts';
import { memberCommands } from './commands/member.ts';
import { makeMirror } from './commands/mirror.ts';
import { once } from './commands/once.ts';
import { partitions } from './commands/partitions.ts';
import { recoveryCommands } from './commands/recovery.ts';
import { roleCommands } from './commands/role.ts';
import { snapshotCommands } from './commands/snapshot.ts';
import { teamCommands } from './commands/team.ts';
import { toolCommands } from './commands/tool.ts';
import { top } from './commands/top.ts';
import { txn } from './commands/txn.ts';
import { unlock } from './commands/unlock.ts';
import { watch } from './commands/watch.ts';
import { why } from './commands/why.ts';
import type { Command, CommandGroup } from './context.ts';
import { type Exit, generalError } from './exit.ts';

export const groups: readonly CommandGroup[] = [
  {
    title: 'Locks, elections and jobs',
    commands: [...lockCommands, locks, why, unlock, once, jobs, ...jobCommands, partitions],
  },
  { title: 'Keys', commands: [...keyCommands, txn, watch] },
  { title: 'Leases', commands: leaseCommands },
  {
    title: 'The cluster',
    commands: [
      webConsole,
      top,
      doctor,
      bench,
      ...endpointCommands,
      ...memberCommands,
      ...maintenanceCommands,
      ...snapshotCommands,
      ...recoveryCommands,
      log,
    ],
  },
  { title: 'Teams, users and roles', commands: [...teamCommands, ...authCommands, ...roleCommands] },
  { title: 'More', commands: [cert, ...checkCommands, makeMirror, ...toolCommands] },
];

export const allCommands: readonly Command[] = groups.flatMap(({ commands }) => commands);

/** A command and the number of words in its name, or a family of commands with the same first word. */
export type CommandMatch = { readonly command: Command; readonly wordCount: number } | { readonly family: string };

/** Finds a command by its words or by unambiguous prefixes of them. Throws an `Exit` if there is no match. */
export function resolveCommand([first = '', second]: readonly string[]): CommandMatch {
  const firstWords = [...new Set(allCommands.map(({ name }) => name.split(' ')[0] ?? ''))];
  const exactOnly = allCommands.flatMap(({ name, noAbbreviation }) => (noAbbreviation ? [name] : []));
  const abbreviable = firstWords.filter((each) => !exactOnly.includes(each));
  const word = exactOnly.includes(first) ? first : matchPrefix(first, abbreviable);
  const family = allCommands.filter(({ name }) => name.split(' ')[0] === word);
  const [firstOfFamily] = family;
  if (word === undefined || firstOfFamily === undefined) throw unknownCommandError(first, firstWords);
  if (!firstOfFamily.name.includes(' ')) return { command: firstOfFamily, wordCount: 1 };
  if (second === undefined || second === 'help') return { family: word };
  const secondWords = family.map(({ name }) => name.split(' ')[1] ?? '');
  const found = matchPrefix(second, secondWords);
  const command = family.find(({ name }) => name === `${word} ${found}`);
  if (command === undefined) throw unknownCommandError(second, secondWords, `${word} `);
  return { command, wordCount: 2 };
}

/** Returns the exact match, or else the only word with this prefix. */
function matchPrefix(typed: string, words: readonly string[]): string | undefined {
  if (words.includes(typed)) return typed;
  const matches = words.filter((word) => word.startsWith(typed));
  return typed !== '' && matches.length === 1 ? matches[0] : undefined;
}

/** Commands that users look for in a family, although they have a name of their own. */
const namesElsewhere = new Map([
  ['job list', 'jobs'],
  ['job ls', 'jobs'],
  ['job unschedule', 'unschedule'],
]);

/** `before` is the part of the command's name that precedes the unknown `word`. */
function unknownCommandError(word: string, words: readonly string[], before = ''): Exit {
  const matches = words.filter((each) => each.startsWith(word));
  const nearest = nearestName(word, words);
  const meant = namesElsewhere.get(before + word) ?? (nearest && before + nearest);
  const suggestion = meant === undefined ? '' : ` (did you mean "${meant}"?)`;
  const hint = matches.length > 1 ? ` (${matches.join(' or ')}?)` : suggestion;
  return generalError(`unknown command "${before}${word}" for "leasectl"${hint}\nRun 'leasectl --help' for usage.`);
}

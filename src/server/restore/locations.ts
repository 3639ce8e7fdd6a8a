/**
 * Finds the directories that the command line of `leasehold restore` names. It also reads a command line that is
 * otherwise invalid, because a migration that fails for that reason must mark its data directory too.
 */
import { type FlagSpec, parseArgv, parseBool } from '../../base/argv.ts';
import { ConfigError } from '../config/error.ts';
import { readConfigFile } from '../config/file.ts';
import { type Environment, FlagValues } from '../config/values.ts';

export interface Locations {
  /** The data directory of a migration; undefined for a dry run or an ordinary restore. */
  readonly migrationTarget: string | undefined;
  /** etcd's --wal-dir. */
  readonly walDir: string | undefined;
}

const specs: readonly FlagSpec[] = [
  ...['migrate', 'dry-run'].map((name) => ({ name, kind: 'switch' as const })),
  ...['data-dir', 'name', 'wal-dir', 'config-file'].map((name) => ({ name, kind: 'value' as const })),
];

export function readLocations(argv: readonly string[], env: Environment): Locations {
  const flags = new Map<string, string>();
  for (const [index, word] of argv.entries()) {
    const alone = parseArgv([word], specs);
    const parsed = alone.type === 'missingValue' ? parseArgv(argv.slice(index, index + 2), specs) : alone;
    if (parsed.type === 'parsed') for (const [name, value] of parsed.flags) flags.set(name, value);
  }
  const isOff = (name: string): boolean => parseBool(flags.get(name) ?? 'false') === false;
  const values = readValues(flags, env);
  const dataDir = values.text('data-dir') || `${values.text('name')}.leasehold`;
  return {
    migrationTarget: !isOff('migrate') && isOff('dry-run') ? dataDir : undefined,
    walDir: values.text('wal-dir') || undefined,
  };
}

function readValues(flags: ReadonlyMap<string, string>, env: Environment): FlagValues {
  const values = new FlagValues(flags, env);
  const file = values.text('config-file');
  try {
    return file === '' ? values : new FlagValues(flags, env, readConfigFile(file));
  } catch (error) {
    if (error instanceof ConfigError) return values;
    throw error;
  }
}

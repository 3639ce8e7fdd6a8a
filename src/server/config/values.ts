/**
 * Looks up and parses flag values. The command line overrides `LEASEHOLD_*`, which overrides `ETCD_*`. As in etcd, a
 * configuration file replaces `ETCD_*` and etcd's command-line flags. `LEASEHOLD_*` and the flags that only leasehold
 * has (`isExtension`) still override the file.
 */
import { nearestName, parseBool, parseInteger } from '../../base/argv.ts';
import { ConfigError } from './error.ts';
import type { ConfigFile, FlagValue } from './file.ts';
import { type MemberFlag, namesAndAliases } from './flags/definition.ts';
import { findFlag, flagNames, memberFlags } from './flags/flags.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export class FlagValues {
  readonly #flags: ReadonlyMap<string, string>;
  readonly #env: Environment;
  readonly #file: ConfigFile | undefined;
  #defaults: Readonly<Record<string, string>> = {};

  /** `flags` is keyed by the names used on the command line, which may be aliases. */
  constructor(flags: ReadonlyMap<string, string>, env: Environment, file?: ConfigFile) {
    this.#flags = flags;
    this.#env = env;
    this.#file = file;
  }

  /** Overrides the defaults of these flags. */
  setDefaults(defaults: Readonly<Record<string, string>>): void {
    this.#defaults = defaults;
  }

  /** Returns the value if it was set explicitly. An empty variable counts as unset, as in etcd. */
  explicit(name: string): string | undefined {
    return this.#find(name)?.text;
  }

  text(name: string): string {
    return this.explicit(name) ?? this.#defaults[name] ?? findFlag(name)?.defaultValue ?? '';
  }

  /** The items of a comma-separated value, or of a list in a configuration file, whose items may contain commas. */
  list(name: string): readonly string[] {
    return this.#find(name)?.items ?? splitList(this.text(name));
  }

  boolean(name: string): boolean {
    const value = parseBool(this.text(name));
    if (value !== undefined) return value;
    throw this.invalid(name, 'is neither true nor false');
  }

  /** Accepts every notation that etcd does. */
  integer(name: string, min: number, max: number): number {
    const number = parseInteger(this.text(name));
    if (number !== undefined && number >= min && number <= max) return number;
    throw this.invalid(name, `is not a whole number from ${min} to ${max}`);
  }

  choice<T extends string>(name: string, options: readonly T[]): T {
    const found = options.find((option) => option === this.text(name));
    if (found !== undefined) return found;
    throw this.invalid(name, `is not one of ${options.join(', ')}`);
  }

  /** Returns an error that quotes the flag's value, followed by `reason`. */
  invalid(name: string, reason: string): ConfigError {
    return new ConfigError(name, `${JSON.stringify(this.text(name))} ${reason}`);
  }

  /** The flag's name for messages, including the variable or file line that its value came from. */
  sourceOf(name: string): string {
    return this.#find(name)?.source ?? `--${name}`;
  }

  /** Returns warnings for unknown variables, and for flags that a configuration file overrides. */
  ignoredInputWarnings(): readonly string[] {
    return [...unknownVariables(this.#env), ...this.#overriddenByFile(), ...(this.#file?.warnings ?? [])];
  }

  /** The flags and variables that count for nothing, because a configuration file is used. */
  overridden(): readonly (FlagValue & { readonly name: string })[] {
    if (this.#file === undefined) return [];
    return memberFlags
      .filter(({ name, isExtension }) => !isExtension && name !== 'config-file')
      .flatMap((flag) =>
        [this.#fromCommandLine(flag), this.#fromEnvironment('ETCD_', flag)].flatMap((value) =>
          value === undefined ? [] : [{ ...value, name: flag.name }],
        ),
      );
  }

  #find(name: string): FlagValue | undefined {
    const flag = findFlag(name);
    if (flag === undefined) return undefined;
    const argument = this.#file === undefined || flag.isExtension ? this.#fromCommandLine(flag) : undefined;
    const ours = argument ?? this.#fromEnvironment('LEASEHOLD_', flag);
    return ours ?? (this.#file === undefined ? this.#fromEnvironment('ETCD_', flag) : this.#file.values.get(flag.name));
  }

  #fromCommandLine(flag: MemberFlag): FlagValue | undefined {
    for (const name of namesAndAliases(flag)) {
      const text = this.#flags.get(name);
      if (text !== undefined) return { text, source: `--${name}` };
    }
    return undefined;
  }

  #fromEnvironment(prefix: string, flag: MemberFlag): FlagValue | undefined {
    for (const name of namesAndAliases(flag)) {
      const variable = `${prefix}${variableName(name)}`;
      const text = unquote(this.#env[variable] ?? '');
      if (text !== '') return { text, source: `--${name} (from ${variable})` };
    }
    return undefined;
  }

  /** etcd silently ignores flags and variables if a file is used. We warn, because users may expect them to combine. */
  #overriddenByFile(): readonly string[] {
    if (this.#file === undefined) return [];
    const sources = this.overridden().map(({ source }) => source);
    if (sources.length === 0) return [];
    const reason = `because ${this.#file.path} is used; set these in the file, or as LEASEHOLD_* variables, which override it`;
    return [`ignoring ${sources.join(', ')}, ${reason}`];
  }
}

/** Splits at commas, and drops whitespace and empty items. */
export function splitList(text: string): readonly string[] {
  const items = text.split(',').map((item) => item.trim());
  return items.filter((item) => item !== '');
}

function variableName(flag: string): string {
  return flag.toUpperCase().replaceAll('-', '_');
}

/** Strips whitespace and the quotes that some environment file parsers leave around a value. */
function unquote(text: string): string {
  const trimmed = text.trim();
  const quoted = /^(["'])(.*)\1$/s.exec(trimmed);
  return quoted?.[2] === undefined ? trimmed : quoted[2].trim();
}

/** Variables that container images set, or that Kubernetes sets for a service like leasehold, etcd or etcd-headless. */
const unrelatedVariables =
  /_(SERVICE_(HOST|PORT(_\w+)?)|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$|^(LEASEHOLD|ETCD)_(VERSION|UNSUPPORTED_ARCH)$/;

/** Unknown `LEASEHOLD_*` variables are likely typos. `ETCD_*` ones may be a container image's, and share a warning. */
function unknownVariables(env: Environment): readonly string[] {
  const names = flagNames.map(variableName);
  const warnings: string[] = [];
  const etcdVariables: string[] = [];
  for (const variable of Object.keys(env)) {
    const [, prefix = '', name = ''] = /^(LEASEHOLD_|ETCD_)(.+)$/.exec(variable) ?? [];
    if (prefix === '' || unrelatedVariables.test(variable) || names.includes(name)) continue;
    const suggestion = nearestName(name, names);
    const hint = suggestion === undefined ? '' : ` (did you mean ${prefix}${suggestion}?)`;
    if (prefix === 'ETCD_') etcdVariables.push(`${variable}${hint}`);
    else warnings.push(`unknown variable ${variable} in the environment${hint}`);
  }
  if (etcdVariables.length > 0) warnings.push(`ignoring unknown environment variables: ${etcdVariables.join(', ')}`);
  return warnings;
}

/**
 * Looks up flag values. The command line overrides `LEASEHOLD_*`, which overrides `ETCD_*`. A configuration file replaces `ETCD_*` and
 * etcd's command-line flags.
 */
import { nearestName } from '../../base/argv.ts';
import type { ConfigFile } from './file.ts';
import { type MemberFlag, namesAndAliases } from './flags/definition.ts';
import { findFlag, flagNames, memberFlags } from './flags/flags.ts';

type Environment = Readonly<Record<string, string | undefined>>;

/** A value and its source, as shown in messages. */
interface FlagValue {
  readonly text: string;
  readonly source: string;
  /** The items, if the value is a list in a configuration file. */
  readonly items?: readonly string[] | undefined;
}

export class FlagValues {
  readonly #flags: ReadonlyMap<string, string>;
  readonly #env: Environment;
  readonly #file: ConfigFile | undefined;

  /** `flags` is keyed by the names used on the command line, which may be aliases. */
  constructor(flags: ReadonlyMap<string, string>, env: Environment, file?: ConfigFile) {
    this.#flags = flags;
    this.#env = env;
    this.#file = file;
  }

  /** Returns the value if it was set explicitly. An empty variable counts as unset, as in etcd. */
  explicit(name: string): string | undefined {
    return this.#find(name)?.text;
  }

  text(name: string): string {
    return this.explicit(name) ?? findFlag(name)?.defaultValue ?? '';
  }

  /** The items of a comma-separated value, or of a list in a configuration file, whose items may contain commas. */
  list(name: string): readonly string[] {
    const parts = this.text(name).split(',');
    return this.#find(name)?.items ?? parts.map((part) => part.trim()).filter((part) => part !== '');
  }

  /** The flag's name for messages, including the variable or file line that its value came from. */
  sourceOf(name: string): string {
    return this.#find(name)?.source ?? `--${name}`;
  }

  /** The raw value of the variable that the text came from, if quotes or white space were stripped from it; else undefined. */
  rawValue(name: string): string | undefined {
    const found = this.#find(name);
    const variable = found === undefined ? undefined : / \(from (\w+)\)$/.exec(found.source)?.[1];
    const raw = variable === undefined ? undefined : this.#env[variable];
    return raw === found?.text ? undefined : raw;
  }

  /** Returns warnings for unknown variables, and for flags that a configuration file overrides. */
  ignoredInputWarnings(): readonly string[] {
    return [...unknownVariables(this.#env), ...this.#overriddenByFile(), ...(this.#file?.warnings ?? [])];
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

  /** etcd ignores these silently; we warn, as users may expect file and flags to combine. */
  #overriddenByFile(): readonly string[] {
    if (this.#file === undefined) return [];
    const sources = memberFlags
      .filter(({ name, isExtension }) => !isExtension && name !== 'config-file')
      .flatMap((flag) => [this.#fromCommandLine(flag), this.#fromEnvironment('ETCD_', flag)])
      .flatMap((explicit) => (explicit === undefined ? [] : [explicit.source]));
    if (sources.length === 0) return [];
    const reason = `because ${this.#file.path} is used; set these in the file, or as LEASEHOLD_* variables, which override it`;
    return [`ignoring ${sources.join(', ')}, ${reason}`];
  }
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

/** Variables that container images set, or that Kubernetes sets for a service such as leasehold, etcd or etcd-headless. */
const unrelatedVariables =
  /_(SERVICE_(HOST|PORT(_\w+)?)|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$|^(LEASEHOLD|ETCD)_(VERSION|UNSUPPORTED_ARCH)$/;

/** Unknown `LEASEHOLD_*` variables are probably typos. `ETCD_*` ones may belong to a container image, so they share one warning. */
function unknownVariables(env: Environment): readonly string[] {
  const names = flagNames.map(variableName);
  const unknown = Object.keys(env).flatMap((variable) => {
    const [, prefix = '', name = ''] = /^(LEASEHOLD_|ETCD_)(.+)$/.exec(variable) ?? [];
    if (prefix === '' || unrelatedVariables.test(variable) || names.includes(name)) return [];
    const suggestion = nearestName(name, names);
    return [
      {
        prefix,
        description: `${variable}${suggestion === undefined ? '' : ` (did you mean ${prefix}${suggestion}?)`}`,
      },
    ];
  });
  const ours = unknown.filter(({ prefix }) => prefix === 'LEASEHOLD_').map(({ description }) => description);
  const theirs = unknown.filter(({ prefix }) => prefix === 'ETCD_').map(({ description }) => description);
  return [
    ...ours.map((description) => `unknown variable ${description.replace(/( \(|$)/, ' in the environment$1')}`),
    ...(theirs.length === 0 ? [] : [`ignoring unknown environment variables: ${theirs.join(', ')}`]),
  ];
}

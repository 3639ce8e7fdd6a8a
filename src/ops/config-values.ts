/**
 * Finds a flag's text: on the command line, in `LEASEHOLD_*`, in `ETCD_*`, or in a configuration file. Owns their order, the cleaning of
 * environment values, and the name shown for a value's origin.
 */
import { nearestName } from '../base/argv.ts';
import { type MemberFlag, spellingsOf } from './config-flag.ts';
import { flagNames, flagOf, memberFlags } from './config-flags.ts';
import type { ConfigFile } from './config-yaml.ts';

type Environment = Readonly<Record<string, string | undefined>>;

/** A given value, and the user's name for its origin. */
interface Given {
  readonly text: string;
  readonly source: string;
  /** The items, if the value is a list in a configuration file. */
  readonly items?: readonly string[] | undefined;
}

export class Values {
  readonly #flags: ReadonlyMap<string, string>;
  readonly #env: Environment;
  readonly #file: ConfigFile | undefined;

  /** `flags`: by the names as typed. */
  constructor(flags: ReadonlyMap<string, string>, env: Environment, file?: ConfigFile) {
    this.#flags = flags;
    this.#env = env;
    this.#file = file;
  }

  /** The text given, or undefined. An empty variable counts as not given, as in etcd. */
  given(name: string): string | undefined {
    return this.#find(name)?.text;
  }

  text(name: string): string {
    return this.given(name) ?? flagOf(name)?.fallback ?? '';
  }

  /** The items of a comma-separated value, or of a list in a configuration file, whose items may contain commas. */
  list(name: string): readonly string[] {
    const parts = this.text(name).split(',');
    return this.#find(name)?.items ?? parts.map((part) => part.trim()).filter((part) => part !== '');
  }

  /** The flag as the user knows it: with the variable's name, or the line of the file, if the text came from there. */
  sourceOf(name: string): string {
    return this.#find(name)?.source ?? `--${name}`;
  }

  /** The raw value of the variable that the text came from, if quotes or white space were stripped from it; else undefined. */
  asWritten(name: string): string | undefined {
    const found = this.#find(name);
    const variable = found === undefined ? undefined : / \(from (\w+)\)$/.exec(found.source)?.[1];
    const written = variable === undefined ? undefined : this.#env[variable];
    return written === found?.text ? undefined : written;
  }

  /** Warnings for ignored input: unknown variables, and flags given beside a configuration file. */
  passedOver(): readonly string[] {
    return [...unknownVariables(this.#env), ...this.#besideFile(), ...(this.#file?.warnings ?? [])];
  }

  #find(name: string): Given | undefined {
    const flag = flagOf(name);
    if (flag === undefined) return undefined;
    const typed = this.#file === undefined || flag.own ? this.#typed(flag) : undefined;
    const ours = typed ?? this.#variable('LEASEHOLD_', flag);
    return ours ?? (this.#file === undefined ? this.#variable('ETCD_', flag) : this.#file.values.get(flag.name));
  }

  #typed(flag: MemberFlag): Given | undefined {
    for (const name of spellingsOf(flag)) {
      const text = this.#flags.get(name);
      if (text !== undefined) return { text, source: `--${name}` };
    }
    return undefined;
  }

  #variable(prefix: string, flag: MemberFlag): Given | undefined {
    for (const name of spellingsOf(flag)) {
      const variable = `${prefix}${variableOf(name)}`;
      const text = bare(this.#env[variable] ?? '');
      if (text !== '') return { text, source: `--${name} (from ${variable})` };
    }
    return undefined;
  }

  /** etcd ignores these silently; we warn, as users may expect file and flags to combine. */
  #besideFile(): readonly string[] {
    if (this.#file === undefined) return [];
    const sources = memberFlags
      .filter(({ name, own }) => !own && name !== 'config-file')
      .flatMap((flag) => [this.#typed(flag), this.#variable('ETCD_', flag)])
      .flatMap((given) => (given === undefined ? [] : [given.source]));
    if (sources.length === 0) return [];
    const why = `as ${this.#file.path} is given; write it there, or in LEASEHOLD_* variables, which count beside a file`;
    return [`passed over: ${sources.join(', ')}, ${why}`];
  }
}

function variableOf(flag: string): string {
  return flag.toUpperCase().replaceAll('-', '_');
}

/** Strips white space and the pair of quotes that some readers of variable files leave around a value. */
function bare(text: string): string {
  const trimmed = text.trim();
  const quoted = /^(["'])(.*)\1$/s.exec(trimmed);
  return quoted?.[2] === undefined ? trimmed : quoted[2].trim();
}

/** Variables set by Kubernetes for a service called leasehold, etcd, etcd-headless …, and by images about themselves and their machine. */
const ofOthers =
  /_(SERVICE_(HOST|PORT(_\w+)?)|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$|^(LEASEHOLD|ETCD)_(VERSION|UNSUPPORTED_ARCH)$/;

/** Unknown variables with our prefix are probably typos. Those with etcd's may belong to an image, so they share one milder line. */
function unknownVariables(env: Environment): readonly string[] {
  const names = flagNames.map(variableOf);
  const strangers = Object.keys(env).flatMap((variable) => {
    const [, prefix = '', name = ''] = /^(LEASEHOLD_|ETCD_)(.+)$/.exec(variable) ?? [];
    if (prefix === '' || ofOthers.test(variable) || names.includes(name)) return [];
    const near = nearestName(name, names);
    return [{ prefix, told: `${variable}${near === undefined ? '' : ` (did you mean ${prefix}${near}?)`}` }];
  });
  const ours = strangers.filter(({ prefix }) => prefix === 'LEASEHOLD_').map(({ told }) => told);
  const theirs = strangers.filter(({ prefix }) => prefix === 'ETCD_').map(({ told }) => told);
  return [
    ...ours.map((told) => `unknown variable ${told.replace(/( \(|$)/, ' in the environment$1')}`),
    ...(theirs.length === 0 ? [] : [`no flag has these variables, and they are passed over: ${theirs.join(', ')}`]),
  ];
}

/** The command line of a script such as `npm run sim`. It handles `--help`, and exits with 2 on a usage error. */
import { randomBytes } from 'node:crypto';
import { type ParseArgsConfig, parseArgs } from 'node:util';
import { nearestName } from '../src/base/argv.ts';

export interface Usage {
  /** The name of the npm script. */
  readonly name: string;
  readonly help: string;
  /** The flags that take a value. `write-out` can be given as `-w`. */
  readonly values?: readonly string[];
  readonly switches?: readonly string[];
  readonly takesArguments?: boolean;
}

const shortNames: Readonly<Record<string, { short: string }>> = { help: { short: 'h' }, 'write-out': { short: 'w' } };

export class CommandLine {
  readonly flags = new Map<string, string>();
  readonly args: readonly string[];
  readonly #name: string;

  constructor(
    { name: scriptName, help, values = [], switches = [], takesArguments = false }: Usage,
    args = process.argv.slice(2),
  ) {
    this.#name = scriptName;
    const names = [...values, ...switches, 'help'];
    const options: ParseArgsConfig['options'] = {};
    for (const name of names) {
      options[name] = { type: values.includes(name) ? 'string' : 'boolean', ...shortNames[name] };
    }
    // The errors of strict mode suggest `--` for a mistyped flag.
    const { tokens, positionals } = parseArgs({ args, options, strict: false, tokens: true });
    for (const { name, rawName, value } of tokens.filter((token) => token.kind === 'option')) {
      if (!names.includes(name)) {
        const nearest = nearestName(name, names);
        this.fail(`${rawName} is not a flag${nearest === undefined ? '' : ` (did you mean --${nearest}?)`}`);
      }
      if (values.includes(name) && value === undefined) this.fail(`${rawName} needs a value`);
      if (!values.includes(name) && value !== undefined) this.fail(`${rawName} takes no value`);
      // parseArgs reads `-w=json` as the value `=json`.
      this.flags.set(name, (rawName === '-w' ? value?.replace(/^=/, '') : value) ?? 'true');
    }
    this.args = positionals;
    if (this.flags.has('help')) {
      process.stdout.write(help);
      process.exit(0);
    }
    if (!takesArguments && this.args.length > 0) this.fail(`"${this.args[0]}" is not a flag`);
  }

  /** The value of an integer flag that must be at least `min`. */
  count(flag: string, fallback: number, min: 0 | 1 = 1): number {
    const value = Number(this.flags.get(flag) ?? fallback);
    if (!Number.isInteger(value) || value < min) this.fail(`--${flag} must be a whole number, ${min} or more`);
    return value;
  }

  /** The value of a flag with fixed choices. The first is the default. */
  choice<Choice extends string>(flag: string, choices: readonly Choice[]): Choice {
    const text = this.flags.get(flag) ?? choices[0];
    return (
      choices.find((choice) => choice === text) ?? this.fail(`--${flag}=${text} is not one of ${choices.join(', ')}`)
    );
  }

  /** The value of `--seed`, in hexadecimal after `0x` or in decimal. The default is random. */
  seed(): bigint {
    const text = this.flags.get('seed') ?? `0x${randomBytes(6).toString('hex')}`;
    try {
      return BigInt.asUintN(64, BigInt(text));
    } catch {
      return this.fail(`--seed=${text} is not a whole number`);
    }
  }

  fail(message: string): never {
    process.stderr.write(`${this.#name}: ${message}; see --help\n`);
    process.exit(2);
  }
}

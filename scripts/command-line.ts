/** The command line of a runner such as `npm run sim`. It handles `--help`, and exits with 2 on a usage error. */
import { randomBytes } from 'node:crypto';
import { type FlagSpec, parseArgv } from '../src/base/argv.ts';

export interface Usage {
  /** The name of the npm script. */
  readonly name: string;
  readonly help: string;
  /** The flags that take a value. `write-out` can be given as `-w`. */
  readonly values?: readonly string[];
  readonly switches?: readonly string[];
  readonly takesArguments?: boolean;
}

export class CommandLine {
  readonly flags: ReadonlyMap<string, string>;
  readonly args: readonly string[];
  readonly #name: string;

  constructor({ name: scriptName, help, values = [], switches = [], takesArguments = false }: Usage) {
    this.#name = scriptName;
    const specs = [
      ...values.map((name): FlagSpec => ({ name, kind: 'value', ...(name === 'write-out' && { short: 'w' }) })),
      ...[...switches, 'help'].map((name): FlagSpec => ({ name, kind: 'switch' })),
    ];
    const parsed = parseArgv(process.argv.slice(2), specs);
    if (parsed.type === 'missingValue') this.fail(`--${parsed.flag} needs a value`);
    if (parsed.type === 'unknownFlag')
      this.fail(`--${parsed.flag} is not a flag${parsed.nearest === undefined ? '' : ` (--${parsed.nearest}?)`}`);
    this.flags = parsed.flags;
    this.args = parsed.args;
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
    process.stderr.write(`${this.#name}: ${message}; --help lists all flags\n`);
    process.exit(2);
  }
}

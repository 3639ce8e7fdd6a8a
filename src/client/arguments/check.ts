/**
 * Checks the arguments of public methods, for callers without type checking. A *usage* such as
 * `await client.get(key, { codec }?)` both specifies a method and appears in its errors. `?` marks an optional
 * parameter, and `kinds.ts` says what each name accepts. All options are optional here, and unlisted ones are errors. A
 * falsy value for an optional parameter counts as omitted, except `0n`, which could be a token.
 */
import { invalidArgument, type LeaseError } from '../errors.ts';
import { describe, type Kind, kinds, objectKind } from './kinds.ts';

interface Parameter {
  readonly name: string;
  readonly kind: Kind;
  readonly isOptional: boolean;
  readonly options: readonly string[];
}

/** Captures the name and the parameters of the first call in a usage. */
const callPattern = /(\w+)\((.*?)\)/;

/** What is usually meant by an option that a method lacks. */
const advice: Readonly<Record<string, string>> = {
  prefix: "a range is written { prefix: 'a/' }",
  retryCount: 'a lock waits until its timeout, and tryLock does not wait',
  retryDelay: 'a lock waits until its timeout, and tryLock does not wait',
};

/** Throws `invalid_argument` unless the arguments match the usage. */
export function checkCall(usage: string, args: readonly unknown[]): void {
  const mistake = findMistake(parseParameters(usage), args);
  if (mistake !== undefined) throw usageError(mistake, usage);
}

/** Throws `invalid_argument` if the option `name` is an object with other fields than these. */
export function checkFields(name: string, value: object | undefined, fields: string): void {
  const mistake = value === undefined ? undefined : findUnknownOption(value, fields.split(', '));
  if (mistake !== undefined) throw usageError(mistake, `${name}: { ${fields} }`);
}

/**
 * Makes each method that a usage names check its arguments. It rejects if the usage begins with `await`, and throws
 * otherwise. If a method has several usages, a call must match one of them, and the error describes the first.
 */
export function checkMethods(owner: object, usages: readonly string[]): void {
  const methods = owner as Record<string, (...args: unknown[]) => unknown>;
  const methodOf = (usage: string): string => callPattern.exec(usage)?.[1] ?? '';
  for (const name of new Set(usages.map(methodOf))) {
    const [usage = '', ...others] = usages.filter((each) => methodOf(each) === name);
    const [parameters, alternatives] = [parseParameters(usage), others.map(parseParameters)];
    const method = methods[name] as (...args: unknown[]) => unknown;
    function checked(this: unknown, ...args: unknown[]): unknown {
      const mistake = findMistake(parameters, args);
      if (mistake === undefined || alternatives.some((each) => findMistake(each, args) === undefined)) {
        const given = args.map((each, index) => (parameters[index]?.isOptional ? each || undefined : each));
        return method.apply(this, given);
      }
      if (usage.startsWith('await ')) return Promise.reject(usageError(mistake, usage));
      throw usageError(mistake, usage);
    }
    methods[name] = Object.defineProperties(checked, { name: { value: name }, length: { value: method.length } });
  }
}

export function usageError(mistake: string, usage: string): LeaseError {
  return invalidArgument(`${mistake}. Usage: ${usage}`);
}

function parseParameters(usage: string): readonly Parameter[] {
  const matches = (callPattern.exec(usage)?.[2] ?? '').matchAll(/(?:\{ (.*?) \}|(\w+))(\?)?/g);
  return Array.from(matches, ([, options, name = 'the options', optional]) => ({
    name,
    kind: kinds[name] ?? objectKind,
    isOptional: optional !== undefined,
    options: options?.split(', ') ?? [],
  }));
}

function findMistake(parameters: readonly Parameter[], args: readonly unknown[]): string | undefined {
  for (const [index, { name, kind, isOptional, options }] of parameters.entries()) {
    const value = args[index];
    if (isOptional && !value && value !== 0n) continue;
    if (!kind.accepts(value, args) && !hasAnyOption(value, options)) {
      return `argument ${index + 1} is ${describe(value)}, but ${name} must be ${kind.expected}`;
    }
    const misread = options.length > 0 ? findUnknownOption(value as object, options) : undefined;
    if (misread !== undefined) return misread;
    for (const option of options) {
      const given = (value as Readonly<Record<string, unknown>>)[option];
      if (given !== undefined && kinds[option]?.accepts(given, args) === false) {
        return `the option ${option} must be ${kinds[option].expected}; it is ${describeOption(given, kinds[option].expected)}`;
      }
    }
  }
  // A surplus argument can be harmless, such as the key that `forEach` passes. A function is not, and nor is anything
  // after a callback.
  const endsWithCallback = parameters.at(-1)?.name === 'callback';
  const isMisplaced = (value: unknown): boolean => (endsWithCallback ? Boolean(value) : typeof value === 'function');
  const surplus = args.findIndex((each, index) => index >= parameters.length && isMisplaced(each));
  return surplus < 0 ? undefined : `argument ${surplus + 1} is ${describe(args[surplus])}, which would be ignored`;
}

/** An object with one of the options is meant as the options, even if its methods are those of a codec or promise. */
function hasAnyOption(value: unknown, options: readonly string[]): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && options.some((name) => name in value);
}

/** An instance of a class, such as an `AbortController` or a held lock, may have any other properties. */
function findUnknownOption(given: object, options: readonly string[]): string | undefined {
  if ('revoke' in given && (options.includes('lease') || options.includes('session'))) {
    return 'a lease or session was passed as the options; put it inside them';
  }
  if (Object.getPrototypeOf(Object.getPrototypeOf(given) ?? Object.prototype) !== null) return undefined;
  const [name] = Object.entries(given).find(([each, value]) => value !== undefined && !options.includes(each)) ?? [];
  if (name === undefined) return undefined;
  return `there is no option ${name}${Object.hasOwn(advice, name) ? `; ${advice[name]}` : ''}`;
}

/** Adds what is wrong with a value whose type is the expected one. Only a choice is quoted, as it holds no secret. */
function describeOption(value: unknown, expected: string): string {
  if (typeof value === 'string' && expected.startsWith("'")) return `'${value}'`;
  const other = Array.isArray(value) ? value.find((item) => typeof item !== 'string') : undefined;
  return other === undefined ? describe(value) : `an array that holds ${describe(other)}`;
}

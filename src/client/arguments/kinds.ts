/** What each parameter and option of the public API accepts, by its name. Any value that the types allow must pass. */

export interface Kind {
  /** Completes the sentence "NAME must be …". */
  readonly expected: string;
  /** `args` are all arguments of the call. */
  accepts(value: unknown, args: readonly unknown[]): boolean;
}

function property(value: unknown, name: string): unknown {
  return (value as Readonly<Record<string, unknown>> | null | undefined)?.[name];
}

const hasMethod = (value: unknown, name: string): boolean => typeof property(value, name) === 'function';
const isText = (value: unknown): boolean => typeof value === 'string' || value instanceof Uint8Array;
const isCodec = (value: unknown): boolean => hasMethod(value, 'encode') || hasMethod(value, 'decode');
const orders: readonly unknown[] = [undefined, 'ascending', 'descending'];
const isSignal = (value: unknown): boolean =>
  hasMethod(value, 'addEventListener') && property(value, 'aborted') !== undefined;

/** Names only the kind of a value, which may be a secret. Promises and signals may come from another realm. */
export function describe(value: unknown): string {
  if (value === undefined) return 'missing';
  if (value === null) return 'null';
  if (typeof value !== 'object') return `a ${typeof value}`;
  if (Array.isArray(value)) return 'an array';
  if (ArrayBuffer.isView(value)) return 'a typed array';
  if (hasMethod(value, 'then')) return 'a promise';
  if (isSignal(value)) return 'an AbortSignal';
  return isCodec(value) ? 'a codec' : 'an object';
}

const isObject = (value: unknown): boolean => describe(value) === 'an object';
const ofType = (expected: string, ...types: readonly string[]): Kind => ({
  expected,
  accepts: (value) => types.includes(typeof value),
});

export const objectKind: Kind = { expected: 'an object', accepts: isObject };
const text: Kind = { expected: 'a string or bytes', accepts: isText };
const callback = ofType('a function', 'function');
const duration = ofType("milliseconds, or a string such as '10s'", 'number', 'string');

export const kinds: Readonly<Record<string, Kind>> = {
  key: text,
  name: text,
  names: {
    expected: 'a string or bytes, or an array of strings',
    accepts: (value) => isText(value) || Array.isArray(value),
  },
  job: ofType("a string, such as 'report'", 'string'),
  group: ofType("a string, such as 'tenants'", 'string'),
  prefix: text,
  value: {
    expected: 'a string or bytes, unless there is a codec',
    accepts: (value, args) =>
      isText(value) || args.some((each) => isCodec(each) || property(each, 'codec') !== undefined),
  },
  newValue: { expected: 'a value', accepts: () => true },
  range: {
    expected: 'a key, { prefix }, { from, to } or { all: true }',
    accepts: (value) => isText(value) || isObject(value),
  },
  id: ofType('a bigint or a string, such as lease.id', 'bigint', 'string'),
  revision: ofType('a bigint, such as 7n', 'bigint'),
  service: ofType('a string', 'string'),
  // The layout checks the fields.
  instance: {
    expected: "an object such as { addr: 'host:80' }",
    accepts: (value) => isObject(value) || typeof property(value, 'addr') === 'string',
  },
  // Methods that give something up are also bound as listeners, which receive a signal's name or an event.
  settings: { expected: '{ timeout, signal }', accepts: (value) => typeof value !== 'function' },
  callback,
  gone: callback,
  onError: callback,
  work: ofType('a promise or an async function', 'object', 'function'),
  duration,
  ttl: duration,
  timeout: duration,
  maxHold: duration,
  maxBlocked: duration,
  rebalanceDelay: duration,
  count: ofType('a number, such as 64', 'number'),
  slot: ofType('true or false', 'boolean'),
  every: duration,
  occurrence: ofType("a string, such as '2027-01-04'", 'string'),
  cron: ofType("a string, such as '30 2 * * *'", 'string'),
  timeZone: ofType("a string, such as 'Europe/Berlin'", 'string'),
  catchUp: duration,
  attempts: ofType('a number, such as 3', 'number'),
  for: duration,
  why: ofType('a string', 'string'),
  at: {
    expected: "a Date, or a time such as '2027-01-07T02:30:00Z'",
    accepts: (value) => typeof value === 'string' || hasMethod(value, 'getTime'),
  },
  force: ofType('true or false', 'boolean'),
  retry: ofType('true or false', 'boolean'),
  signal: { expected: 'an AbortSignal, such as controller.signal', accepts: isSignal },
  codec: { expected: 'a codec, such as json()', accepts: isCodec },
  session: { expected: 'the result of await client.session()', accepts: (value) => hasMethod(value, 'nextSerial') },
  lease: {
    expected: 'a lease or its ID',
    accepts: (value) => ['bigint', 'string'].includes(typeof (property(value, 'id') ?? value)),
  },
  only: { expected: "'put' or 'delete'", accepts: (value) => value === 'put' || value === 'delete' },
  sort: {
    expected: "{ by, order }, with 'ascending' or 'descending' as the order",
    accepts: (value) => isObject(value) && orders.includes(property(value, 'order')),
  },
  endpoints: {
    expected: "an array of strings, such as ['127.0.0.1:2379']",
    accepts: (value) => Array.isArray(value) && value.every((each) => typeof each === 'string'),
  },
  clusterFile: ofType('the path of client.json', 'string'),
  auth: { expected: '{ user, password } or { token }', accepts: isObject },
  client: { expected: 'a Client', accepts: (value) => hasMethod(value, 'registry') },
};

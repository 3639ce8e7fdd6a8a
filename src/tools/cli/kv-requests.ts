/** Builds `put`, `get` and `del` requests from arguments and flags, for these commands and for transactions. */

import { emptyBytes } from '../../base/bytes.ts';
import type { RangeOptions } from '../../client/kv/operations.ts';
import { type KeyRange, type WireRange, wireRange } from '../../client/values.ts';
import type { RequestOf } from '../../client/wire/codec.ts';
import { SortOrder, SortTarget } from '../../proto/generated/enums.ts';
import { parseLeaseId } from './context.ts';
import { badArgs, badFeature } from './exit.ts';
import { type Flag, switchFlag, valueFlag } from './flags.ts';
import type { FlagValues } from './global-flags.ts';

export const putFlags: readonly Flag[] = [
  valueFlag('lease', '0', 'Lease ID (in hexadecimal) to attach to the key'),
  switchFlag('prev-kv', 'Print the previous key and value'),
  switchFlag('ignore-value', 'Keep the current value'),
  switchFlag('ignore-lease', 'Keep the current lease'),
];

const missingValueMessage = 'put command needs 1 argument and input from stdin or 2 arguments';

/** `input` supplies the value if it is not an argument. */
export async function putRequest(
  [key, value]: readonly string[],
  values: FlagValues,
  input: () => Promise<Uint8Array>,
): Promise<RequestOf<'put'>> {
  if (key === undefined) throw badArgs(missingValueMessage);
  const ignoreValue = values.isOn('ignore-value');
  if (ignoreValue && value !== undefined) throw badArgs("put command needs only 1 argument when 'ignore-value' is set");
  let bytes: Uint8Array = Buffer.from(value ?? '');
  if (!ignoreValue && value === undefined) {
    bytes = await input();
    if (bytes.length === 0) throw badArgs(missingValueMessage);
  }
  return {
    key: Buffer.from(key),
    value: bytes,
    lease: parseLeaseId(values.text('lease'), 'bad lease ID'),
    prevKv: values.isOn('prev-kv'),
    ignoreValue,
    ignoreLease: values.isOn('ignore-lease'),
  };
}

const sortOrders = new Map<string, number>([
  ['ASCEND', SortOrder.ASCEND],
  ['DESCEND', SortOrder.DESCEND],
]);
const sortTargets = new Map<string, number>([
  ['KEY', SortTarget.KEY],
  ['VERSION', SortTarget.VERSION],
  ['CREATE', SortTarget.CREATE],
  ['MODIFY', SortTarget.MOD],
  ['VALUE', SortTarget.VALUE],
]);

export const rangeFlags: readonly Flag[] = [
  switchFlag('prefix', 'All keys that begin with <key>'),
  switchFlag('from-key', 'All keys greater than or equal to <key>, in byte order'),
];

const withLocksFlag = switchFlag('with-locks', 'Include the keys of locks and elections, which a range leaves out');

export const consistencyFlag: Flag = {
  ...valueFlag('consistency', 'l', 'l for linearizable, or s for serializable (local, possibly stale)'),
  choices: ['l', 's'],
};

export const getFlags: readonly Flag[] = [
  ...rangeFlags,
  withLocksFlag,
  valueFlag('limit', '0', 'Maximum number of keys; 0 for no limit', 'number'),
  { ...valueFlag('order', '', 'Sort order: ASCEND or DESCEND'), choices: [...sortOrders.keys()] },
  {
    ...valueFlag('sort-by', '', 'Sort field: CREATE, KEY, MODIFY, VALUE or VERSION'),
    choices: [...sortTargets.keys()],
  },
  switchFlag('keys-only', 'Print only the keys'),
  switchFlag('count-only', 'Print only the number of keys (json and fields formats)'),
  switchFlag('print-value-only', 'Print only the values (simple format)'),
  valueFlag('rev', '0', 'Read at this revision; 0 for the latest', 'number'),
  consistencyFlag,
  valueFlag('min-create-rev', '0', 'Minimum create revision', 'number'),
  valueFlag('max-create-rev', '0', 'Maximum create revision', 'number'),
  valueFlag('min-mod-rev', '0', 'Minimum modification revision', 'number'),
  valueFlag('max-mod-rev', '0', 'Maximum modification revision', 'number'),
];

export function getRequest(args: readonly string[], values: FlagValues): RequestOf<'range'> & RangeOptions {
  const [key, rangeEnd] = args;
  if (key === undefined) throw badArgs('get command needs one argument as key and an optional argument as range_end');
  const [order, target] = [values.text('order').toUpperCase(), values.text('sort-by').toUpperCase()];
  const range = parseRange(key, rangeEnd, values);
  const sortOrder = order === '' ? SortOrder.NONE : sortOrders.get(order);
  const sortTarget = target === '' ? SortTarget.KEY : sortTargets.get(target);
  if (sortOrder === undefined) throw badFeature(`bad sort order ${values.text('order')}`);
  if (sortTarget === undefined) throw badFeature(`bad sort target ${values.text('sort-by')}`);
  const serializable = isSerializable(values);
  if (values.isOn('keys-only') && values.isOn('count-only')) {
    throw badArgs('`--keys-only` and `--count-only` cannot be set at the same time, choose one');
  }
  for (const kind of ['create', 'mod']) {
    const [min, max] = [values.number(`min-${kind}-rev`), values.number(`max-${kind}-rev`)];
    if (max > 0n && min > max) throw badFeature(`--min-${kind}-rev ${min} is greater than --max-${kind}-rev ${max}`);
  }
  return {
    ...range,
    withLocks: values.isOn('with-locks'),
    limit: values.number('limit'),
    revision: values.number('rev'),
    // Ascending key order is the default; etcd's client leaves it out as well.
    sortOrder: order === 'ASCEND' && sortTarget === SortTarget.KEY ? SortOrder.NONE : sortOrder,
    sortTarget,
    serializable,
    keysOnly: values.isOn('keys-only'),
    countOnly: values.isOn('count-only'),
    minCreateRevision: values.number('min-create-rev'),
    maxCreateRevision: values.number('max-create-rev'),
    minModRevision: values.number('min-mod-rev'),
    maxModRevision: values.number('max-mod-rev'),
  };
}

export function isSerializable(values: FlagValues): boolean {
  const consistency = values.text('consistency');
  if (consistency === 's' || consistency === 'l') return consistency === 's';
  throw badFeature(`unknown consistency flag ${JSON.stringify(consistency)}`);
}

export const deleteFlags: readonly Flag[] = [
  ...rangeFlags,
  withLocksFlag,
  switchFlag('prev-kv', 'Print the deleted keys and values'),
  switchFlag('range', 'Allow range_end, and delete every key from <key> up to it'),
];

export function deleteRequest(args: readonly string[], values: FlagValues): RequestOf<'deleteRange'> & RangeOptions {
  const [key, rangeEnd] = args;
  if (key === undefined || args.length > 2) {
    throw badArgs('del command needs one argument as key and an optional argument as range_end');
  }
  const range = parseRange(key, rangeEnd, values);
  if (rangeEnd !== undefined && !values.isOn('range')) {
    throw badArgs('two arguments mean every key between them; add --range for that, or delete each key by itself');
  }
  return { ...range, withLocks: values.isOn('with-locks'), prevKv: values.isOn('prev-kv') };
}

function parseRange(key: string, rangeEnd: string | undefined, values: FlagValues): WireRange {
  const [prefix, fromKey] = [values.isOn('prefix'), values.isOn('from-key')];
  if (prefix && fromKey) throw badArgs('`--prefix` and `--from-key` cannot be set at the same time, choose one');
  if (rangeEnd !== undefined && (prefix || fromKey)) {
    throw badArgs('too many arguments, only accept one argument when `--prefix` or `--from-key` is set');
  }
  if (prefix || fromKey) return toWireRange(prefix ? { prefix: key } : { from: key });
  return { key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd ?? '') };
}

/** Converts a range as the client library does, but without a namespace. */
export function toWireRange(range: KeyRange): WireRange {
  return wireRange(range, emptyBytes);
}

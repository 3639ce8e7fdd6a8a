/**
 * Formats Raft log entries as text and JSON for `leasectl log`. An entry holds a batch of commands, each a msgpack
 * array. Every call on a `Tuple` consumes the array's next field, so the order of the calls below is the stored order.
 * core/store/commands/kinds.ts numbers the command kinds, and core/store/commands/command.ts explains them.
 */

import { decodeMembership } from '../../../core/raft/confchange/membership.ts';
import type { Entry } from '../../../core/raft/entry.ts';
import { escapeBytes, formatDuration, hex16, type JsonObject, type JsonValue, quoteGo } from '../output/go-format.ts';
import { formatId } from '../output/text.ts';
import { DecodeError, decodeCommands, type Tuple } from './tuples.ts';

type KeyFormatter = (key: Uint8Array) => string;

/** A part of a line: text, which may be empty, and properties for JSON. */
interface Part {
  readonly text: string;
  readonly json: JsonObject;
}

export interface FormattedEntry extends Part {
  /** The error message, if the commands could not be decoded. */
  readonly unreadable?: string;
}

const isEmpty = ({ length }: Uint8Array): boolean => length === 0;

/** Formats an entry. `hex` prints keys in hexadecimal. */
export function formatEntry(entry: Entry, hex: boolean): FormattedEntry {
  const { index, term, kind } = entry;
  const withPosition = ({ text, json }: Part): Part => ({
    text: `index=${index} term=${term} ${text}`,
    json: { index, term, kind, ...json },
  });
  if (kind === 'empty') return withPosition({ text: 'new leader', json: {} });
  if (kind === 'configuration') return withPosition(formatMembership(entry.payload));
  try {
    const commands = decodeCommands(entry.payload).map((tuple) => formatCommand(tuple, hex ? escapeBytes : quoteGo));
    return withPosition(listPart('commands', commands, '; '));
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    const { message } = error;
    return { ...withPosition({ text: `unreadable: ${message}`, json: { error: message } }), unreadable: message };
  }
}

function formatMembership(payload: Uint8Array): Part {
  const membership = decodeMembership(payload);
  if (membership === undefined) return { text: 'members in an unknown format', json: {} };
  const members = membership.members.map(({ id, name, peerUrls }) => {
    const isLearner = membership.configuration.learners.includes(id);
    const urls = quoteIfNeeded(peerUrls.join(','));
    const text = `${isLearner ? 'learner' : 'member'} id=${formatId(id)} name=${quoteIfNeeded(name)} peer-urls=${urls}`;
    return { text, json: { id, name, peerUrls, isLearner } };
  });
  return listPart('members', members, '; ');
}

/**
 * A command starts with its origin: member, boot and sequence number. The last two are 0 in commands that the leader
 * generates itself, such as expirations.
 */
function formatCommand(tuple: Tuple, formatKey: KeyFormatter): Part {
  const origin = { member: tuple.id(), boot: tuple.number(), seq: tuple.number() };
  const { text, json } = tuple.finish(formatOperation(tuple, formatKey));
  return { text, json: { ...json, origin } };
}

function commandPart(type: string, ...parts: readonly Part[]): Part {
  return joinParts([{ text: type, json: { type } }, ...parts]);
}

function joinParts(parts: readonly Part[]): Part {
  const texts = parts.flatMap(({ text }) => (text === '' ? [] : [text]));
  return { text: texts.join(' '), json: Object.assign({}, ...parts.map(({ json }) => json)) as JsonObject };
}

function listPart(name: string, items: readonly Part[], separator = ' '): Part {
  return { text: items.map(({ text }) => text).join(separator), json: { [name]: items.map(({ json }) => json) } };
}

/** Formats the rest of the tuple: the command kind and its fields. */
function formatOperation(tuple: Tuple, formatKey: KeyFormatter): Part {
  const kind = tuple.number();
  switch (kind) {
    case 1:
      return commandPart('grant', leasePart('id', tuple.id()), durationPart('ttl', tuple.number()));
    case 2:
      return commandPart('revoke', leasePart('id', tuple.id()));
    case 3:
      return formatPut(tuple, formatKey);
    case 4:
      return commandPart('delete', ...formatKeyRange(tuple, formatKey), ...flagParts(tuple.number(), ['prev-kv']));
    case 5:
      return formatTxn(tuple, formatKey);
    case 21: {
      // A transaction that also creates leases.
      const readLease = (list: Tuple): Part[] => [
        leasePart('new-lease', list.id()),
        durationPart('ttl', list.number()),
      ];
      return joinParts([formatTxn(tuple, formatKey), formatLeases(tuple, readLease)]);
    }
    case 6:
      return formatLeaseBatch('expire', tuple, stampedLease);
    case 7:
      return formatLeaseBatch('checkpoint', tuple, (list) => [
        ...stampedLease(list),
        durationPart('remaining', list.number()),
      ]);
    case 8:
      return formatLeaseBatch('clear-checkpoint', tuple, stampedLease);
    case 9: {
      const [member, name, urls] = [tuple.id(), tuple.text(), tuple.list((list) => list.text())];
      return commandPart('publish', memberPart(member), fieldPart('name', name), fieldPart('client-urls', urls));
    }
    case 10:
      return formatGet(tuple, formatKey);
    case 11:
      return commandPart('compact', fieldPart('revision', tuple.number()));
    case 12: {
      const action = fieldPart('action', tuple.choice(['activate', 'deactivate']));
      const member = memberPart(tuple.id());
      return commandPart('alarm', action, member, fieldPart('alarm', tuple.choice(['NOSPACE', 'CORRUPT'])));
    }
    case 13:
      return commandPart('sweep', fieldPart('revision', tuple.number()), fieldPart('change', tuple.number()));
    case 14: {
      const action = fieldPart('action', tuple.choice(['add', 'add-learner', 'remove', 'update', 'promote']));
      const [member, urls] = [tuple.id(), tuple.list((list) => list.text())];
      return commandPart('change-member', action, memberPart(member), fieldPart('peer-urls', urls));
    }
    case 15:
      return formatAuthChange(tuple, formatKey);
    case 16:
    case 17: {
      // Both kinds wrap another command with the authenticated user who sent it; 17 wraps the kinds above 17. The auth
      // revision after the name is not shown.
      const caller = fieldPart('by', tuple.text());
      tuple.number();
      return joinParts([formatOperation(tuple, formatKey), caller]);
    }
    case 18:
      return commandPart('raise', fieldPart('data-format', tuple.number()));
    case 19:
      return commandPart(
        'freeze',
        durationPart('for', tuple.number()),
        fieldPart('by', tuple.text()),
        fieldPart('why', tuple.text()),
      );
    case 20:
      // Records how much of a freeze remains.
      return commandPart('freeze-left', durationPart('before', tuple.number()), durationPart('left', tuple.number()));
    case 22:
      // A bump raises the revision and compacts all history. `only-if-pending` limits it to a restored state that was
      // not bumped yet.
      return commandPart('bump', fieldPart('revision', tuple.number()), fieldPart('only-if-pending', tuple.number()));
    // Kinds 23 to 27 serve a recovery, after which locks wait (docs/internals/recovery.md).
    case 23:
      return commandPart('skip', fieldPart('revision', tuple.number()));
    case 24:
      return commandPart('recover');
    case 25: {
      const times = [durationPart('locks', tuple.number()), durationPart('leased-keys', tuple.number())];
      return commandPart('begin-wait', ...times, fieldPart('exact', tuple.number()), fieldPart('time', tuple.number()));
    }
    case 26:
      return commandPart('shorten-wait', durationPart('left', tuple.number()));
    case 27:
      return commandPart('record-lock-ttl', durationPart('ttl', tuple.number()));
    case 28:
      tuple.bytes(); // Skip the key that signs auth tokens.
      return commandPart('add-token-key');
    default:
      throw new DecodeError(`a command of kind ${kind}, which this version does not know`);
  }
}

/** Password hashes and the key that signs auth tokens are not shown. */
function formatAuthChange(tuple: Tuple, formatKey: KeyFormatter): Part {
  const action = tuple.choice([
    'enable',
    'disable',
    'add-user',
    'add-user-without-password',
    'delete-user',
    'change-password',
    'grant-role',
    'revoke-role',
    'add-role',
    'delete-role',
    'grant-permission',
    'revoke-permission',
  ]);
  const names = [fieldPart('user', tuple.text()), fieldPart('role', tuple.text())];
  tuple.bytes(); // Skip the password hash or signing key.
  const range = formatKeyRange(tuple, formatKey);
  const access = fieldPart('access', tuple.choice(['read', 'write', 'read-write']));
  // Names that are empty are left out.
  const parts = names.filter(({ json }) => !Object.values(json).includes(''));
  if (action.endsWith('-permission')) parts.push(...range);
  if (action === 'grant-permission') parts.push(access);
  return commandPart('auth', fieldPart('action', action), ...parts);
}

function formatPut(tuple: Tuple, formatKey: KeyFormatter): Part {
  const [key, value, id, flags] = [tuple.bytes(), tuple.bytes(), tuple.id(), tuple.number()];
  const options = flagParts(flags, ['prev-kv', 'ignore-value', 'ignore-lease']);
  const ignoresValue = options.some(({ text }) => text === 'ignore-value');
  return commandPart(
    'put',
    { text: `key=${formatKey(key)}`, json: { key } },
    { text: ignoresValue ? '' : `value=${formatLength(value)}`, json: { value } },
    ...(id === 0n ? [] : [leasePart('lease', id)]),
    ...options,
  );
}

function formatGet(tuple: Tuple, formatKey: KeyFormatter): Part {
  const readUnlessZero = (name: string): readonly Part[] => {
    const value = tuple.number();
    return value === 0 ? [] : [fieldPart(name, value)];
  };
  const range = formatKeyRange(tuple, formatKey);
  const limits = ['limit', 'rev'].flatMap(readUnlessZero);
  const order = tuple.choice(['', 'ASCEND', 'DESCEND']);
  const by = tuple.choice(['KEY', 'VERSION', 'CREATE', 'MODIFY', 'VALUE']);
  const only = flagParts(tuple.number(), ['keys-only', 'count-only']);
  const bounds = ['min-mod-rev', 'max-mod-rev', 'min-create-rev', 'max-create-rev'].flatMap(readUnlessZero);
  const sorted = order === '' ? [] : [fieldPart('order', order), fieldPart('sort-by', by)];
  return commandPart('get', ...range, ...limits, ...bounds, ...sorted, ...only);
}

/** Prints comparisons as users write them: `mod("a") = 5`. */
function formatTxn(tuple: Tuple, formatKey: KeyFormatter): Part {
  const readSection = (name: string, keyword: string, format = formatOperation): Part => {
    const items = tuple.tuples((each) => format(each, formatKey));
    const { text, json } = listPart(name, items, ', ');
    return { text: items.length === 0 ? '' : `${keyword} (${text})`, json };
  };
  const compares = readSection('compares', 'if', formatCompare);
  return commandPart('txn', compares, readSection('success', 'then'), readSection('failure', 'else'));
}

function formatCompare(tuple: Tuple, formatKey: KeyFormatter): Part {
  const target = tuple.choice(['version', 'create', 'mod', 'value', 'lease']);
  const result = tuple.choice(['=', '>', '<', '!=']);
  const [key, rangeEnd, operand] = [tuple.bytes(), tuple.bytes(), tuple.operand()];
  const isSingleKey = isEmpty(rangeEnd);
  const range = isSingleKey ? formatKey(key) : `${formatKey(key)} to ${formatKey(rangeEnd)}`;
  const operandText =
    typeof operand === 'bigint' ? hex16(operand) : operand instanceof Uint8Array ? formatLength(operand) : operand;
  return {
    text: `${target}(${range}) ${result} ${operandText}`,
    json: { target, result, key, ...(isSingleKey ? {} : { rangeEnd }), operand },
  };
}

/** One key, or a range; a zero byte as its end means no end. */
function formatKeyRange(tuple: Tuple, formatKey: KeyFormatter): readonly Part[] {
  const [key, rangeEnd] = [tuple.bytes(), tuple.bytes()];
  if (isEmpty(rangeEnd)) return [{ text: `key=${formatKey(key)}`, json: { key } }];
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return [{ text: `from=${formatKey(key)}${isOpen ? '' : ` to=${formatKey(rangeEnd)}`}`, json: { key, rangeEnd } }];
}

/** Formats a batch of lease operations that the leader proposed, with its term. */
function formatLeaseBatch(type: string, tuple: Tuple, read: (list: Tuple) => readonly Part[]): Part {
  return commandPart(type, jsonOnlyPart('term', tuple.number()), formatLeases(tuple, read));
}

function formatLeases(tuple: Tuple, read: (list: Tuple) => readonly Part[]): Part {
  return listPart('leases', tuple.list(read).map(joinParts));
}

function stampedLease(list: Tuple): readonly Part[] {
  return [leasePart('id', list.id()), jsonOnlyPart('stamp', list.number())];
}

function leasePart(name: string, id: bigint): Part {
  return { text: `${name}=${hex16(id)}`, json: { [toCamelCase(name)]: id } };
}

function memberPart(member: bigint): Part {
  return { text: `member=${formatId(member)}`, json: { member } };
}

function durationPart(name: string, ms: number): Part {
  return { text: `${name}=${formatDuration(ms)}`, json: { [`${toCamelCase(name)}Ms`]: ms } };
}

function fieldPart(name: string, value: string | number | readonly string[]): Part {
  return { text: `${name}=${quoteIfNeeded(String(value))}`, json: { [toCamelCase(name)]: value } };
}

function jsonOnlyPart(name: string, value: JsonValue): Part {
  return { text: '', json: { [name]: value } };
}

/** Returns a part for each name whose bit is set in `flags`. */
function flagParts(flags: number, names: readonly string[]): readonly Part[] {
  return names
    .filter((_, bit) => (flags & (1 << bit)) !== 0)
    .map((name) => ({ text: name, json: { [toCamelCase(name)]: true } }));
}

function toCamelCase(name: string): string {
  return name.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
}

/** Quotes a text unless it is printable ASCII without a space or a double quote. */
function quoteIfNeeded(text: string): string {
  return /^[!#-~]+$/.test(text) ? text : quoteGo(text);
}

function formatLength({ length }: Uint8Array): string {
  return `${length} ${length === 1 ? 'byte' : 'bytes'}`;
}

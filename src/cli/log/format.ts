/** Formats log entries as text and JSON. This file interprets the fields that `Tuple` reads. */

import type { Entry } from '../../storage/format/entry.ts';
import { decodeMembership } from '../../storage/format/membership.ts';
import { formatDuration, hex16, type JsonValue, quoteGo } from '../output/go-format.ts';
import { formatId } from '../output/text.ts';
import { DecodeError, decodeCommands, type Tuple } from './tuples.ts';

type JsonObject = Readonly<Record<string, JsonValue>>;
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
const formatHex: KeyFormatter = (key) => [...key].map((byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('');

/** Formats an entry. `hex` prints keys in hexadecimal. */
export function formatEntry(entry: Entry, hex: boolean): FormattedEntry {
  const { index, term, kind } = entry;
  const withPosition = (text: string, json: JsonObject): Part => ({
    text: `index=${index} term=${term} ${text}`,
    json: { index, term, kind, ...json },
  });
  if (kind === 'empty') return withPosition('new leader', {});
  if (kind === 'configuration') return withPosition(...formatMembership(entry.payload));
  try {
    const commands = decodeCommands(entry.payload).map((tuple) => formatCommand(tuple, hex ? formatHex : quoteGo));
    return withPosition(commands.map(({ text }) => text).join('; '), { commands: commands.map(({ json }) => json) });
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return { ...withPosition(`unreadable: ${error.message}`, { error: error.message }), unreadable: error.message };
  }
}

function formatMembership(payload: Uint8Array): readonly [string, JsonObject] {
  const membership = decodeMembership(payload);
  if (membership === undefined) return ['members in an unknown format', {}];
  const members = membership.members.map(({ id, name, peerUrls }) => {
    const isLearner = membership.configuration.learners.includes(id);
    const urls = quoteIfNeeded(peerUrls.join(','));
    const text = `${isLearner ? 'learner' : 'member'} id=${formatId(id)} name=${quoteIfNeeded(name)} peer-urls=${urls}`;
    return { text, json: { id, name, peerUrls, isLearner } };
  });
  return [members.map(({ text }) => text).join('; '), { members: members.map(({ json }) => json) }];
}

/** A command starts with its origin: member, boot and sequence number. The last two are 0 in the leader's own commands. */
function formatCommand(tuple: Tuple, formatKey: KeyFormatter): Part {
  const origin = { member: tuple.id(), boot: tuple.number(), seq: tuple.number() };
  const { text, json } = tuple.finish(formatOperation(tuple, formatKey));
  return { text, json: { ...json, origin } };
}

function line(type: string, ...parts: readonly Part[]): Part {
  return joinParts([{ text: type, json: { type } }, ...parts]);
}

function joinParts(parts: readonly Part[]): Part {
  const texts = parts.flatMap(({ text }) => (text === '' ? [] : [text]));
  return { text: texts.join(' '), json: Object.assign({}, ...parts.map(({ json }) => json)) as JsonObject };
}

/** Formats the rest of the tuple: the command kind and its fields. */
function formatOperation(tuple: Tuple, formatKey: KeyFormatter): Part {
  const kind = tuple.number();
  switch (kind) {
    case 1:
      return line('grant', lease('id', tuple.id()), time('ttl', tuple.number()));
    case 2:
      return line('revoke', lease('id', tuple.id()));
    case 3:
      return formatPut(tuple, formatKey);
    case 4:
      return line('delete', ...formatKeyRange(tuple, formatKey), ...switches(tuple.number(), ['prev-kv']));
    case 5:
      return formatTxn(tuple, formatKey);
    case 21: {
      const txnPart = formatTxn(tuple, formatKey);
      const newLeases = tuple.list((list) => joinParts([lease('new-lease', list.id()), time('ttl', list.number())]));
      return joinParts([
        txnPart,
        { text: newLeases.map(({ text }) => text).join(' '), json: { leases: newLeases.map(({ json }) => json) } },
      ]);
    }
    case 6:
      return leases('expire', tuple, (list) => [lease('id', list.id()), json('stamp', list.number())]);
    case 7:
      return leases('checkpoint', tuple, (list) => [
        lease('id', list.id()),
        json('stamp', list.number()),
        time('remaining', list.number()),
      ]);
    case 8:
      return leases('clear-checkpoint', tuple, (list) => [lease('id', list.id()), json('stamp', list.number())]);
    case 9: {
      const [member, name, urls] = [tuple.id(), tuple.text(), tuple.list((list) => list.text())];
      return line('publish', memberId(member), plain('name', name), plain('client-urls', urls));
    }
    case 10:
      return formatGet(tuple, formatKey);
    case 11:
      return line('compact', plain('revision', tuple.number()));
    case 12: {
      const action = tuple.choice(['activate', 'deactivate']);
      return line(
        'alarm',
        plain('action', action),
        memberId(tuple.id()),
        plain('alarm', tuple.choice(['NOSPACE', 'CORRUPT'])),
      );
    }
    case 13:
      return line('sweep', plain('revision', tuple.number()), plain('change', tuple.number()));
    case 14: {
      const action = tuple.choice(['add', 'add-learner', 'remove', 'update', 'promote']);
      const [member, urls] = [tuple.id(), tuple.list((list) => list.text())];
      return line('change-member', plain('action', action), memberId(member), plain('peer-urls', urls));
    }
    case 15:
      return formatAuthChange(tuple, formatKey);
    case 16:
    case 17: {
      const caller = plain('by', tuple.text());
      tuple.number();
      return joinParts([formatOperation(tuple, formatKey), caller]);
    }
    case 18:
      return line('raise', plain('data-format', tuple.number()));
    case 19:
      return line('freeze', time('for', tuple.number()), plain('by', tuple.text()), plain('why', tuple.text()));
    case 20:
      return line('freeze-left', time('before', tuple.number()), time('left', tuple.number()));
    case 22:
      return line('bump', plain('revision', tuple.number()), plain('only-if-pending', tuple.number()));
    default:
      throw new DecodeError(`a command of kind ${kind}, which this version does not know`);
  }
}

/** Hashes and the token key are not shown. */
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
  const names = [plain('user', tuple.text()), plain('role', tuple.text())];
  tuple.bytes();
  const range = formatKeyRange(tuple, formatKey);
  const access = plain('access', tuple.choice(['read', 'write', 'read-write']));
  const given = names.filter(({ json }) => !Object.values(json).includes(''));
  const ranged = action.endsWith('-permission') ? range : [];
  return line('auth', plain('action', action), ...given, ...ranged, ...(action === 'grant-permission' ? [access] : []));
}

function formatPut(tuple: Tuple, formatKey: KeyFormatter): Part {
  const [key, value, id, flags] = [tuple.bytes(), tuple.bytes(), tuple.id(), tuple.number()];
  return line(
    'put',
    { text: `key=${formatKey(key)}`, json: { key } },
    { text: (flags & 2) === 0 ? `value=${formatLength(value)}` : '', json: { value } },
    ...(id === 0n ? [] : [lease('lease', id)]),
    ...switches(flags, ['prev-kv', 'ignore-value', 'ignore-lease']),
  );
}

function formatGet(tuple: Tuple, formatKey: KeyFormatter): Part {
  const [range, limit, revision] = [formatKeyRange(tuple, formatKey), tuple.number(), tuple.number()];
  const order = tuple.choice(['', 'ASCEND', 'DESCEND']);
  const by = tuple.choice(['KEY', 'VERSION', 'CREATE', 'MODIFY', 'VALUE']);
  const only = switches(tuple.number(), ['keys-only', 'count-only']);
  const bounds = ['min-mod-rev', 'max-mod-rev', 'min-create-rev', 'max-create-rev'];
  const numbers = [plain('limit', limit), plain('rev', revision), ...bounds.map((name) => plain(name, tuple.number()))];
  const sorted = order === '' ? [] : [plain('order', order), plain('sort-by', by)];
  return line('get', ...range, ...numbers.filter(({ json }) => !Object.values(json).includes(0)), ...sorted, ...only);
}

/** Prints comparisons as users write them: `mod("a") = 5`. */
function formatTxn(tuple: Tuple, formatKey: KeyFormatter): Part {
  const compares = tuple.tuples((each) => formatCompare(each, formatKey));
  const [success, failure] = [
    tuple.tuples((each) => formatOperation(each, formatKey)),
    tuple.tuples((each) => formatOperation(each, formatKey)),
  ];
  const part = (name: string, word: string, parts: readonly Part[]): Part => ({
    text: parts.length === 0 ? '' : `${word} (${parts.map(({ text }) => text).join(', ')})`,
    json: { [name]: parts.map(({ json }) => json) },
  });
  return line(
    'txn',
    part('compares', 'if', compares),
    part('success', 'then', success),
    part('failure', 'else', failure),
  );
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
function leases(type: string, tuple: Tuple, read: (list: Tuple) => readonly Part[]): Part {
  const term = tuple.number();
  const each = tuple.list((list) => joinParts(read(list)));
  return line(type, {
    text: each.map(({ text }) => text).join(' '),
    json: { term, leases: each.map(({ json }) => json) },
  });
}

function lease(name: string, id: bigint): Part {
  return { text: `${name}=${hex16(id)}`, json: { [name]: id } };
}

function memberId(member: bigint): Part {
  return { text: `member=${formatId(member)}`, json: { member } };
}

function time(name: string, ms: number): Part {
  return { text: `${name}=${formatDuration(ms)}`, json: { [`${name}Ms`]: ms } };
}

function plain(name: string, value: string | number | readonly string[]): Part {
  return { text: `${name}=${quoteIfNeeded(String(value))}`, json: { [toCamelCase(name)]: value } };
}

/** A property that only JSON shows. */
function json(name: string, value: JsonValue): Part {
  return { text: '', json: { [name]: value } };
}

/** The names whose bit is set. */
function switches(flags: number, names: readonly string[]): readonly Part[] {
  return names
    .filter((_, bit) => (flags & (1 << bit)) !== 0)
    .map((name) => ({ text: name, json: { [toCamelCase(name)]: true } }));
}

function toCamelCase(name: string): string {
  return name.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
}

/** Quotes a text unless it is a single word. */
function quoteIfNeeded(text: string): string {
  return /^[!#-~]+$/.test(text) ? text : quoteGo(Buffer.from(text));
}

function formatLength({ length }: Uint8Array): string {
  return `${length} ${length === 1 ? 'byte' : 'bytes'}`;
}

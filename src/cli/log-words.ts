/** Formats log entries as lines of text and as JSON. Knows the meaning of each field; `log-tuples.ts` reads them. */

import type { Entry } from '../store/entry.ts';
import { decodeMembership } from '../store/membership.ts';
import { durationText, hex16, type JsonValue, quoteGo } from './go-text.ts';
import { commandsIn, type Tuple, Unreadable } from './log-tuples.ts';
import { idText } from './output/text.ts';

type JsonObject = Readonly<Record<string, JsonValue>>;
/** Prints a key. */
type KeyText = (key: Uint8Array) => string;

/** A part of a line: text, which may be empty, and properties for JSON. */
interface Part {
  readonly text: string;
  readonly json: JsonObject;
}

/** A formatted entry. */
export interface ToldEntry extends Part {
  /** Why its commands cannot be read, if they cannot. */
  readonly unreadable?: string;
}

const isEmpty = ({ length }: Uint8Array): boolean => length === 0;
const hexText: KeyText = (key) => [...key].map((byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('');

/** Formats an entry. `hex` prints keys in hexadecimal. */
export function tellEntry(entry: Entry, hex: boolean): ToldEntry {
  const { index, term, kind } = entry;
  const told = (text: string, json: JsonObject): Part => ({
    text: `index=${index} term=${term} ${text}`,
    json: { index, term, kind, ...json },
  });
  if (kind === 'empty') return told('new leader', {});
  if (kind === 'configuration') return told(...membersOf(entry.payload));
  try {
    const commands = commandsIn(entry.payload).map((tuple) => command(tuple, hex ? hexText : quoteGo));
    return told(commands.map(({ text }) => text).join('; '), { commands: commands.map(({ json }) => json) });
  } catch (error) {
    if (!(error instanceof Unreadable)) throw error;
    return { ...told(`unreadable: ${error.message}`, { error: error.message }), unreadable: error.message };
  }
}

function membersOf(payload: Uint8Array): readonly [string, JsonObject] {
  const membership = decodeMembership(payload);
  if (membership === undefined) return ['members in an unknown format', {}];
  const members = membership.members.map(({ id, name, peerUrls }) => {
    const isLearner = membership.configuration.learners.includes(id);
    const text = `${isLearner ? 'learner' : 'member'} id=${idText(id)} name=${wordText(name)} peer-urls=${wordText(peerUrls.join(','))}`;
    return { text, json: { id, name, peerUrls, isLearner } };
  });
  return [members.map(({ text }) => text).join('; '), { members: members.map(({ json }) => json) }];
}

/** A command after its origin: member, boot and number. The leader's own commands have only the member, and 0 otherwise. */
function command(tuple: Tuple, keyText: KeyText): Part {
  const origin = { member: tuple.id(), boot: tuple.number(), seq: tuple.number() };
  const { text, json } = tuple.whole(operation(tuple, keyText));
  return { text, json: { ...json, origin } };
}

function line(type: string, ...parts: readonly Part[]): Part {
  return joined([{ text: type, json: { type } }, ...parts]);
}

function joined(parts: readonly Part[]): Part {
  const texts = parts.flatMap(({ text }) => (text === '' ? [] : [text]));
  return { text: texts.join(' '), json: Object.assign({}, ...parts.map(({ json }) => json)) as JsonObject };
}

/** The rest of the tuple: its kind and the fields of that kind. */
function operation(tuple: Tuple, keyText: KeyText): Part {
  const kind = tuple.number();
  switch (kind) {
    case 1:
      return line('grant', lease('id', tuple.id()), time('ttl', tuple.number()));
    case 2:
      return line('revoke', lease('id', tuple.id()));
    case 3:
      return put(tuple, keyText);
    case 4:
      return line('delete', ...keys(tuple, keyText), ...switches(tuple.number(), ['prev-kv']));
    case 5:
      return txn(tuple, keyText);
    case 21: {
      const told = txn(tuple, keyText);
      const made = tuple.list((list) => joined([lease('new-lease', list.id()), time('ttl', list.number())]));
      return joined([
        told,
        { text: made.map(({ text }) => text).join(' '), json: { leases: made.map(({ json }) => json) } },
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
      return get(tuple, keyText);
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
      return authChange(tuple, keyText);
    case 16:
    case 17: {
      const caller = plain('by', tuple.text());
      tuple.number();
      return joined([operation(tuple, keyText), caller]);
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
      throw new Unreadable(`a command of kind ${kind}, which this version does not know`);
  }
}

/** Hashes and the token key are not shown. */
function authChange(tuple: Tuple, keyText: KeyText): Part {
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
  const range = keys(tuple, keyText);
  const access = plain('access', tuple.choice(['read', 'write', 'read-write']));
  const given = names.filter(({ json }) => !Object.values(json).includes(''));
  const ranged = action.endsWith('-permission') ? range : [];
  return line('auth', plain('action', action), ...given, ...ranged, ...(action === 'grant-permission' ? [access] : []));
}

function put(tuple: Tuple, keyText: KeyText): Part {
  const [key, value, id, flags] = [tuple.bytes(), tuple.bytes(), tuple.id(), tuple.number()];
  return line(
    'put',
    { text: `key=${keyText(key)}`, json: { key } },
    { text: (flags & 2) === 0 ? `value=${bytesText(value)}` : '', json: { value } },
    ...(id === 0n ? [] : [lease('lease', id)]),
    ...switches(flags, ['prev-kv', 'ignore-value', 'ignore-lease']),
  );
}

function get(tuple: Tuple, keyText: KeyText): Part {
  const [range, limit, revision] = [keys(tuple, keyText), tuple.number(), tuple.number()];
  const order = tuple.choice(['', 'ASCEND', 'DESCEND']);
  const by = tuple.choice(['KEY', 'VERSION', 'CREATE', 'MODIFY', 'VALUE']);
  const only = switches(tuple.number(), ['keys-only', 'count-only']);
  const bounds = ['min-mod-rev', 'max-mod-rev', 'min-create-rev', 'max-create-rev'];
  const numbers = [plain('limit', limit), plain('rev', revision), ...bounds.map((name) => plain(name, tuple.number()))];
  const sorted = order === '' ? [] : [plain('order', order), plain('sort-by', by)];
  return line('get', ...range, ...numbers.filter(({ json }) => !Object.values(json).includes(0)), ...sorted, ...only);
}

/** Prints comparisons as users write them: `mod("a") = 5`. */
function txn(tuple: Tuple, keyText: KeyText): Part {
  const compares = tuple.tuples((each) => compare(each, keyText));
  const [success, failure] = [
    tuple.tuples((each) => operation(each, keyText)),
    tuple.tuples((each) => operation(each, keyText)),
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

function compare(tuple: Tuple, keyText: KeyText): Part {
  const target = tuple.choice(['version', 'create', 'mod', 'value', 'lease']);
  const result = tuple.choice(['=', '>', '<', '!=']);
  const [key, rangeEnd, operand] = [tuple.bytes(), tuple.bytes(), tuple.operand()];
  const isOne = isEmpty(rangeEnd);
  const of = isOne ? keyText(key) : `${keyText(key)} to ${keyText(rangeEnd)}`;
  const shown =
    typeof operand === 'bigint' ? hex16(operand) : operand instanceof Uint8Array ? bytesText(operand) : operand;
  return {
    text: `${target}(${of}) ${result} ${shown}`,
    json: { target, result, key, ...(isOne ? {} : { rangeEnd }), operand },
  };
}

/** One key, or a range; a zero byte as its end means no end. */
function keys(tuple: Tuple, keyText: KeyText): readonly Part[] {
  const [key, rangeEnd] = [tuple.bytes(), tuple.bytes()];
  if (isEmpty(rangeEnd)) return [{ text: `key=${keyText(key)}`, json: { key } }];
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return [{ text: `from=${keyText(key)}${isOpen ? '' : ` to=${keyText(rangeEnd)}`}`, json: { key, rangeEnd } }];
}

/** The leader's decisions about leases, with its term. */
function leases(type: string, tuple: Tuple, read: (list: Tuple) => readonly Part[]): Part {
  const term = tuple.number();
  const each = tuple.list((list) => joined(read(list)));
  return line(type, {
    text: each.map(({ text }) => text).join(' '),
    json: { term, leases: each.map(({ json }) => json) },
  });
}

function lease(name: string, id: bigint): Part {
  return { text: `${name}=${hex16(id)}`, json: { [name]: id } };
}

function memberId(member: bigint): Part {
  return { text: `member=${idText(member)}`, json: { member } };
}

function time(name: string, ms: number): Part {
  return { text: `${name}=${durationText(ms)}`, json: { [`${name}Ms`]: ms } };
}

function plain(name: string, value: string | number | readonly string[]): Part {
  return { text: `${name}=${wordText(String(value))}`, json: { [camel(name)]: value } };
}

/** A property that only JSON shows. */
function json(name: string, value: JsonValue): Part {
  return { text: '', json: { [name]: value } };
}

/** The names whose bit is set. */
function switches(flags: number, names: readonly string[]): readonly Part[] {
  return names
    .filter((_, bit) => (flags & (1 << bit)) !== 0)
    .map((name) => ({ text: name, json: { [camel(name)]: true } }));
}

function camel(name: string): string {
  return name.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
}

/** Quotes a text unless it is a single word. */
function wordText(text: string): string {
  return /^[!#-~]+$/.test(text) ? text : quoteGo(Buffer.from(text));
}

function bytesText({ length }: Uint8Array): string {
  return `${length} ${length === 1 ? 'byte' : 'bytes'}`;
}

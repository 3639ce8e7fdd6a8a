/**
 * Formats Raft log entries as text and JSON for `leasectl log`. An entry holds a batch of commands, each a msgpack array that `Tuple`
 * reads. state/commands/kinds.ts numbers the command kinds, and state/commands/command.ts explains them.
 */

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

/**
 * A command starts with its origin: the member that proposed it, that member's boot (a count of its process starts), and a sequence number.
 * The last two are 0 in commands that the leader generates itself, such as expirations.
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

/** Formats the rest of the tuple: the command kind and its fields. */
function formatOperation(tuple: Tuple, formatKey: KeyFormatter): Part {
  const kind = tuple.number();
  switch (kind) {
    case 1:
      return commandPart('grant', lease('id', tuple.id()), durationPart('ttl', tuple.number()));
    case 2:
      return commandPart('revoke', lease('id', tuple.id()));
    case 3:
      return formatPut(tuple, formatKey);
    case 4:
      return commandPart('delete', ...formatKeyRange(tuple, formatKey), ...flagParts(tuple.number(), ['prev-kv']));
    case 5:
      return formatTxn(tuple, formatKey);
    case 21: {
      const txnPart = formatTxn(tuple, formatKey);
      const newLeases = tuple.list((list) =>
        joinParts([lease('new-lease', list.id()), durationPart('ttl', list.number())]),
      );
      return joinParts([
        txnPart,
        { text: newLeases.map(({ text }) => text).join(' '), json: { leases: newLeases.map(({ json }) => json) } },
      ]);
    }
    case 6:
      // A lease gets a new stamp when it is granted or its checkpoint is cleared. The command skips a lease whose stamp has changed.
      return leases('expire', tuple, (list) => [lease('id', list.id()), json('stamp', list.number())]);
    case 7:
      return leases('checkpoint', tuple, (list) => [
        lease('id', list.id()),
        json('stamp', list.number()),
        durationPart('remaining', list.number()),
      ]);
    case 8:
      return leases('clear-checkpoint', tuple, (list) => [lease('id', list.id()), json('stamp', list.number())]);
    case 9: {
      const [member, name, urls] = [tuple.id(), tuple.text(), tuple.list((list) => list.text())];
      return commandPart('publish', memberPart(member), fieldPart('name', name), fieldPart('client-urls', urls));
    }
    case 10:
      return formatGet(tuple, formatKey);
    case 11:
      return commandPart('compact', fieldPart('revision', tuple.number()));
    case 12: {
      const action = tuple.choice(['activate', 'deactivate']);
      return commandPart(
        'alarm',
        fieldPart('action', action),
        memberPart(tuple.id()),
        fieldPart('alarm', tuple.choice(['NOSPACE', 'CORRUPT'])),
      );
    }
    case 13:
      // A sweep removes a bounded number of compacted key versions.
      return commandPart('sweep', fieldPart('revision', tuple.number()), fieldPart('change', tuple.number()));
    case 14: {
      const action = tuple.choice(['add', 'add-learner', 'remove', 'update', 'promote']);
      const [member, urls] = [tuple.id(), tuple.list((list) => list.text())];
      return commandPart(
        'change-member',
        fieldPart('action', action),
        memberPart(member),
        fieldPart('peer-urls', urls),
      );
    }
    case 15:
      return formatAuthChange(tuple, formatKey);
    case 16:
    case 17: {
      // Both kinds wrap another command with the authenticated user who sent it.
      const caller = fieldPart('by', tuple.text());
      tuple.number();
      return joinParts([formatOperation(tuple, formatKey), caller]);
    }
    case 18:
      return commandPart('raise', fieldPart('data-format', tuple.number()));
    case 19:
      // A freeze suspends lease expiry. Kind 20 records how much of it remains.
      return commandPart(
        'freeze',
        durationPart('for', tuple.number()),
        fieldPart('by', tuple.text()),
        fieldPart('why', tuple.text()),
      );
    case 20:
      return commandPart('freeze-left', durationPart('before', tuple.number()), durationPart('left', tuple.number()));
    case 22:
      // A bump raises the revision and compacts all history. `only-if-pending` limits it to a restored state that has not had one yet.
      return commandPart('bump', fieldPart('revision', tuple.number()), fieldPart('only-if-pending', tuple.number()));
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
  tuple.bytes();
  const range = formatKeyRange(tuple, formatKey);
  const access = fieldPart('access', tuple.choice(['read', 'write', 'read-write']));
  const given = names.filter(({ json }) => !Object.values(json).includes(''));
  const ranged = action.endsWith('-permission') ? range : [];
  return commandPart(
    'auth',
    fieldPart('action', action),
    ...given,
    ...ranged,
    ...(action === 'grant-permission' ? [access] : []),
  );
}

function formatPut(tuple: Tuple, formatKey: KeyFormatter): Part {
  const [key, value, id, flags] = [tuple.bytes(), tuple.bytes(), tuple.id(), tuple.number()];
  return commandPart(
    'put',
    { text: `key=${formatKey(key)}`, json: { key } },
    { text: (flags & 2) === 0 ? `value=${formatLength(value)}` : '', json: { value } },
    ...(id === 0n ? [] : [lease('lease', id)]),
    ...flagParts(flags, ['prev-kv', 'ignore-value', 'ignore-lease']),
  );
}

function formatGet(tuple: Tuple, formatKey: KeyFormatter): Part {
  const [range, limit, revision] = [formatKeyRange(tuple, formatKey), tuple.number(), tuple.number()];
  const order = tuple.choice(['', 'ASCEND', 'DESCEND']);
  const by = tuple.choice(['KEY', 'VERSION', 'CREATE', 'MODIFY', 'VALUE']);
  const only = flagParts(tuple.number(), ['keys-only', 'count-only']);
  const bounds = ['min-mod-rev', 'max-mod-rev', 'min-create-rev', 'max-create-rev'];
  const numbers = [
    fieldPart('limit', limit),
    fieldPart('rev', revision),
    ...bounds.map((name) => fieldPart(name, tuple.number())),
  ];
  const sorted = order === '' ? [] : [fieldPart('order', order), fieldPart('sort-by', by)];
  return commandPart(
    'get',
    ...range,
    ...numbers.filter(({ json }) => !Object.values(json).includes(0)),
    ...sorted,
    ...only,
  );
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
  return commandPart(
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
  return commandPart(type, {
    text: each.map(({ text }) => text).join(' '),
    json: { term, leases: each.map(({ json }) => json) },
  });
}

function lease(name: string, id: bigint): Part {
  return { text: `${name}=${hex16(id)}`, json: { [name]: id } };
}

function memberPart(member: bigint): Part {
  return { text: `member=${formatId(member)}`, json: { member } };
}

function durationPart(name: string, ms: number): Part {
  return { text: `${name}=${formatDuration(ms)}`, json: { [`${name}Ms`]: ms } };
}

function fieldPart(name: string, value: string | number | readonly string[]): Part {
  return { text: `${name}=${quoteIfNeeded(String(value))}`, json: { [toCamelCase(name)]: value } };
}

/** A property that only JSON shows. */
function json(name: string, value: JsonValue): Part {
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

/** Quotes a text unless it is a single word. */
function quoteIfNeeded(text: string): string {
  return /^[!#-~]+$/.test(text) ? text : quoteGo(Buffer.from(text));
}

function formatLength({ length }: Uint8Array): string {
  return `${length} ${length === 1 ? 'byte' : 'bytes'}`;
}

/** WebAssembly that makes versions of a pack's records, as `writeRecord` of `version-writer.ts` does. `block.ts` has the layout. */
import {
  above,
  add,
  and,
  below,
  type Code,
  choose,
  equal,
  type Int,
  increase,
  leave,
  load,
  not,
  or,
  repeat,
  type Scope,
  set,
  shiftLeft,
  shiftRight,
  steps,
  store,
  storeHalf,
  subtract,
  when,
  xor,
} from '../../base/wasm.ts';
import { SIZE_BYTES } from '../../store/record-pack.ts';
import { CAUSE_MAX, CAUSE_SHIFT, FLAG, HEAD_WORDS, KEY_BITS, SUB_BITS, VALUE_SHIFT } from '../block.ts';
import { UNKNOWN_SLOT } from '../key-version.ts';
import { ASCENDS, BEGINS, PLAIN_SHIFT, shortKeyBytesMax } from '../version-marks.ts';
import { FIELD, VERSION_HEAD_BYTES } from '../version-record.ts';
import { comparing, copying, loadBig } from './bytes-code.ts';
import { MARKS, PLACES, RESULTS, VERSIONS } from './memory.ts';

/** The words of `RESULTS`: the size of the versions, and what `Written` of `fast-packs.ts` has by these names. */
export const WRITTEN = { bytes: 0, next: 1, last: 2, wholeFrom: 3 } as const;

/** The bits from 2^53 on of a big-endian uint64, in its first word as memory has it. */
const UNSAFE_BITS = 0xe0ff;
/** The number 1 in such a word. */
const BIG_ONE = 0x0100_0000;

type RecordCode = ReturnType<typeof recordIn>;

/**
 * Takes the records in [at, end) into `VERSIONS`, and returns their number. Stops at `countMax`,
 * and before one that does not fit into `bytesMax`, or that a block cannot hold as it is. `PLACES` begin with `place`.
 */
export function writeCode(scope: Scope): Code {
  const given = scope.parameters('at', 'end', 'countMax', 'bytesMax', 'place');
  const { at, end } = given;
  const { count, bytes, last, wholeFrom } = scope.variables('count', 'bytes', 'last', 'wholeFrom');
  const { ascends, size } = scope.variables('ascends', 'size');
  const record = recordIn(scope, at);
  const before = recordIn(scope, last);
  const to = add(bytes, VERSIONS);
  const isLong = above(record.key.length, shortKeyBytesMax);
  const plain = choose(or(isLong, and(record.flags, ~FLAG.wide)), 0, shiftLeft(record.key.length, PLAIN_SHIFT));
  const results = { bytes, next: at, last, wholeFrom };
  const stop = steps(
    ...Object.entries(WRITTEN).map(([name, word]) => store(4 * word, RESULTS, results[name as keyof typeof WRITTEN])),
    leave(count),
  );
  return steps(
    repeat(
      [
        record.reading,
        set(size, and(add(record.headBytes, subtract(record.end, record.key.start), 7), ~7)),
        when(or(record.isOdd, above(add(bytes, size), given.bytesMax)), stop),
        writingHead(scope, record, to),
        copying(scope, record.key.start, record.end, add(to, record.headBytes)),
        // The padding, which is clear in a block.
        ...[0, 4].map((offset) => store(add(to, record.headBytes, subtract(record.end, record.key.start)), offset, 0)),
        set(ascends, 0),
        when(
          count,
          when(not(isLong), comparing(scope, ascends, before.key, record.key)),
          when(not(follows(record, before)), set(wholeFrom, count)),
        ),
        store(shiftLeft(count, 2), PLACES, add(given.place, shiftRight(bytes, 3))),
        storeHalf(shiftLeft(count, 1), MARKS, or(choose(record.sub, 0, BEGINS), choose(ascends, ASCENDS, 0), plain)),
        set(before.key.length, record.key.length),
        set(before.revision, record.revision),
        set(before.sub, record.sub),
        set(last, at),
        set(at, record.end),
        increase(bytes, size),
        increase(count, 1),
      ],
      and(below(at, end), below(count, given.countMax)),
    ),
    stop,
  );
}

/** The record whose size stands at `at`. `reading` sets its variables. Of `revision` it has the low word. */
function recordIn(scope: Scope, at: Int) {
  const numbers = scope.variables('end', 'keyLength', 'revision', 'sub', 'flags', 'isOdd');
  const { end, keyLength, revision, sub, flags, isOdd } = numbers;
  const raw = (field: number): Code => load(at, SIZE_BYTES + field);
  const word = (field: number): Code => loadBig(at, SIZE_BYTES + field);
  const key = { start: add(at, SIZE_BYTES + VERSION_HEAD_BYTES), length: keyLength };
  const valueLength = subtract(end, key.start, keyLength);
  const { modRevision, createRevision, version, lease } = FIELD;
  const isDeletion = not(or(raw(version), raw(version + 4)));
  const isNoFirstPut = or(
    raw(version),
    xor(raw(version + 4), BIG_ONE),
    xor(raw(createRevision), raw(modRevision)),
    xor(raw(createRevision + 4), raw(modRevision + 4)),
  );
  const isWide = or(
    shiftRight(keyLength, KEY_BITS),
    shiftRight(sub, SUB_BITS),
    shiftRight(valueLength, 32 - VALUE_SHIFT),
  );
  const hasUnknownCause = or(raw(createRevision), above(word(createRevision + 4), CAUSE_MAX));
  // V8 reads all fields between two branches at once, and lacks the registers for many.
  const reading = steps(
    set(flags, 0),
    set(isOdd, and(raw(modRevision), UNSAFE_BITS)),
    when(
      isNoFirstPut,
      set(flags, FLAG.counted),
      set(isOdd, or(isOdd, and(or(raw(createRevision), raw(version)), UNSAFE_BITS))),
      when(
        isDeletion,
        set(flags, or(FLAG.deletion, shiftLeft(word(createRevision + 4), CAUSE_SHIFT))),
        set(isOdd, or(isOdd, hasUnknownCause)),
      ),
    ),
    when(or(raw(lease), raw(lease + 4)), set(flags, or(flags, FLAG.lease))),
    set(end, add(at, loadBig(at))),
    set(keyLength, word(FIELD.keyLength)),
    set(sub, word(FIELD.sub)),
    when(isWide, set(flags, or(flags, FLAG.wide))),
    set(revision, word(modRevision + 4)),
  );
  const headWords = add(HEAD_WORDS, and(flags, FLAG.lease | FLAG.counted), shiftLeft(and(flags, FLAG.wide), 1));
  return { ...numbers, key, valueLength, headBytes: shiftLeft(headWords, 2), raw, word, reading };
}

function writingHead(scope: Scope, record: RecordCode, to: Int): Code {
  const { next } = scope.variables('next');
  const { flags, keyLength, sub, valueLength, word } = record;
  const halves = (field: number): Code[] => [word(field + 4), word(field)];
  const adding = (...words: Int[]): Code =>
    steps(...words.map((each, i) => store(next, 4 * i, each)), increase(next, 4 * words.length));
  const narrow = or(shiftLeft(valueLength, VALUE_SHIFT), shiftLeft(sub, KEY_BITS), keyLength);
  const third = or(shiftLeft(flags, 24), word(FIELD.modRevision));
  return steps(
    set(next, to),
    adding(UNKNOWN_SLOT, record.revision, third, choose(and(flags, FLAG.wide), keyLength, narrow)),
    when(and(flags, FLAG.lease), adding(...halves(FIELD.lease))),
    when(and(flags, FLAG.counted), adding(...halves(FIELD.createRevision), ...halves(FIELD.version))),
    when(and(flags, FLAG.wide), adding(valueLength, sub)),
  );
}

/** Whether no change is missing between two records. */
function follows(record: RecordCode, before: RecordCode): Code {
  const { revision, sub } = record;
  const step = not(sub);
  const carry = and(step, not(revision));
  return and(
    equal(revision, add(before.revision, step)),
    equal(record.word(FIELD.modRevision), add(before.word(FIELD.modRevision), carry)),
    or(step, equal(sub, add(before.sub, 1))),
  );
}

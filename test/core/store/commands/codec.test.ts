import { crc32 } from 'node:zlib';
import { Packr } from 'msgpackr';
import { describe, expect, it } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { runToCompletion } from '../../../../src/base/steps.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import {
  decodeAttributes,
  decodeCommand,
  encodeAttributes,
  encodeCommand,
  packCommands,
  peekOrigin,
  preEncodeTxn,
} from '../../../../src/core/store/commands/codec.ts';
import type { Command, OriginatedCommand } from '../../../../src/core/store/commands/command.ts';
import { unpackCommands } from '../../state/support/at-once.ts';
import {
  bytes,
  compare,
  del,
  INT64_MAX,
  INT64_MIN,
  put,
  randomCommand,
  randomLog,
  range,
  txn,
} from '../../state/support/commands.ts';

const origin = { member: 0xfedcba9876543210n, boot: 3, seq: 70_000 };

/** These bytes must never change, because the log is hashed and replayed. */
const goldens: readonly [string, Command, string][] = [
  [
    'grant',
    { type: 'grant', id: 7587861231231231231n, ttlMs: 9e12 },
    '96cffedcba987654321003ce0001117001d3694d7f966c7ee4ffcb42a05ef39b200000',
  ],
  [
    'grant of the minimum id',
    { type: 'grant', id: INT64_MIN, ttlMs: 1 },
    '96cffedcba987654321003ce0001117001d3800000000000000001',
  ],
  ['revoke', { type: 'revoke', id: -1n }, '95cffedcba987654321003ce0001117002d3ffffffffffffffff'],
  [
    'put',
    put('k\xff', 'v\0', { lease: 5n, prevKv: true, ignoreLease: true }),
    '98cffedcba987654321003ce0001117003c4026bffc4027600d3000000000000000505',
  ],
  ['delete', del('k', '\0', true), '97cffedcba987654321003ce0001117004c4016bc4010001'],
  [
    'txn',
    txn(
      [
        compare('k', 'lease', 'notEqual', 5n),
        compare('k', 'value', 'equal', 'v', 'l'),
        compare('k', 'mod', 'less', 300),
      ],
      [
        put('k', 'v'),
        range('a', 'b', {
          limit: 5,
          revision: 9,
          sortOrder: 'descend',
          sortTarget: 'mod',
          countOnly: true,
          maxCreateRevision: 2 ** 40,
        }),
      ],
      [del('k')],
    ),
    '97cffedcba987654321003ce000111700593950403c4016bc400d30000000000000005950300c4016bc4016cc40176950202c4016bc400cd012c929503c4016bc40176d30000000000000000009c0ac40161c401620509020302000000cb4270000000000000919404c4016bc40000',
  ],
  [
    'txn inside a txn',
    txn([], [txn([compare('k', 'version', 'equal', 0)], [put('k', 'v')], [txn([], [])]), del('l')]),
    '97cffedcba987654321003ce00011170059092940591950000c4016bc40000919503c4016bc40176d30000000000000000009194059090909404c4016cc4000090',
  ],
  [
    'expire',
    {
      type: 'expire',
      term: 4,
      leases: [
        { id: 1n, stamp: 2 },
        { id: -2n, stamp: 2 ** 33 },
      ],
    },
    '96cffedcba987654321003ce00011170060494d3000000000000000102d3fffffffffffffffecb4200000000000000',
  ],
  [
    'checkpoint',
    { type: 'checkpoint', term: 4, leases: [{ id: 1n, stamp: 2, remainingMs: 1500 }] },
    '96cffedcba987654321003ce00011170070493d3000000000000000102cd05dc',
  ],
  [
    'clear',
    { type: 'clear', term: 4, leases: [{ id: 1n, stamp: 2 }] },
    '96cffedcba987654321003ce00011170080492d3000000000000000102',
  ],
  [
    'publish',
    { type: 'publish', member: 9n, name: 'n1', clientUrls: ['http://127.0.0.1:2379', 'http://ü'] },
    '97cffedcba987654321003ce0001117009d30000000000000009a26e3192b5687474703a2f2f3132372e302e302e313a32333739a9687474703a2f2fc3bc',
  ],
  [
    'alarm',
    { type: 'alarm', action: 'deactivate', member: 0xfedcba9876543210n, kind: 'corrupt' },
    '97cffedcba987654321003ce000111700c01cffedcba987654321001',
  ],
  ['compact', { type: 'compact', revision: 1_000 }, '95cffedcba987654321003ce000111700bcd03e8'],
  ['sweep', { type: 'sweep', revision: 70_000, sub: 3 }, '96cffedcba987654321003ce000111700dce0001117003'],
  [
    'changeMember',
    { type: 'changeMember', action: 'update', member: 9n, peerUrls: ['http://a:1'] },
    '97cffedcba987654321003ce000111700e03d3000000000000000991aa687474703a2f2f613a31',
  ],
  ['raise', { type: 'raise', format: 4 }, '95cffedcba987654321003ce000111701204'],
  [
    'bump',
    { type: 'bump', revision: 2 ** 50, onlyIfPending: true },
    '96cffedcba987654321003ce0001117016cb431000000000000001',
  ],
  ['skip', { type: 'skip', revision: 2 ** 50 }, '95cffedcba987654321003ce0001117017cb4310000000000000'],
  ['recover', { type: 'recover' }, '94cffedcba987654321003ce0001117018'],
  [
    'beginWait',
    { type: 'beginWait', locksMs: 60_000, leasedKeysMs: 15_000, isExact: true, timeMs: 2 ** 40 },
    '98cffedcba987654321003ce0001117019cdea60cd3a9801cb4270000000000000',
  ],
  ['shortenWait', { type: 'shortenWait', leftMs: 300 }, '95cffedcba987654321003ce000111701acd012c'],
  ['recordLockTtl', { type: 'recordLockTtl', ttlMs: 60_000 }, '95cffedcba987654321003ce000111701bcdea60'],
  ['addTokenKey', { type: 'addTokenKey', key: Uint8Array.of(1, 2) }, '95cffedcba987654321003ce000111701cc4020102'],
  ['freeze', { type: 'freeze', forMs: 5, by: 'a', why: 'b' }, '97cffedcba987654321003ce000111701305a161a162'],
  ['frozen', { type: 'frozen', beforeMs: 5, leftMs: 4 }, '96cffedcba987654321003ce00011170140504'],
];

/** Makes Buffers and Uint8Arrays compare equal. */
function normalize(value: unknown): unknown {
  if (value instanceof Uint8Array) return `bytes ${Buffer.from(value).toString('hex')}`;
  if (typeof value === 'bigint') return `${value}n`;
  if (Array.isArray(value)) return value.map(normalize);
  if (typeof value === 'object' && value !== null) {
    return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, normalize(inner)]));
  }
  return value;
}

describe('encodeCommand', () => {
  it.each(goldens)('matches the golden bytes of a %s and decodes them', (_, command, hex) => {
    const encoded = encodeCommand({ origin, command });
    expect(Buffer.from(encoded).toString('hex')).toBe(hex);
    expect(normalize(decodeCommand(Buffer.from(hex, 'hex')))).toEqual(normalize({ origin, command }));
    expect(peekOrigin(encoded)).toEqual(origin);
  });

  const puts = (count: number) => Array.from({ length: count }, (_, n) => put(`${n}`, 'v'.repeat(3_000)));

  it.each([
    ['few operations', txn([], puts(128), puts(128)), false],
    ['many operations', txn([], puts(200), puts(200)), true],
    ['a txn in it', txn([], [], [txn([], puts(1))]), true],
  ])('produces the same bytes with and without pre-encoding for a txn with %s', (_, command, isPreEncoded) => {
    const expected = Buffer.from(encodeCommand({ origin, command }));
    const prepared = runToCompletion(preEncodeTxn(command));
    expect(prepared.encoded !== undefined).toBe(isPreEncoded);
    expect(expected.equals(encodeCommand({ origin, command: prepared }))).toBe(true);
  });

  it('round-trips random commands', () => {
    const prng = new Prng(1, 'codec');
    const machine = new StateMachine();
    for (const _ of randomLog(prng, machine, 50));
    for (let i = 0; i < 3_000; i++) {
      const command = randomCommand(prng, machine, 3);
      const at = {
        member: prng.uint64(),
        boot: prng.pick([0, 200, 70_000]),
        seq: prng.pick([0, 127, 128, 2 ** 31, 2 ** 32, 2 ** 53 - 1]),
      };
      const encoded = encodeCommand({ origin: at, command });
      expect(normalize(decodeCommand(encoded))).toEqual(normalize({ origin: at, command }));
      expect(peekOrigin(encoded)).toEqual(at);
    }
  });

  it('clamps out-of-range client values so that they can be decoded', () => {
    const outOfRange = txn(
      [compare('k', 'version', 'less', 2 ** 63), compare('k', 'lease', 'equal', 2n ** 63n)],
      [
        range('k', '', {
          limit: Number.POSITIVE_INFINITY,
          revision: -1,
          minModRevision: -(2 ** 63),
          maxModRevision: Number.NaN,
        }),
      ],
    );
    const decoded = decodeCommand(encodeCommand({ origin, command: outOfRange })) as OriginatedCommand;
    expect(decoded).not.toBeInstanceOf(Error);
    expect(decoded.command).toMatchObject({
      compares: [{ operand: Number.MAX_SAFE_INTEGER }, { operand: INT64_MIN }],
      success: [
        { limit: Number.MAX_SAFE_INTEGER, revision: -1, minModRevision: Number.MIN_SAFE_INTEGER, maxModRevision: 0 },
      ],
    });
    const grant = decodeCommand(encodeCommand({ origin, command: { type: 'grant', id: INT64_MAX, ttlMs: 1e300 } }));
    expect((grant as OriginatedCommand).command).toEqual({
      type: 'grant',
      id: INT64_MAX,
      ttlMs: Number.MAX_SAFE_INTEGER,
    });
  });

  it('returns bytes that later calls do not overwrite', () => {
    const first = encodeCommand({ origin, command: put('k', 'v') });
    const copy = Buffer.from(first);
    for (let i = 0; i < 100; i++) encodeCommand({ origin, command: put('kk', `${i}`.repeat(100)) });
    expect(Buffer.from(first)).toEqual(copy);
  });
});

describe('decodeCommand', () => {
  it('returns an error for garbage and never throws (100,000 inputs)', { tags: ['slow'] }, () => {
    const prng = new Prng(2, 'garbage');
    let rejected = 0;
    for (let i = 0; i < 100_000; i++) {
      const garbage = Buffer.from(Array.from({ length: prng.below(40) }, () => prng.below(256)));
      if (decodeCommand(garbage) instanceof Error) rejected += 1;
      peekOrigin(garbage);
    }
    expect(rejected).toBe(100_000);
  });

  it('never throws on truncation, bit flips or trailing bytes', () => {
    for (const [, command] of goldens) {
      const good = Buffer.from(encodeCommand({ origin, command }));
      for (let length = 0; length < good.length; length++) {
        expect(decodeCommand(good.subarray(0, length))).toBeInstanceOf(Error);
      }
      expect(decodeCommand(Buffer.concat([good, Buffer.alloc(1)]))).toBeInstanceOf(Error);
      for (let bit = 0; bit < good.length * 8; bit++) {
        const bad = Buffer.from(good);
        bad[bit >> 3] = (bad[bit >> 3] as number) ^ (1 << (bit & 7));
        const decoded = decodeCommand(bad);
        // Anything that still decodes must also round-trip.
        if (!(decoded instanceof Error)) {
          expect(normalize(decodeCommand(encodeCommand(decoded)))).toEqual(normalize(decoded));
        }
      }
    }
  });

  const packr = new Packr({ useRecords: false });
  const tuple = (...fields: unknown[]) => packr.pack([1n, 1, 1, ...fields]);
  it.each([
    ['nothing', Buffer.alloc(0)],
    ['no tuple', packr.pack(5)],
    ['a map', packr.pack({ a: 1 })],
    ['too short', packr.pack([1n, 1])],
    ['an unknown kind', tuple(99, 1n)],
    ['a range outside a txn', tuple(10, bytes('k'), bytes(''), 0, 0, 0, 0, 0, 0, 0, 0, 0)],
    ['a field too many', tuple(2, 1n, 1n)],
    ['an id as a number', tuple(2, 1)],
    ['an id beyond int64', tuple(2, 2n ** 63n)],
    ['a string instead of bytes', tuple(4, 'k', bytes(''), 0)],
    ['unknown flags', tuple(4, bytes('k'), bytes(''), 2)],
    ['an unknown choice', tuple(5, [[9, 0, bytes('k'), bytes(''), 1]], [], [])],
    ['a fraction', tuple(1, 1n, 1.5)],
    ['a seq below zero', packr.pack([1n, 1, -1, 2, 1n])],
    ['half a stamped lease', tuple(6, 1, [1n])],
    ['an extension', Buffer.from('94d40000010201', 'hex')],
    ['a list longer than its bytes', Buffer.from('ddffffffff', 'hex')],
    ['bytes longer than their message', Buffer.from('c6ffffffff00', 'hex')],
    ['deep nesting', Buffer.alloc(100_000, 0x91)],
  ])('rejects %s', (_, bad) => {
    expect(decodeCommand(bad)).toBeInstanceOf(Error);
  });
});

describe('an entry', () => {
  it('contains the encoded commands unchanged and in order', () => {
    const encoded = goldens.map(([, command], i) => encodeCommand({ origin: { ...origin, seq: i }, command }));
    const payload = packCommands(encoded);
    for (const one of encoded) expect(Buffer.from(payload).includes(Buffer.from(one))).toBe(true);
    const unpacked = unpackCommands(payload);
    expect(unpacked.map((command) => command.origin.seq)).toEqual(encoded.map((_, i) => i));
    expect(normalize(unpacked.map((command) => command.command))).toEqual(
      normalize(goldens.map(([, command]) => command)),
    );
    expect(unpackCommands(packCommands([]))).toEqual([]);
  });

  it('fails an assertion if it is committed but malformed', () => {
    const payload = Buffer.from(packCommands([encodeCommand({ origin, command: put('k', 'v') })]));
    expect(() => unpackCommands(payload.subarray(0, payload.length - 1))).toThrow('D1');
    expect(() => unpackCommands(payload.subarray(0, 3))).toThrow('D1');
    expect(() => unpackCommands(new Uint8Array(0))).toThrow('D4');
    expect(() => unpackCommands(Buffer.concat([Buffer.from([77]), payload.subarray(1)]))).toThrow('D4');
    expect(() => unpackCommands(Buffer.from([1, 0, 0, 0, 1, 0xc0]))).toThrow('D1');
  });
});

describe('member attributes', () => {
  it('round-trip through their record', () => {
    const read = decodeAttributes(encodeAttributes('n1', ['http://a:1', 'http://b:2']));
    expect(read).toEqual({ name: 'n1', clientUrls: ['http://a:1', 'http://b:2'] });
    expect(decodeAttributes(Buffer.from([0x90]))).toBeUndefined();
    expect(decodeAttributes(Buffer.from([1, 2, 3]))).toBeUndefined();
  });
});

describe('the bytes', () => {
  it('match the pinned digest at every size boundary of msgpack', () => {
    const commands: Command[] = [];
    const numbers = [0, 127, 128, 255, 256, 65_535, 65_536, 2 ** 32 - 1, 2 ** 32, Number.MAX_SAFE_INTEGER];
    for (const number of [...numbers, ...numbers.map((one) => -one), -32, -33, -129, -32_769, -(2 ** 31) - 1]) {
      commands.push({ type: 'compact', revision: number }, put('k', 'v', { lease: BigInt(number) }));
    }
    for (const length of [0, 1, 15, 16, 31, 32, 255, 256, 65_535, 65_536, 200_000]) {
      const clientUrls = ['x', 'ü', '\ud800', '\u{1f600}'].map((unit) => unit.repeat(length));
      commands.push(put('k', 'v'.repeat(length)), { type: 'publish', member: 2n ** 63n, name: '', clientUrls });
    }
    for (const length of [7, 8, 32_767, 32_768]) {
      commands.push({
        type: 'expire',
        term: 1,
        leases: Array.from({ length }, (_, i) => ({ id: BigInt(i), stamp: i })),
      });
    }
    const encoded = commands.map((command) => encodeCommand({ origin: { member: 1n, boot: 1, seq: 1 }, command }));
    expect(crc32(Buffer.concat(encoded))).toBe(1_124_591_213);
  });
});

it('consecutive keys share a view only if they are equal', () => {
  for (let length = 1; length < 20; length++) {
    for (let at = 0; at <= length; at++) {
      const key = 'k'.repeat(length);
      const other = `${key.slice(0, at)}x${key.slice(at + 1)}`;
      const commands = [key, key, other, key].map((each) => encodeCommand({ origin, command: put(each, 'v') }));
      const keys = unpackCommands(packCommands(commands)).map(({ command }) => (command as { key: Uint8Array }).key);
      expect(keys.map(String)).toEqual([key, key, other, key]);
      expect(keys[1]).toBe(keys[0]);
    }
  }
});

import { open, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import { crc32 } from '../../../../src/base/binary/crc.ts';
import { Prng } from '../../../../src/base/prng.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';
import { lockDataDir } from '../../../../src/storage/datadir/lock.ts';
import type { DataPaths } from '../../../../src/storage/datadir/paths.ts';
import { replayWal } from '../../../../src/storage/format/wal-replay.ts';
import { segmentName, WAL_FORMAT } from '../../../../src/storage/format/wal-segment.ts';
import { type FormattedEntry, formatEntry } from '../../../../src/tools/cli/log/format.ts';
import {
  bytes,
  compare,
  del,
  makeEntry,
  put,
  randomCommand,
  range,
  txn,
} from '../../../core/state/support/commands.ts';
import { scratchDirectory } from '../../../storage/scratch.ts';
import {
  boot,
  entryAt,
  freshMember,
  memberGeneration,
  memberId,
  memberKey,
  run,
  writeLog,
} from '../../../storage/test-member.ts';
import { type CliResult, runLeasectl } from '../run-leasectl.ts';

const log = (paths: DataPaths, ...flags: readonly string[]): Promise<CliResult> =>
  runLeasectl(['log', paths.root, ...flags]);
const format = (...commands: readonly Command[]): FormattedEntry => formatEntry(makeEntry(9, 2, commands), false);

/** Returns the size, mode and timestamps of every file and directory. */
async function statTree(root: string): Promise<readonly unknown[]> {
  const names = (await readdir(root, { recursive: true })).sort();
  return await Promise.all(
    names.map(async (name) => {
      const { mtimeMs, ctimeMs, mode, size } = await stat(join(root, name));
      return { name, mtimeMs, ctimeMs, mode, size };
    }),
  );
}

async function overwrite(path: string, offset: number, bytes: Uint8Array): Promise<void> {
  const file = await open(path, 'r+');
  await file.write(bytes, 0, bytes.length, offset);
  await file.close();
}

/** One command of each type. The mapped type requires a case for any new command. */
const commands: { readonly [T in Command['type']]: readonly [Command & { readonly type: T }, string] } = {
  grant: [{ type: 'grant', id: 0xabcn, ttlMs: 10_000 }, 'grant id=0000000000000abc ttl=10s'],
  revoke: [{ type: 'revoke', id: 0xabcn }, 'revoke id=0000000000000abc'],
  put: [put('a b', 'hello', { lease: 1n }), 'put key="a b" value=5 bytes lease=0000000000000001'],
  deleteRange: [del('a', 'b', true), 'delete from="a" to="b" prev-kv'],
  txn: [
    txn(
      [
        compare('a', 'mod', 'greater', 5),
        compare('a', 'lease', 'notEqual', 6n, 'c'),
        compare('a', 'value', 'equal', 'x'),
      ],
      [put('b', '', { ignoreValue: true }), txn([], [range('a', '\0')])],
      [range('a', '', { limit: 3, sortOrder: 'descend', sortTarget: 'mod', keysOnly: true })],
    ),
    'txn if (mod("a") > 5, lease("a" to "c") != 0000000000000006, value("a") = 1 byte) ' +
      'then (put key="b" ignore-value, txn then (get from="a")) ' +
      'else (get key="a" limit=3 order=DESCEND sort-by=MODIFY keys-only)',
  ],
  expire: [
    { type: 'expire', term: 2, leases: [1n, 2n].map((id) => ({ id, stamp: 7 })) },
    'expire id=0000000000000001 id=0000000000000002',
  ],
  checkpoint: [
    { type: 'checkpoint', term: 2, leases: [{ id: 1n, stamp: 7, remainingMs: 1_500 }] },
    'checkpoint id=0000000000000001 remaining=1.5s',
  ],
  clear: [{ type: 'clear', term: 2, leases: [{ id: 1n, stamp: 7 }] }, 'clear-checkpoint id=0000000000000001'],
  freeze: [{ type: 'freeze', forMs: 60_000, by: 'ann', why: 'new switch' }, 'freeze for=1m0s by=ann why="new switch"'],
  frozen: [{ type: 'frozen', beforeMs: 60_000, leftMs: 50_000 }, 'freeze-left before=1m0s left=50s'],
  skip: [{ type: 'skip', revision: 1.8e15 }, 'skip revision=1800000000000000'],
  recover: [{ type: 'recover' }, 'recover'],
  bump: [{ type: 'bump', revision: 1.8e15, onlyIfPending: true }, 'bump revision=1800000000000000 only-if-pending=1'],
  raise: [{ type: 'raise', format: 4 }, 'raise data-format=4'],
  publish: [
    { type: 'publish', member: 0xfen, name: 'n 1', clientUrls: ['http://a:1', 'http://b:1'] },
    'publish member=fe name="n 1" client-urls=http://a:1,http://b:1',
  ],
  alarm: [
    { type: 'alarm', action: 'activate', member: 0xfen, kind: 'noSpace' },
    'alarm action=activate member=fe alarm=NOSPACE',
  ],
  compact: [{ type: 'compact', revision: 2 ** 40 }, `compact revision=${2 ** 40}`],
  sweep: [{ type: 'sweep', revision: 5, sub: 1 }, 'sweep revision=5 change=1'],
  authChange: [
    authChange('grantPermission', { role: 'r', key: bytes('a'), rangeEnd: bytes('b'), access: 'readWrite' }),
    'auth action=grant-permission role=r from="a" to="b" access=read-write',
  ],
  changeMember: [
    { type: 'changeMember', action: 'addLearner', member: 0xfen, peerUrls: ['http://a:1'] },
    'change-member action=add-learner member=fe peer-urls=http://a:1',
  ],
};

describe('an entry', () => {
  test.each(Object.entries(commands))('%s', (_, [command, text]) => {
    expect(format(command).text).toBe(`index=9 term=2 ${text}`);
  });

  test('is printed on one line, optionally with hexadecimal keys', () => {
    const entry = makeEntry(9, 2, [put('a b', 'hello'), { type: 'revoke', id: -1n }]);
    const text = 'put key=\\x61\\x20\\x62 value=5 bytes; revoke id=-000000000000001';
    expect(formatEntry(entry, true).text).toBe(`index=9 term=2 ${text}`);
  });

  test('is decoded for any command that a member can write', () => {
    const [prng, machine] = [new Prng(5, 'log'), new StateMachine()];
    const written = Array.from({ length: 1_000 }, () => randomCommand(prng, machine, 3));
    expect(
      written.map((command) => format(command).unreadable).filter((decodeError) => decodeError !== undefined),
    ).toEqual([]);
  });

  test('is reported as unreadable if it is malformed or has an unknown format', () => {
    const whole = makeEntry(9, 2, [{ type: 'revoke', id: 1n }]);
    const decodeError = (...payload: readonly number[]): string | undefined =>
      formatEntry({ ...whole, payload: Uint8Array.from(payload) }, false).unreadable;
    expect(decodeError(77)).toContain('commands of format 77; this version knows');
    expect(decodeError(...whole.payload.subarray(0, -1))).toBe('truncated commands');
    expect(decodeError(1, 0, 0, 0, 1, 0x90)).toContain('expected an id');
    expect(decodeError(1, 0, 0, 0, 1, 0x92)).toContain('invalid msgpack');
    expect(decodeError(...whole.payload.with(-10, 99))).toBe('a command of kind 99, which this version does not know');
  });
});

describe('the log', () => {
  test('is printed within the given bounds, and is not modified', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, backendEvery: 1_000 });
    const before = await statTree(paths.root);
    const { code, out, err } = await log(paths);
    expect([code, err]).toEqual([0, '']);
    const lines = out.trimEnd().split('\n');
    expect(lines).toHaveLength(60);
    expect(lines[0]).toMatch(/^index=1 term=1 member id=7 name=n1 peer-urls=http:\/\/127\.0\.0\.1:1; member id=8 /);
    const lease = 'id=000000000000003c ttl=1m0.06s; put key="key 10" value=109 bytes lease=000000000000003c';
    expect(lines[59]).toBe(`index=60 term=1 grant ${lease}`);
    expect((await log(paths, '--last=2')).out).toBe(`${lines.slice(-2).join('\n')}\n`);
    expect((await log(paths, '--from=7', '--to=9')).out).toBe(`${lines.slice(6, 9).join('\n')}\n`);
    const [json] = (await log(paths, '--from=60', '-w', 'json')).out.split('\n');
    expect(JSON.parse(json ?? '')).toMatchObject({
      index: 60,
      term: 1,
      kind: 'commands',
      commands: [
        { type: 'grant', id: 60, ttlMs: 60_060, origin: { member: 7, boot: 1, seq: 60 } },
        { type: 'put', key: Buffer.from('key 10').toString('base64'), lease: 60 },
      ],
    });
    expect(await statTree(paths.root)).toEqual(before);
  });

  test('omits overwritten entries, and starts after the truncated prefix', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 100, backendEvery: 30, dropLog: true });
    const { storage } = await boot(paths);
    for (const [term, from, to] of [
      [2, 91, 97],
      [3, 96, 96],
      [4, 93, 95],
    ] as const) {
      const entries = Array.from({ length: to - from + 1 }, (_, i) => entryAt(from + i, term));
      await writeLog(storage, { hardState: { term, vote: memberId, commit: 90 }, entries });
    }
    await storage.close();
    const { out } = await log(paths);
    const positions = [...out.matchAll(/^index=(\d+) term=(\d+)/gm)].map(([, ...position]) => position.join(' '));
    expect(positions.slice(-6)).toEqual(['90 1', '91 2', '92 2', '93 4', '94 4', '95 4']);
    const first = Number(positions[0]?.split(' ')[0]);
    expect(first).toBeGreaterThan(1);
    expect(positions).toHaveLength(95 - first + 1);
    expect((await log(paths, '--to=1')).err).toBe(`Error: ${paths.root}: the log holds entries ${first} to 95\n`);
  });

  test('is printed up to a corruption, whose offset is reported', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 100, backendEvery: 1_000 });
    const file = join(memberGeneration(paths).log, segmentName(3));
    await overwrite(file, 4_096 + 200, Buffer.alloc(64, 0xff));
    const { code, out, err } = await log(paths);
    expect(code).toBe(1);
    expect(err.replace(file, 'FILE')).toMatch(/^Error: FILE: byte 4096: group \d+ is damaged, [^\n]*\n$/);
    const count = out.trimEnd().split('\n').length;
    expect(count).toBeGreaterThan(5);
    expect(out).toContain(`index=${count} `);
  });

  test('is read correctly after an interrupted repair', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 10, backendEvery: 1_000 });
    const { log: directory } = memberGeneration(paths);
    const { out } = await log(paths);
    const names = (await readdir(directory)).filter((name) => name.endsWith('.wal'));
    const files = await Promise.all(
      names.map(async (name) => ({ name, bytes: await readFile(join(directory, name)) })),
    );
    const found = replayWal(files, { identity: { ...memberKey, generation: 1 }, segmentBytes: 16 * 1024 });
    if (found.type === 'damage') throw new Error(found.description);
    for (const step of found.repairs) {
      if (step.type === 'create') await writeFile(join(directory, segmentName(step.segment)), step.header);
      if (step.type === 'write') {
        await overwrite(join(directory, segmentName(step.segment)), step.offset, Buffer.alloc(4_096, 0xff));
      }
    }
    expect(await log(paths)).toEqual({ code: 0, out, err: '' });
  });

  test('is rejected if it has a newer format', async () => {
    const paths = await freshMember();
    const file = join(memberGeneration(paths).log, segmentName(1));
    const header = (await readFile(file)).subarray(0, 512);
    header.writeUInt32LE(WAL_FORMAT + 1, 12);
    header.writeUInt32LE(crc32(header.subarray(12)), 8);
    await overwrite(file, 0, header);
    const { code, out, err } = await log(paths);
    expect([code, out]).toEqual([1, '']);
    expect(err).toMatch(/^Error: \S+wal: written in log format 2 by a newer leasehold, this is [^\n]+\n$/);
  });

  test('is rejected while its member runs, and the member keeps its lock', async () => {
    const paths = await freshMember();
    const lock = await lockDataDir(paths);
    const { code, err } = await log(paths);
    expect([code, err]).toEqual([
      1,
      expect.stringMatching(`in use by process ${process.pid} on .*; stop it first, as`),
    ]);
    expect((await log(paths)).code).toBe(1);
    await lock.release();
    expect((await log(paths)).code).toBe(0);
  });

  test('needs a data directory', async () => {
    const root = await scratchDirectory();
    const none = `Error: ${root}: no member found; specify the member's --data-dir\n`;
    expect(await runLeasectl(['log', root])).toEqual({ code: 1, out: '', err: none });
    expect(await readdir(root)).toEqual([]);
    expect((await runLeasectl(['log'])).code).toBe(128);
    expect((await runLeasectl(['log', root, '--last=1', '--from=1'])).err).toContain('--last cannot be combined');
    expect((await runLeasectl(['log', root, '-w', 'table'])).err).toContain('table not supported');
  });

  test('cannot be abbreviated, so that lo still means lock', async () => {
    expect((await runLeasectl(['lo', '--help'])).out).toContain('leasectl lock');
    expect((await runLeasectl(['log', '--help'])).out).toContain('leasectl log <data-dir>');
    expect((await runLeasectl(['__complete', 'log', '--l'])).out).toMatch(/^--last\t/);
  });
});

test('a field whose name has a hyphen gets a JSON key in camel case', () => {
  const { json } = format(
    { type: 'beginWait', locksMs: 2, leasedKeysMs: 1, isExact: true, timeMs: 1 },
    { ...txn([], []), leases: [{ id: 5n, ttlMs: 1_000 }] },
  );
  expect(json).toMatchObject({ commands: [{ leasedKeysMs: 1 }, { leases: [{ newLease: 5n }] }] });
});

test('an added token key is not shown', () => {
  const { text, json } = format({ type: 'addTokenKey', key: Buffer.from('secret') });
  expect(text).toContain('add-token-key');
  expect(inspect([text, json], { depth: null })).not.toMatch(/secret|73 65 63|Buffer|Uint8Array/);
});

import { open, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { crc32 } from '../../src/base/crc.ts';
import { Prng } from '../../src/base/prng.ts';
import { type ToldEntry, tellEntry } from '../../src/cli/log-words.ts';
import type { DataPaths } from '../../src/disk/data-paths.ts';
import { lockDataDir } from '../../src/disk/lock.ts';
import { authChange } from '../../src/state/auth/change.ts';
import type { Command } from '../../src/state/command.ts';
import { Machine } from '../../src/state/machine.ts';
import { segmentName, WAL_FORMAT } from '../../src/store/wal-format.ts';
import { recoverWal } from '../../src/store/wal-recovery.ts';
import { scratchDirectory } from '../disk/scratch.ts';
import { boot, entryAt, expected, freshMember, generationOf, memberId, run, writeLog } from '../disk/small-member.ts';
import { bytes, compare, del, entryOf, put, randomCommand, range, txn } from '../state/commands.ts';
import { type ToolRun, tool } from './run-tool.ts';

const log = (paths: DataPaths, ...flags: readonly string[]): Promise<ToolRun> => tool(['log', paths.root, ...flags]);
const told = (...commands: readonly Command[]): ToldEntry => tellEntry(entryOf(9, 2, commands), false);

/** Every file and directory with its bytes and times. */
async function everything(root: string): Promise<readonly unknown[]> {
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

/** One of each kind: the compiler misses a kind that is new to the log. */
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
    expect(told(command).text).toBe(`index=9 term=2 ${text}`);
  });

  test('has all its commands on one line, and hexadecimal keys if asked for', () => {
    const entry = entryOf(9, 2, [put('a b', 'hello'), { type: 'revoke', id: -1n }]);
    const text = 'put key=\\x61\\x20\\x62 value=5 bytes; revoke id=-000000000000001';
    expect(tellEntry(entry, true).text).toBe(`index=9 term=2 ${text}`);
  });

  test('can be read whatever a member writes', () => {
    const [prng, machine] = [new Prng(5, 'log'), new Machine()];
    const written = Array.from({ length: 1_000 }, () => randomCommand(prng, machine, 3));
    expect(written.map((command) => told(command).unreadable).filter((why) => why !== undefined)).toEqual([]);
  });

  test('that no version of ours has written is told as such', () => {
    const whole = entryOf(9, 2, [{ type: 'revoke', id: 1n }]);
    const why = (...payload: readonly number[]): string | undefined =>
      tellEntry({ ...whole, payload: Uint8Array.from(payload) }, false).unreadable;
    expect(why(77)).toContain('commands of format 77; this version knows');
    expect(why(...whole.payload.subarray(0, -1))).toBe('commands that are cut short');
    expect(why(1, 0, 0, 0, 1, 0x90)).toContain('in the place of an id');
    expect(why(1, 0, 0, 0, 1, 0x92)).toContain('no msgpack');
    expect(why(...whole.payload.with(-10, 99))).toBe('a command of kind 99, which this version does not know');
  });
});

describe('the log', () => {
  test('is printed as it stands, within bounds, and stays as it is', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, imageEvery: 1_000 });
    const before = await everything(paths.root);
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
    expect(await everything(paths.root)).toEqual(before);
  });

  test('has what a later leader put in the place of other entries, and begins where it was cut', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 100, imageEvery: 30, dropLog: true });
    const { disks } = await boot(paths);
    for (const [term, from, to] of [
      [2, 91, 97],
      [3, 96, 96],
      [4, 93, 95],
    ] as const) {
      const entries = Array.from({ length: to - from + 1 }, (_, i) => entryAt(from + i, term));
      await writeLog(disks, { hardState: { term, vote: memberId, commit: 90 }, entries });
    }
    await disks.close();
    const { out } = await log(paths);
    const places = [...out.matchAll(/^index=(\d+) term=(\d+)/gm)].map(([, ...place]) => place.join(' '));
    expect(places.slice(-6)).toEqual(['90 1', '91 2', '92 2', '93 4', '94 4', '95 4']);
    const first = Number(places[0]?.split(' ')[0]);
    expect(first).toBeGreaterThan(1);
    expect(places).toHaveLength(95 - first + 1);
    expect((await log(paths, '--to=1')).err).toBe(`Error: ${paths.root}: the log holds entries ${first} to 95\n`);
  });

  test('that is damaged is printed up to there, and the place is named', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 100, imageEvery: 1_000 });
    const file = join(generationOf(paths).log, segmentName(3));
    await overwrite(file, 4_096 + 200, Buffer.alloc(64, 0xff));
    const { code, out, err } = await log(paths);
    expect(code).toBe(1);
    expect(err.replace(file, 'FILE')).toMatch(/^Error: FILE: byte 4096: group \d+ is damaged, [^\n]*\n$/);
    const count = out.trimEnd().split('\n').length;
    expect(count).toBeGreaterThan(5);
    expect(out).toContain(`index=${count} `);
  });

  test('whose repair was cut short is read as if it had been done', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 10, imageEvery: 1_000 });
    const { log: directory } = generationOf(paths);
    const { out } = await log(paths);
    const names = (await readdir(directory)).filter((name) => name.endsWith('.wal'));
    const files = await Promise.all(
      names.map(async (name) => ({ name, bytes: await readFile(join(directory, name)) })),
    );
    const found = recoverWal(files, { identity: { ...expected, generation: 1 }, segmentBytes: 16 * 1024 });
    if (found.type === 'damage') throw new Error(found.what);
    for (const step of found.repairs) {
      if (step.type === 'create') await writeFile(join(directory, segmentName(step.segment)), step.head);
      if (step.type === 'write')
        await overwrite(join(directory, segmentName(step.segment)), step.offset, Buffer.alloc(4_096, 0xff));
    }
    expect(await log(paths)).toEqual({ code: 0, out, err: '' });
  });

  test('of a later format is refused', async () => {
    const paths = await freshMember();
    const file = join(generationOf(paths).log, segmentName(1));
    const head = (await readFile(file)).subarray(0, 512);
    head.writeUInt32LE(WAL_FORMAT + 1, 12);
    head.writeUInt32LE(crc32(head.subarray(12)), 8);
    await overwrite(file, 0, head);
    const { code, out, err } = await log(paths);
    expect([code, out]).toEqual([1, '']);
    expect(err).toMatch(/^Error: \S+wal: written in log format 2 by a newer leasehold, this is [^\n]+\n$/);
  });

  test('of a member that runs is refused, and the member keeps its lock', async () => {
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
    const none = `Error: ${root}: no member lives here; give what the member's --data-dir says\n`;
    expect(await tool(['log', root])).toEqual({ code: 1, out: '', err: none });
    expect(await readdir(root)).toEqual([]);
    expect((await tool(['log'])).code).toBe(128);
    expect((await tool(['log', root, '--last=1', '--from=1'])).err).toContain('--last goes without');
    expect((await tool(['log', root, '-w', 'table'])).err).toContain('table not supported');
  });

  test('has no short form: those of etcdctl stay', async () => {
    expect((await tool(['lo', '--help'])).out).toContain('leasectl lock');
    expect((await tool(['log', '--help'])).out).toContain('leasectl log <data-dir>');
    expect((await tool(['__complete', 'log', '--l'])).out).toMatch(/^--last\t/);
  });
});

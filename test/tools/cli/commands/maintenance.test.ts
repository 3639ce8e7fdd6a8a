/**
 * Tests that alarm, defrag, move-leader and snapshot match etcdctl's output, and tests the handling of snapshot files.
 * @module-tag slow
 */

import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { formatSnapshotHeader, snapshotBodyBytes } from '../../../../src/base/snapshot-header.ts';
import { findMember } from '../../../../src/tools/cli/member-argument.ts';
import { unpackForTest } from '../../../cluster/upgrade/fixture.ts';
import { archived, recordings } from '../../../cluster/upgrade/recordings.ts';
import { collectGarbage } from '../../../support/collect-garbage.ts';
import { tempDir } from '../../../support/temp.ts';
import { runLeasectl } from '../run-leasectl.ts';
import { type Script, ScriptedServer } from '../scripted-server.ts';

const member = '13668033151171901709';
const header = { cluster_id: '15118495548433857066', member_id: member, revision: '4', raft_term: '2' };

let server: ScriptedServer | undefined;
let home = '';
beforeEach(() => {
  home = tempDir();
});
afterEach(() => {
  server?.stop();
  server = undefined;
});

async function serve(script: Script): Promise<(...argv: string[]) => ReturnType<typeof runLeasectl>> {
  server = await ScriptedServer.start(script);
  const { endpoint } = server;
  return (...argv) => runLeasectl(['--endpoints', endpoint, ...argv]);
}

describe('alarm', () => {
  const alarms = [{ alarm: 1 }, { memberID: member, alarm: 2 }, { memberID: '5' }, { memberID: '5', alarm: 7 }];

  it('list prints every supported format', async () => {
    const run = await serve({ Alarm: () => ({ alarms }) });
    const lines = ['alarm:NOSPACE ', `memberID:${member} alarm:CORRUPT `, 'memberID:5 ', 'memberID:5 alarm:7 '];
    expect(await run('alarm', 'list')).toEqual({ code: 0, out: `${lines.join('\n')}\n`, err: '' });
    const json = `{"alarms":[{"alarm":1},{"memberID":${member},"alarm":2},{"memberID":5},{"memberID":5,"alarm":7}]}\n`;
    expect((await run('alarm', 'list', '-w', 'json')).out).toBe(json);
    expect((await run('alarm', 'list', '-w', 'fields')).out).toContain(
      `"MemberID" : 0\n"AlarmType" : NOSPACE\n\n"MemberID" : ${member}\n"AlarmType" : CORRUPT\n\n`,
    );
    const table = await run('alarm', 'list', '-w', 'table');
    expect([table.code, table.err]).toEqual([4, 'Error: table not supported as output format\n']);
  });

  it('list prints nothing without alarms', async () => {
    const run = await serve({ Alarm: () => ({}) });
    expect(await run('alarm', 'list')).toEqual({ code: 0, out: '', err: '' });
    expect((await run('alarm', 'list', '-w', 'json')).out).toBe('{}\n');
    expect((await run('alarm', 'disarm', '-w', 'json')).out).toBe('{}\n');
  });

  it('disarm deactivates and prints each alarm', async () => {
    const run = await serve({
      Alarm: (request) => ({ alarms: request['action'] === 'DEACTIVATE' ? [{ alarm: 1 }] : alarms.slice(0, 1) }),
    });
    expect(await run('alarm', 'disarm')).toEqual({ code: 0, out: 'alarm:NOSPACE \n', err: '' });
    expect(server?.requests.map(({ request }) => request)).toEqual([{}, { action: 'DEACTIVATE', alarm: 'NOSPACE' }]);
  });

  it('takes no arguments', async () => {
    for (const verb of ['list', 'disarm']) {
      const err = `Error: alarm ${verb} command accepts no arguments\n`;
      expect(await runLeasectl(['alarm', verb, 'x'])).toEqual({ code: 128, out: '', err });
    }
  });
});

describe('defrag', () => {
  it('reports success or failure for each member', async () => {
    let run = await serve({ Defragment: () => ({}) });
    const done = await run('defrag');
    expect(done.out.replace(/took [\d.]+ms/, 'took TIME')).toBe(
      `Finished defragmenting etcd member[${server?.endpoint}]. took TIME\n`,
    );
    expect([done.code, done.err]).toEqual([0, '']);
    server?.stop();
    run = await serve({ Defragment: () => ({ code: 14, details: 'leasehold: not now' }) });
    const failed = await run('defrag');
    expect(failed.err.replace(/took [\d.]+ms/, 'took TIME')).toBe(
      `Failed to defragment etcd member[${server?.endpoint}]. took TIME. (leasehold: not now)\n`,
    );
    expect([failed.code, failed.out]).toEqual([1, '']);
  });
});

describe('move-leader', () => {
  it('sends the request to the leader', async () => {
    const run = await serve({ Status: () => ({ header, leader: member }), MoveLeader: () => ({}) });
    const out = 'Leadership transferred from bdae9bbc11dd390d to abc\n';
    expect(await run('move-leader', 'abc')).toEqual({ code: 0, out, err: '' });
    expect(server?.requests.at(-1)?.request).toEqual({ targetID: '2748' });
    expect((await run('move-leader', 'abc', '-w', 'json')).out).toBe('{}\n');
  });

  it('fails without a leader endpoint or with an invalid ID', async () => {
    const run = await serve({ Status: () => ({ header, leader: '5' }) });
    expect(await run('move-leader', 'abc')).toEqual({
      code: 128,
      out: '',
      err: `Error: no leader endpoint given at [${server?.endpoint}]\n`,
    });
    for (const [argv, message] of [
      [[], 'move-leader command needs 1 argument'],
      [['a', 'b'], 'move-leader command needs 1 argument'],
      [['zz'], 'strconv.ParseUint: parsing "zz": invalid syntax'],
      [['1ffffffffffffffff'], 'strconv.ParseUint: parsing "1ffffffffffffffff": value out of range'],
    ] as const) {
      expect(await run('move-leader', ...argv)).toEqual({ code: 128, out: '', err: `Error: ${message}\n` });
    }
  });
});

describe('snapshot', () => {
  const snapshotHeader = {
    cluster: '00000000000000aa',
    member: 'fedcba9876543210',
    index: 9,
    term: 2,
    revision: 4,
    digest: `60201aea${'0'.repeat(24)}`,
    versions: 7,
    records: 9,
    bytes: 19_900,
  };
  const body = Buffer.alloc(snapshotBodyBytes(snapshotHeader.bytes), 'x');
  body.fill(0, 0, 512);
  body.write(formatSnapshotHeader(snapshotHeader));
  const snapshot = Buffer.concat([body, createHash('sha256').update(body).digest()]);
  const messages = [0, 8_192, 16_384, body.length]
    .map((from, i, cuts) => snapshot.subarray(from, cuts[i + 1] ?? snapshot.length))
    .map((blob) => ({ blob }));

  it('save renames the complete file, which only its owner can read', async () => {
    const run = await serve({ Snapshot: () => ({ messages }) });
    const file = join(home, 's.db');
    expect(await run('snapshot', 'save', file)).toEqual({ code: 0, out: `Snapshot saved at ${file}\n`, err: '' });
    expect(readFileSync(file).equals(snapshot)).toBe(true);
    expect(statSync(file).mode & 0o777).toBe(0o600);
    expect(existsSync(`${file}.part`)).toBe(false);
  });

  it('save leaves no file if the stream is truncated, corrupt, failed or not a snapshot', async () => {
    const file = join(home, 's.db');
    const changed = Buffer.from(snapshot);
    changed[1_000] = 1;
    const cases: readonly [Script, RegExp][] = [
      [{ Snapshot: () => ({ messages: messages.slice(0, -1) }) }, /20480 bytes are not a complete snapshot/],
      [{ Snapshot: () => ({ messages: [{ blob: changed }] }) }, /SHA-256 mismatch/],
      [{ Snapshot: () => ({ messages: messages.slice(0, 1), code: 14, details: 'cut' }) }, /^Error: cut\n$/],
      [{ Snapshot: () => ({ messages: [{ blob: Buffer.alloc(4_096) }] }) }, /4096 bytes are not a complete snapshot/],
      [{ Snapshot: () => ({ messages: [] }) }, /0 bytes are not a complete snapshot/],
    ];
    for (const [script, text] of cases) {
      const run = await serve(script);
      const { code, out, err } = await run('snapshot', 'save', file);
      expect([code, out]).toEqual([5, '']);
      expect(err).toMatch(text);
      expect(err.split('\n')).toHaveLength(2);
      expect([existsSync(file), existsSync(`${file}.part`)]).toEqual([false, false]);
      server?.stop();
    }
  });

  it('save fails at --command-timeout, even after a garbage collection', async () => {
    const Snapshot: Script[string] = () => {
      collectGarbage();
      return { messages: messages.slice(0, 1), stalls: true };
    };
    const run = await serve({ Snapshot });
    const file = join(home, 's.db');
    const { code, err } = await run('snapshot', 'save', file, '--command-timeout=2s');
    expect([code, existsSync(file), existsSync(`${file}.part`)]).toEqual([5, false, false]);
    expect(err).toMatch(/^Error: context deadline exceeded: .*--command-timeout.*\n$/);
  });

  const backupName = (year) => `leasehold-${year}0101T000000Z.db`;
  const healthy = { Status: () => ({ header }), Range: () => ({ header }), Snapshot: () => ({ messages }) };

  it.each([2001, 2901])('backup keeps the new file, the newest from after %i, and unrelated files', async (year) => {
    const blob = readFileSync(
      join(unpackForTest(recordings.findLast(({ hasBackup }) => hasBackup)).folder, archived.backup),
    );
    const unreadable = backupName(year - 1);
    const kept = [unreadable, backupName(year + 2), 'manual.db'];
    for (const name of [backupName(year), backupName(year + 1), `${backupName(year + 3)}.part`, ...kept]) {
      writeFileSync(join(home, name), name === unreadable ? '' : blob);
    }
    const { code, out } = await (await serve({ ...healthy, Snapshot: () => ({ messages: [{ blob }] }) }))(
      'snapshot',
      'backup',
      home,
      '--keep=2',
    );
    const [saved] = /leasehold-\w+\.db/.exec(out);
    expect([code, readdirSync(home).sort()]).toEqual([0, [...kept, saved].sort()]);
    expect(readFileSync(join(home, saved)).equals(blob)).toBe(true);
  });

  it.each([
    [
      'the member has no leader',
      { Range: () => ({ code: 14, details: 'etcdserver: no leader' }) },
      1,
      /no leader|deadline/,
    ],
    ['the snapshot is truncated', { Snapshot: () => ({ messages: messages.slice(0, -1) }) }, 1, /20480 bytes/],
    ['--keep is 0', {}, 0, /--keep must be at least 1/],
  ])('backup fails and deletes nothing if %s', async (_, script, keep, error) => {
    const names = [backupName(2001), backupName(2002)];
    for (const name of names) writeFileSync(join(home, name), '');
    const run = await serve({ ...healthy, ...script });
    const timeout = 'Range' in script ? '300ms' : '30s';
    const { code, err } = await run('snapshot', 'backup', home, `--keep=${keep}`, `--command-timeout=${timeout}`);
    expect(err).toMatch(error);
    expect([code === 0, readdirSync(home).sort()]).toEqual([false, names]);
  });

  it('status summarizes a file in every format', async () => {
    const file = join(home, 's.db');
    writeFileSync(file, snapshot);
    const out = async (...more: string[]) => (await runLeasectl(['snapshot', 'status', file, ...more])).out;
    expect(await out()).toBe('60201aea, 4, 7, 20 kB\n');
    expect(await out('-w', 'json')).toBe('{"hash":1612716778,"revision":4,"totalKey":7,"totalSize":20480}\n');
    expect(await out('-w', 'fields')).toBe('"Hash" : 1612716778\n"Revision" : 4\n"Keys" : 7\n"Size" : 20480\n');
    expect(await out('-w', 'table')).toBe(
      [
        '+----------+----------+------------+------------+',
        '|   HASH   | REVISION | TOTAL KEYS | TOTAL SIZE |',
        '+----------+----------+------------+------------+',
        '| 60201aea |        4 |          7 |      20 kB |',
        '+----------+----------+------------+------------+\n',
      ].join('\n'),
    );
  });

  it('reports errors in one line', async () => {
    for (const [argv, code, text] of [
      [['save'], 128, 'snapshot save expects one argument'],
      [['status'], 128, 'snapshot status requires exactly one argument'],
      [['status', join(home, 'none')], 1, 'ENOENT'],
      [
        ['save', '--endpoints=a:1,b:2', 'x'],
        5,
        'snapshot must be requested to one selected node, not multiple [a:1 b:2]',
      ],
    ] as const) {
      const run = await runLeasectl(['snapshot', ...argv]);
      expect(run.code).toBe(code);
      expect(run.err).toMatch(/^Error: .*\n$/);
      expect(run.err).toContain(text);
    }
    for (const verb of ['save', 'status']) {
      expect((await runLeasectl(['snapshot', verb, '--help'])).out).toContain('<file>');
    }
  });
});

it('a name that is also a number stands for the member with that ID, or else with that name', () => {
  const members = [
    { ID: 0xan, name: 'b' },
    { ID: 0x100n, name: 'a' },
    { ID: 0x200n, name: 'twin' },
    { ID: 0x300n, name: 'twin' },
    { ID: 0x400n, name: '' },
  ];
  expect(['a', 'b', 'c', ''].map((text) => findMember(members, text)?.ID)).toEqual([0xan, 0xan, undefined, undefined]);
  expect(() => findMember(members, 'twin')).toThrow('give one of their IDs: 200, 300');
});

/** @module-tag slow */
import { chmod, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { Membership } from '../../../src/core/raft/confchange/membership.ts';
import {
  formatChecksummed,
  parseChecksummed,
  parseCount,
  parseId,
} from '../../../src/storage/datadir/checksummed-text.ts';
import { DataDirError } from '../../../src/storage/datadir/error.ts';
import {
  formatIdentity,
  type Identity,
  nextBoot,
  parseIdentity,
  readIdentity,
  writeIdentity,
} from '../../../src/storage/datadir/identity.ts';
import { formatKnownBoots, KnownBoots, parseKnownBoots } from '../../../src/storage/datadir/known-boots.ts';
import { formatMembers, parseMembers, readMembers, refreshMembers } from '../../../src/storage/datadir/members-file.ts';
import { PeerSecretsFile } from '../../../src/storage/datadir/peer-secrets.ts';
import { pathExists } from '../../../src/storage/fs/durable.ts';
import { scratchDirectory } from '../scratch.ts';

const identity = {
  dataFormat: 1,
  clusterId: 0xcdef_0123n,
  memberId: 2n ** 64n - 1n,
  generation: 3,
  boot: 17,
  bootToken: 99n,
};

/** Yields every single-bit flip and truncation of `text`, and some other corruptions. */
function* corruptions(text: string): Generator<[string, Buffer]> {
  const bytes = Buffer.from(text, 'latin1');
  for (let i = 0; i < bytes.length; i++) {
    for (let bit = 0; bit < 8; bit++) {
      const changed = Buffer.from(bytes);
      changed[i] = (changed[i] ?? 0) ^ (1 << bit);
      yield [`bit ${bit} of byte ${i}`, changed];
    }
    yield [`cut to ${i} bytes`, bytes.subarray(0, i)];
  }
  yield ['a byte more', Buffer.concat([bytes, Buffer.from('\n')])];
  yield ['twice', Buffer.concat([bytes, bytes])];
  yield ['zeros', Buffer.alloc(bytes.length)];
  yield ['windows line ends', Buffer.from(text.replaceAll('\n', '\r\n'), 'latin1')];
}

describe('checksummed text', () => {
  test('detects every flipped bit and truncation', () => {
    const text = formatChecksummed('thing', 1, [
      ['a', 'b c'],
      ['d', ''],
    ]);
    expect(parseChecksummed('thing', 1, Buffer.from(text))).toEqual({
      type: 'lines',
      format: 1,
      lines: [
        ['a', 'b c'],
        ['d', ''],
      ],
    });
    for (const [description, bytes] of corruptions(text)) {
      expect(parseChecksummed('thing', 1, bytes).type, description).toBe('damaged');
    }
  });

  test('distinguishes an unknown format from damage, and treats a wrong title as damage', () => {
    expect(parseChecksummed('thing', 1, Buffer.from(formatChecksummed('thing', 2, [])))).toEqual({
      type: 'format',
      format: 2,
      lines: [],
    });
    expect(parseChecksummed('thing', 1, Buffer.from(formatChecksummed('other', 1, []))).type).toBe('damaged');
  });

  test('accepts only canonical numbers and IDs', () => {
    expect([parseCount('0'), parseCount('42'), parseCount(String(Number.MAX_SAFE_INTEGER))]).toEqual([
      0,
      42,
      Number.MAX_SAFE_INTEGER,
    ]);
    for (const bad of ['', '-1', '01', '1.5', '1e3', ' 1', '9007199254740992', undefined]) {
      expect(parseCount(bad)).toBeUndefined();
    }
    expect(parseId('ffffffffffffffff')).toBe(2n ** 64n - 1n);
    for (const bad of ['', 'FFFFFFFFFFFFFFFF', '0x1', '1', undefined]) expect(parseId(bad)).toBeUndefined();
  });
});

describe('IDENTITY', () => {
  test('round-trips, with owner-only permissions', async () => {
    const path = join(await scratchDirectory(), 'IDENTITY');
    await writeIdentity(path, identity);
    expect(await readIdentity(path)).toEqual(identity);
    expect((await stat(path)).mode & 0o777).toBe(0o600);
    const next = nextBoot(identity);
    expect(next).toEqual({
      ...identity,
      dataFormat: 5,
      boot: 18,
      bootToken: next.bootToken,
      earlierTokens: [identity.bootToken],
    });
    expect(nextBoot(identity).bootToken).not.toBe(next.bootToken);
    await writeIdentity(path, next);
    expect(await readIdentity(path)).toEqual(next);
    const starts = [{ ...next, dataFormat: 2 }];
    while (starts.length < 40) starts.unshift(nextBoot(starts[0] as Identity));
    await writeIdentity(path, starts[0] as Identity);
    expect((await readIdentity(path)).earlierTokens).toEqual(starts.slice(1, 33).map(({ bootToken }) => bootToken));
  });

  test('a crash at any step of a rewrite leaves the old one or the new one', async () => {
    const steps = ['write new file', 'sync new file', 'rename', 'sync directory of renamed file'];
    for (const crashStep of steps) {
      const path = join(await scratchDirectory(), 'IDENTITY');
      await writeIdentity(path, identity);
      const next = nextBoot(identity);
      const hook = (step: string): void => {
        if (step === crashStep) throw new Error('crash');
      };
      const crash = writeIdentity(path, next, { hook });
      await expect(crash).rejects.toThrow('crash');
      expect(await readIdentity(path), crashStep).toEqual(crashStep === steps[3] ? next : identity);
      await writeIdentity(path, next);
      expect(await readIdentity(path)).toEqual(next);
      expect(await readdir(join(path, '..'))).toEqual(['IDENTITY']);
    }
  });

  test('reports any damage in one line with the file and a remedy', () => {
    for (const [description, bytes] of corruptions(formatIdentity(identity))) {
      let error: unknown;
      try {
        parseIdentity('/d/member/IDENTITY', bytes);
      } catch (caught) {
        error = caught;
      }
      expect(error, description).toBeInstanceOf(DataDirError);
      expect((error as DataDirError).kind, description).toBe('damaged');
      expect((error as Error).message).toMatch(/^\/d\/member\/IDENTITY: .*put back a copy[^\n]*$/);
    }
  });

  test('treats a missing or invalid line as damage', () => {
    const lines: [string, string][] = [
      ['cluster', '0000000000000001'],
      ['member', '0000000000000002'],
      ['generation', '1'],
      ['boot', '0'],
      ['token', '0000000000000000'],
    ];
    const read = (changed: [string, string][]) => () =>
      parseIdentity('I', Buffer.from(formatChecksummed('identity', 1, changed)));
    expect(read(lines)()).toMatchObject({ clusterId: 1n, memberId: 2n, generation: 1, boot: 0 });
    for (let i = 0; i < lines.length; i++) {
      expect(read(lines.filter((_, other) => other !== i))).toThrow(DataDirError);
      expect(read(lines.map((line, other) => (other === i ? [line[0], 'x'] : line)))).toThrow(DataDirError);
    }
    expect(read([...lines, ['more', '1']])()).toEqual(read(lines)());
    expect(read(lines.map((line) => (line[0] === 'member' ? ['member', '0000000000000000'] : line)))).toThrow();
    expect(read(lines.map((line) => (line[0] === 'generation' ? ['generation', '0'] : line)))).toThrow();
  });

  test('distinguishes a missing file from a newer format', async () => {
    const path = join(await scratchDirectory(), 'IDENTITY');
    await expect(readIdentity(path)).rejects.toMatchObject({ kind: 'missing', path });
    await writeFile(path, formatChecksummed('identity', 99, [['release', '4.5.6']]));
    await expect(readIdentity(path)).rejects.toMatchObject({ kind: 'format' });
    await expect(readIdentity(path)).rejects.toThrow(
      /written in data format 99 by leasehold 4\.5\.6, this is \d+\.\d+\.\d+; start the leasehold that wrote it, or restore a backup$/,
    );
  });
});

describe('MEMBERS', () => {
  const members = [
    { id: 1n, name: 'n1', peerUrls: ['http://a:1', 'https://b:2/x%20y'] },
    { id: 2n, name: 'Zürich 100%', peerUrls: ['http://c:3'] },
    { id: 9n, name: '', peerUrls: [] },
  ];
  const known: Membership = { configuration: { voters: [1n, 9n], learners: [2n] }, members };

  test('round-trips as readable text', () => {
    const text = formatMembers(known);
    expect(text).toContain(
      '\nnumber 1\nvoter 0000000000000001 http://a:1 https://b:2/x%2520y n1\nlearner 0000000000000002 ',
    );
    expect(parseMembers(Buffer.from(text, 'latin1'))).toEqual(known);
  });

  test('is ignored if it is missing, damaged or in a newer format', async () => {
    for (const [description, bytes] of corruptions(formatMembers(known))) {
      expect(parseMembers(bytes), description).toBeUndefined();
    }
    const lines: [string, string][] = [
      ['number', '1'],
      ['voter', '0000000000000001 http://a:1 n1'],
    ];
    const read = (format: number, some: [string, string][]) =>
      parseMembers(Buffer.from(formatChecksummed('members', format, some)));
    expect(read(1, lines)).toMatchObject({ configuration: { voters: [1n], learners: [] } });
    expect(read(1, [...lines, ['shelved', 'what a later program adds']])).toEqual(read(1, lines));
    expect(read(2, lines)).toBeUndefined();
    expect(read(1, lines.slice(0, 1))).toBeUndefined();
    expect(read(1, lines.slice(1))).toBeUndefined();
    expect(read(1, [...lines, ['learner', '0000000000000001 http://a:1 n1']])).toBeUndefined();
    for (const bad of ['1 http://a:1 n1', '0000000000000002', '0000000000000002 %zz n']) {
      expect(read(1, [...lines, ['voter', bad]]), bad).toBeUndefined();
    }
    expect(await readMembers(join(await scratchDirectory(), 'MEMBERS'))).toBeUndefined();
  });

  test('is written only if it differs, and a failure is only a warning', async () => {
    const path = join(await scratchDirectory(), 'MEMBERS');
    expect(await refreshMembers(path, known)).toBeUndefined();
    expect(await readMembers(path)).toEqual(known);
    const { ino } = await stat(path);
    expect(await refreshMembers(path, known)).toBeUndefined();
    expect((await stat(path)).ino).toBe(ino);
    await rm(path);
    await mkdir(path);
    expect(await refreshMembers(path, known)).toMatch(
      /MEMBERS: the list of members could not be written \(.*EISDIR.*\); the next/,
    );
  });
});

describe('PEERS', () => {
  test('the highest boot is remembered over restarts; an older one changes nothing', async () => {
    const path = join(await scratchDirectory(), 'PEERS');
    await KnownBoots.create(path);
    const first = await KnownBoots.open(path);
    expect([first.highestBoot(1n), first.check(1n, 1)]).toEqual([0, 'new']);
    await first.record(1n, 3, 30n);
    await first.record(2n ** 64n - 1n, 1);
    await first.record(1n, 2, 20n);
    const again = await KnownBoots.open(path);
    expect([again.highestBoot(1n), again.highestBoot(2n ** 64n - 1n), again.highestBoot(5n)]).toEqual([3, 1, 0]);
    expect((await stat(path)).mode & 0o777).toBe(0o600);
  });

  test('classifies a boot as the same, newer or older, including by its token', async () => {
    const path = join(await scratchDirectory(), 'PEERS');
    await KnownBoots.create(path);
    const known = await KnownBoots.open(path);
    await known.record(1n, 3, 30n);
    expect(known.check(1n, 3, 30n)).toBe('same');
    expect(known.check(1n, 3)).toBe('same');
    expect(known.check(1n, 3, 31n)).toBe('older');
    expect(known.check(1n, 2, 20n)).toBe('older');
    expect(known.check(1n, 4, 40n)).toBe('new');
  });

  test('concurrent updates are durable when they resolve', async () => {
    const path = join(await scratchDirectory(), 'PEERS');
    await KnownBoots.create(path);
    const known = await KnownBoots.open(path);
    const updates = Array.from({ length: 20 }, async (_, i) => {
      await known.record(BigInt(i % 5) + 1n, i + 1);
      const onDisk = parseKnownBoots(path, await readFile(path));
      expect(onDisk.get(BigInt(i % 5) + 1n)?.boot).toBeGreaterThanOrEqual(i + 1);
    });
    await Promise.all(updates);
  });

  test('a failed write is retried by the next update', async () => {
    const path = join(await scratchDirectory(), 'PEERS');
    await KnownBoots.create(path);
    let failingStep = 'write new file';
    const known = await KnownBoots.open(path, (step) => {
      if (step === failingStep) throw Object.assign(new Error('full'), { code: 'ENOSPC' });
    });
    const fatalErrors: string[] = [];
    known.onFatalError = ({ message }) => void fatalErrors.push(message);
    for (failingStep of ['write new file', 'sync new file', 'rename']) {
      await expect(known.record(1n, 4)).rejects.toThrow(/PEERS: cannot .*ENOSPC.*free some space/);
      expect(parseKnownBoots(path, await readFile(path)).size).toBe(0);
    }
    await expect(known.record(2n, 1)).rejects.toThrow('ENOSPC');
    failingStep = '';
    await known.record(1n, 4);
    expect([...parseKnownBoots(path, await readFile(path)).keys()]).toEqual([1n, 2n]);
    expect(fatalErrors).toEqual([]);
    // After the rename it is unknown which file a crash would leave, so the failure is fatal.
    failingStep = 'sync directory of renamed file';
    await expect(known.record(2n, 2)).rejects.toThrow('ENOSPC');
    expect(fatalErrors).toHaveLength(1);
  });

  test('rejects damage, a missing file and a newer format', async () => {
    const boots = new Map([
      [2n, { boot: 5, token: 1n }],
      [1n, { boot: 4, token: 0n }],
    ]);
    expect(parseKnownBoots('P', Buffer.from(formatKnownBoots(boots)))).toEqual(boots);
    for (const [description, bytes] of corruptions(formatKnownBoots(boots))) {
      expect(() => parseKnownBoots('/d/PEERS', bytes), description).toThrow(/^\/d\/PEERS: /);
    }
    for (const line of ['1', 'x 1 2', '0000000000000001 1', '0000000000000001 1 0000000000000000 more']) {
      expect(() => parseKnownBoots('P', Buffer.from(formatChecksummed('peers', 1, [['peer', line]])))).toThrow(
        DataDirError,
      );
    }
    const path = join(await scratchDirectory(), 'PEERS');
    await expect(KnownBoots.open(path)).rejects.toMatchObject({ kind: 'missing' });
    await writeFile(path, formatChecksummed('peers', 9, []));
    await expect(KnownBoots.open(path)).rejects.toMatchObject({ kind: 'format' });
  });
});

describe('MARKS', () => {
  const [ours, other, third] = ['a', 'b', 'c'].map((digit) => digit.repeat(32)) as [string, string, string];

  test('generates its own secret once, and keeps the first secret of each peer across restarts', async () => {
    const path = join(await scratchDirectory(), 'MARKS');
    const created = await PeerSecretsFile.open(path, 7n);
    expect(await pathExists(path)).toBe(false);
    await created.saveIfNew();
    const [own] = created.known.values();
    expect(own).toMatch(/^[0-9a-f]{32}$/);
    await Promise.all([created.learn(new Map([[1n, other]])), created.learn(new Map([...created.known, [1n, third]]))]);
    await created.learn(new Map([[2n, third]]));
    const again = await PeerSecretsFile.open(path, 7n);
    await again.saveIfNew();
    expect([...again.known]).toEqual([
      [7n, own],
      [1n, other],
      [2n, third],
    ]);
    expect((await stat(path)).mode & 0o777).toBe(0o600);
  });

  test('does not accept a secret until it has been written', async () => {
    const path = join(await scratchDirectory(), 'MARKS');
    const secrets = await PeerSecretsFile.open(path, 7n);
    await mkdir(path);
    await expect(secrets.learn(new Map([[1n, other]]))).rejects.toThrow(/MARKS: cannot save the peer secrets.*EISDIR/);
    expect(secrets.known.size).toBe(1);
    await rm(path, { recursive: true });
    await secrets.learn(new Map([[1n, other]]));
    expect((await PeerSecretsFile.open(path, 7n)).known.get(1n)).toBe(other);
  });

  test('rejects damage, a newer format and the file of another member', async () => {
    const path = join(await scratchDirectory(), 'MARKS');
    const text = formatChecksummed('marks', 1, [['mark', `0000000000000007 ${ours}`]]);
    const wrong = [
      'mark 7',
      `mark 0000000000000007 ${ours} more`,
      `mark 0000000000000007 ${ours}0`,
      `x 0000000000000007 ${ours}`,
    ];
    const lines = wrong.map((line) =>
      formatChecksummed('marks', 1, [line.split(/ (.*)/s).slice(0, 2) as [string, string]]),
    );
    const others = [formatChecksummed('marks', 9, []), formatChecksummed('marks', 1, []), text.replace('7 ', '8 ')];
    for (const bytes of [...[...corruptions(text)].map(([, each]) => each), ...lines, ...others]) {
      await writeFile(path, bytes);
      await expect(PeerSecretsFile.open(path, 7n)).rejects.toThrow(
        /^\S+MARKS: the peer secrets file is corrupt \(.*; /,
      );
    }
    await writeFile(path, text);
    expect([...(await PeerSecretsFile.open(path, 7n)).known]).toEqual([[7n, ours]]);
    await expect(PeerSecretsFile.open(path, 8n)).rejects.toThrow('it belongs to another member');
  });
});

test('a directory in place of a file causes a file system error', async () => {
  const path = join(await scratchDirectory(), 'IDENTITY');
  await mkdir(path);
  await expect(readIdentity(path)).rejects.toMatchObject({ code: 'EISDIR' });
  await chmod(path, 0o700);
});

/** @module-tag slow */
import { chmod, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { DataDirError } from '../../src/disk/data-dir-error.ts';
import { isThere } from '../../src/disk/durable.ts';
import {
  type Identity,
  identityText,
  nextBoot,
  parseIdentity,
  readIdentity,
  writeIdentity,
} from '../../src/disk/identity.ts';
import { KnownBoots, knownBootsText, parseKnownBoots } from '../../src/disk/known-boots.ts';
import { KnownMarks } from '../../src/disk/known-marks.ts';
import { membersText, parseMembers, readMembers, refreshMembers } from '../../src/disk/members-file.ts';
import { countOfText, idOfText, openSealed, seal } from '../../src/disk/sealed-text.ts';
import type { Membership } from '../../src/store/membership.ts';
import { scratchDirectory } from './scratch.ts';

const identity = {
  dataFormat: 1,
  clusterId: 0xcdef_0123n,
  memberId: 2n ** 64n - 1n,
  generation: 3,
  boot: 17,
  bootToken: 99n,
};

/** Every single-bit change of `text`, every cut and some additions. */
function* damages(text: string): Generator<[string, Buffer]> {
  const bytes = Buffer.from(text, 'latin1');
  for (let at = 0; at < bytes.length; at++) {
    for (let bit = 0; bit < 8; bit++) {
      const changed = Buffer.from(bytes);
      changed[at] = (changed[at] ?? 0) ^ (1 << bit);
      yield [`bit ${bit} of byte ${at}`, changed];
    }
    yield [`cut to ${at} bytes`, bytes.subarray(0, at)];
  }
  yield ['a byte more', Buffer.concat([bytes, Buffer.from('\n')])];
  yield ['twice', Buffer.concat([bytes, bytes])];
  yield ['zeros', Buffer.alloc(bytes.length)];
  yield ['windows line ends', Buffer.from(text.replaceAll('\n', '\r\n'), 'latin1')];
}

describe('sealed text', () => {
  test('no change of a byte, no cut, is believed', () => {
    const text = seal('thing', 1, [
      ['a', 'b c'],
      ['d', ''],
    ]);
    expect(openSealed('thing', 1, Buffer.from(text))).toEqual({
      type: 'lines',
      format: 1,
      lines: [
        ['a', 'b c'],
        ['d', ''],
      ],
    });
    for (const [what, bytes] of damages(text)) {
      expect(openSealed('thing', 1, bytes).type, what).toBe('damaged');
    }
  });

  test('another format is told apart from damage, another kind is damage', () => {
    expect(openSealed('thing', 1, Buffer.from(seal('thing', 2, [])))).toEqual({ type: 'format', format: 2, lines: [] });
    expect(openSealed('thing', 1, Buffer.from(seal('other', 1, []))).type).toBe('damaged');
  });

  test('numbers and ids are read in one spelling only', () => {
    expect([countOfText('0'), countOfText('42'), countOfText(String(Number.MAX_SAFE_INTEGER))]).toEqual([
      0,
      42,
      Number.MAX_SAFE_INTEGER,
    ]);
    for (const bad of ['', '-1', '01', '1.5', '1e3', ' 1', '9007199254740992', undefined]) {
      expect(countOfText(bad)).toBeUndefined();
    }
    expect(idOfText('ffffffffffffffff')).toBe(2n ** 64n - 1n);
    for (const bad of ['', 'FFFFFFFFFFFFFFFF', '0x1', '1', undefined]) expect(idOfText(bad)).toBeUndefined();
  });
});

describe('IDENTITY', () => {
  test('says what was written, in a file of ours alone', async () => {
    const path = join(await scratchDirectory(), 'IDENTITY');
    await writeIdentity(path, identity);
    expect(await readIdentity(path)).toEqual(identity);
    expect((await stat(path)).mode & 0o777).toBe(0o600);
    const next = nextBoot(identity);
    expect(next).toEqual({ ...identity, boot: 18, bootToken: next.bootToken });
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
    for (const stop of steps) {
      const path = join(await scratchDirectory(), 'IDENTITY');
      await writeIdentity(path, identity);
      const next = nextBoot(identity);
      const seam = (step: string): void => {
        if (step === stop) throw new Error('crash');
      };
      const crash = writeIdentity(path, next, { seam });
      await expect(crash).rejects.toThrow('crash');
      expect(await readIdentity(path), stop).toEqual(stop === steps[3] ? next : identity);
      await writeIdentity(path, next);
      expect(await readIdentity(path)).toEqual(next);
      expect(await readdir(join(path, '..'))).toEqual(['IDENTITY']);
    }
  });

  test('every damage is refused in one line that names the file and a remedy', () => {
    for (const [what, bytes] of damages(identityText(identity))) {
      let error: unknown;
      try {
        parseIdentity('/d/member/IDENTITY', bytes);
      } catch (caught) {
        error = caught;
      }
      expect(error, what).toBeInstanceOf(DataDirError);
      expect((error as DataDirError).trouble, what).toBe('damaged');
      expect((error as Error).message).toMatch(/^\/d\/member\/IDENTITY: .*put back a copy[^\n]*$/);
    }
  });

  test('a sealed text that lacks a line or has a wrong one is damage too', () => {
    const lines: [string, string][] = [
      ['cluster', '0000000000000001'],
      ['member', '0000000000000002'],
      ['generation', '1'],
      ['boot', '0'],
      ['token', '0000000000000000'],
    ];
    const read = (changed: [string, string][]) => () => parseIdentity('I', Buffer.from(seal('identity', 1, changed)));
    expect(read(lines)()).toMatchObject({ clusterId: 1n, memberId: 2n, generation: 1, boot: 0 });
    for (let at = 0; at < lines.length; at++) {
      expect(read(lines.filter((_, other) => other !== at))).toThrow(DataDirError);
      expect(read(lines.map((line, other) => (other === at ? [line[0], 'x'] : line)))).toThrow(DataDirError);
    }
    expect(read([...lines, ['more', '1']])()).toEqual(read(lines)());
    expect(read(lines.map((line) => (line[0] === 'member' ? ['member', '0000000000000000'] : line)))).toThrow();
    expect(read(lines.map((line) => (line[0] === 'generation' ? ['generation', '0'] : line)))).toThrow();
  });

  test('missing or of a newer format: refused, told apart', async () => {
    const path = join(await scratchDirectory(), 'IDENTITY');
    await expect(readIdentity(path)).rejects.toMatchObject({ trouble: 'missing', path });
    await writeFile(path, seal('identity', 9, [['release', '4.5.6']]));
    await expect(readIdentity(path)).rejects.toMatchObject({ trouble: 'format' });
    await expect(readIdentity(path)).rejects.toThrow(
      /written in data format 9 by leasehold 4\.5\.6, this is \d+\.\d+\.\d+; start the leasehold that wrote it, or restore a backup$/,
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

  test('says who the members are, in words that an operator can read', () => {
    const text = membersText(known);
    expect(text).toContain(
      '\nnumber 1\nvoter 0000000000000001 http://a:1 https://b:2/x%2520y n1\nlearner 0000000000000002 ',
    );
    expect(parseMembers(Buffer.from(text, 'latin1'))).toEqual(known);
  });

  test('missing, damaged or of a later format it says nothing, and nobody is refused', async () => {
    for (const [what, bytes] of damages(membersText(known))) expect(parseMembers(bytes), what).toBeUndefined();
    const lines: [string, string][] = [
      ['number', '1'],
      ['voter', '0000000000000001 http://a:1 n1'],
    ];
    const read = (format: number, some: [string, string][]) => parseMembers(Buffer.from(seal('members', format, some)));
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

  test('is written only where it says something else; what fails is a warning', async () => {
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
    expect([first.seen(1n), first.check(1n, 1)]).toEqual([0, 'new']);
    await first.note(1n, 3, 30n);
    await first.note(2n ** 64n - 1n, 1);
    await first.note(1n, 2, 20n);
    const again = await KnownBoots.open(path);
    expect([again.seen(1n), again.seen(2n ** 64n - 1n), again.seen(5n)]).toEqual([3, 1, 0]);
    expect((await stat(path)).mode & 0o777).toBe(0o600);
  });

  test('tells a start apart: same, newer, older, and the same number with another token', async () => {
    const path = join(await scratchDirectory(), 'PEERS');
    await KnownBoots.create(path);
    const known = await KnownBoots.open(path);
    await known.note(1n, 3, 30n);
    expect(known.check(1n, 3, 30n)).toBe('same');
    expect(known.check(1n, 3)).toBe('same');
    expect(known.check(1n, 3, 31n)).toBe('older');
    expect(known.check(1n, 2, 20n)).toBe('older');
    expect(known.check(1n, 4, 40n)).toBe('new');
  });

  test('overlapping notes are all on disk when they resolve', async () => {
    const path = join(await scratchDirectory(), 'PEERS');
    await KnownBoots.create(path);
    const known = await KnownBoots.open(path);
    const notes = Array.from({ length: 20 }, async (_, at) => {
      await known.note(BigInt(at % 5) + 1n, at + 1);
      const onDisk = parseKnownBoots(path, await readFile(path));
      expect(onDisk.get(BigInt(at % 5) + 1n)?.boot).toBeGreaterThanOrEqual(at + 1);
    });
    await Promise.all(notes);
  });

  test('a note that cannot be written fails; the next one tries again, and writes both', async () => {
    const path = join(await scratchDirectory(), 'PEERS');
    await KnownBoots.create(path);
    let fails = 'write new file';
    const known = await KnownBoots.open(path, (step) => {
      if (step === fails) throw Object.assign(new Error('full'), { code: 'ENOSPC' });
    });
    const unknown: string[] = [];
    known.onUnknown = ({ message }) => void unknown.push(message);
    for (fails of ['write new file', 'sync new file', 'rename']) {
      await expect(known.note(1n, 4)).rejects.toThrow(/PEERS: cannot .*ENOSPC.*free some space/);
      expect(parseKnownBoots(path, await readFile(path)).size).toBe(0);
    }
    await expect(known.note(2n, 1)).rejects.toThrow('ENOSPC');
    fails = '';
    await known.note(1n, 4);
    expect([...parseKnownBoots(path, await readFile(path)).keys()]).toEqual([1n, 2n]);
    expect(unknown).toEqual([]);
    // Behind the rename nobody knows which file a crash would leave: that ends the process.
    fails = 'sync directory of renamed file';
    await expect(known.note(2n, 2)).rejects.toThrow('ENOSPC');
    expect(unknown).toHaveLength(1);
  });

  test('every damage is refused by name, also a missing file and a newer format', async () => {
    const boots = new Map([
      [2n, { boot: 5, token: 1n }],
      [1n, { boot: 4, token: 0n }],
    ]);
    expect(parseKnownBoots('P', Buffer.from(knownBootsText(boots)))).toEqual(boots);
    for (const [what, bytes] of damages(knownBootsText(boots))) {
      expect(() => parseKnownBoots('/d/PEERS', bytes), what).toThrow(/^\/d\/PEERS: /);
    }
    for (const line of ['1', 'x 1 2', '0000000000000001 1', '0000000000000001 1 0000000000000000 more']) {
      expect(() => parseKnownBoots('P', Buffer.from(seal('peers', 1, [['peer', line]])))).toThrow(DataDirError);
    }
    const path = join(await scratchDirectory(), 'PEERS');
    await expect(KnownBoots.open(path)).rejects.toMatchObject({ trouble: 'missing' });
    await writeFile(path, seal('peers', 9, []));
    await expect(KnownBoots.open(path)).rejects.toMatchObject({ trouble: 'format' });
  });
});

describe('MARKS', () => {
  const [ours, other, third] = ['a', 'b', 'c'].map((digit) => digit.repeat(32)) as [string, string, string];

  test('a mark is drawn once; the first one heard of a member is kept, over restarts', async () => {
    const path = join(await scratchDirectory(), 'MARKS');
    const drawn = await KnownMarks.open(path, 7n);
    expect(await isThere(path)).toBe(false);
    await drawn.save();
    const [own] = drawn.known.values();
    expect(own).toMatch(/^[0-9a-f]{32}$/);
    await Promise.all([drawn.learn(new Map([[1n, other]])), drawn.learn(new Map([...drawn.known, [1n, third]]))]);
    await drawn.learn(new Map([[2n, third]]));
    const again = await KnownMarks.open(path, 7n);
    await again.save();
    expect([...again.known]).toEqual([
      [7n, own],
      [1n, other],
      [2n, third],
    ]);
    expect((await stat(path)).mode & 0o777).toBe(0o600);
  });

  test('what cannot be written is not known, and is written later', async () => {
    const path = join(await scratchDirectory(), 'MARKS');
    const marks = await KnownMarks.open(path, 7n);
    await mkdir(path);
    await expect(marks.learn(new Map([[1n, other]]))).rejects.toThrow(/MARKS: cannot write down the marks.*EISDIR/);
    expect(marks.known.size).toBe(1);
    await rm(path, { recursive: true });
    await marks.learn(new Map([[1n, other]]));
    expect((await KnownMarks.open(path, 7n)).known.get(1n)).toBe(other);
  });

  test('damage, a newer format and the file of another member are refused by name', async () => {
    const path = join(await scratchDirectory(), 'MARKS');
    const text = seal('marks', 1, [['mark', `0000000000000007 ${ours}`]]);
    const wrong = [
      'mark 7',
      `mark 0000000000000007 ${ours} more`,
      `mark 0000000000000007 ${ours}0`,
      `x 0000000000000007 ${ours}`,
    ];
    const lines = wrong.map((line) => seal('marks', 1, [line.split(/ (.*)/s).slice(0, 2) as [string, string]]));
    const others = [seal('marks', 9, []), seal('marks', 1, []), text.replace('7 ', '8 ')];
    for (const bytes of [...[...damages(text)].map(([, each]) => each), ...lines, ...others]) {
      await writeFile(path, bytes);
      await expect(KnownMarks.open(path, 7n)).rejects.toThrow(
        /^\S+MARKS: the marks of the members cannot be believed \(.*; /,
      );
    }
    await writeFile(path, text);
    expect([...(await KnownMarks.open(path, 7n)).known]).toEqual([[7n, ours]]);
    await expect(KnownMarks.open(path, 8n)).rejects.toThrow('it is of another member');
  });
});

test('a directory in the way of a file is the file system’s error, not a crash of ours', async () => {
  const path = join(await scratchDirectory(), 'IDENTITY');
  await mkdir(path);
  await expect(readIdentity(path)).rejects.toMatchObject({ code: 'EISDIR' });
  await chmod(path, 0o700);
});

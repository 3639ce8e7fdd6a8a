/**
 * How late leases end: the road's words, its arithmetic and its picture, and every trouble in small on members of ours.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { type LateOptions, lateArguments } from '../../scripts/bench/late/arguments.ts';
import { lateness, starts } from '../../scripts/bench/late/figures.ts';
import { picture } from '../../scripts/bench/late/picture.ts';
import { secondsToPut } from '../../scripts/bench/late/power.ts';
import { type Ended, scene } from '../../scripts/bench/late/scene.ts';
import { lateSecondsMax, troubles } from '../../scripts/bench/late/troubles.ts';
import { jsonOf, markdownOf, simpleOf } from '../../scripts/bench/late/write.ts';

const bench = fileURLToPath(new URL('../../scripts/bench.ts', import.meta.url));

const ended = (more: Partial<Ended>): Ended => ({
  trouble: 'moved',
  ttlSeconds: 5,
  wasDue: false,
  unledSeconds: 0,
  lateSeconds: [0.1, 0.3, 0.2],
  stillThere: 0,
  early: 0,
  keptLost: 0,
  ...more,
});

describe('how late leases end', () => {
  it.concurrent.each(['moved', 'killed', 'stopped'] as const)(
    'is measured when the leader is %s',
    { timeout: 90_000 },
    async (trouble) => {
      const groups = await scene({ target: 'leasehold', trouble, ttlSeconds: 2, kept: 20 });
      expect(groups.map(({ wasDue }) => wasDue)).toEqual(trouble === 'killed' ? [true, false] : [false]);
      for (const { lateSeconds, early, stillThere, unledSeconds } of groups) {
        expect({ count: lateSeconds.length, early, stillThere }).toEqual({ count: 10, early: 0, stillThere: 0 });
        // A stopped leader is none, and one that nobody touches always is.
        if (trouble === 'stopped') expect(unledSeconds).toBeGreaterThan(0.8);
      }
    },
  );

  it.concurrent('is measured after a start of all members, too', { timeout: 90_000 }, async () => {
    expect(await secondsToPut('leasehold', 1)).toBeGreaterThan(0.1);
  });

  it('has bounds for ours', () => {
    const met = { ttlSeconds: 20, wasDue: false, unledSeconds: 0.6 };
    expect(troubles.map((trouble) => lateSecondsMax({ ...met, trouble }))).toEqual([undefined, 1.5, 33.6, 5]);
    expect(lateSecondsMax({ ...met, trouble: 'killed', wasDue: true })).toBe(3.6);
    expect(lateSecondsMax({ ...met, trouble: 'stopped', ttlSeconds: 5 })).toBeUndefined();
  });

  it('holds if every round does, and says nothing of etcd', () => {
    const rounds = [ended({}), ended({ lateSeconds: [1.4, 0.1, 0.1], unledSeconds: 2 })];
    expect(lateness('leasehold', rounds)).toEqual({
      target: 'leasehold',
      trouble: 'moved',
      ttlSeconds: 5,
      wasDue: false,
      medianSeconds: 0.2,
      latestSeconds: 1.4,
      unledSeconds: 2,
      stillThere: 0,
      early: 0,
      keptLost: 0,
      wantedSeconds: 1.5,
      holds: true,
    });
    for (const broken of [{ lateSeconds: [1.6] }, { early: 1 }, { keptLost: 1 }, { stillThere: 1 }])
      expect(lateness('leasehold', [...rounds, ended(broken)]).holds, JSON.stringify(broken)).toBe(false);
    expect(lateness('etcd', [ended({ lateSeconds: [30] })])).toMatchObject({
      holds: undefined,
      wantedSeconds: undefined,
    });
  });

  it('is written for people, pages and programs', () => {
    const ours = lateness('leasehold', [ended({})]);
    const theirs = lateness('etcd', [ended({ lateSeconds: [3, 4.25], unledSeconds: 1, keptLost: 7, stillThere: 1 })]);
    expect(simpleOf(ours)).toBe(`leader moved three times, TTL 5 s: leasehold
  gone 0.20 s / 0.30 s (median / latest) after the TTL; 0 early, 0 renewed ones lost; 0.00 s without a leader
  wanted: at most 1.5 s, none early, none lost: holds
`);
    expect(simpleOf(theirs)).toContain('; 1 not gone at all, 0 early, 7 renewed ones lost; 1.0 s without');
    const started = starts('etcd', 20, [4, 2, 3]);
    const lines = markdownOf({ lateness: [ours, theirs], starts: [started], etcd: 'etcd 3.7.4', kept: 9 }).split('\n');
    expect(lines.slice(0, 3).map((line) => line.split('|').length)).toEqual([11, 11, 11]);
    expect(lines[2]).toContain('| 4.3 s / 4.3 s | 1.0 s | 8 |');
    expect(lines[4]).toBe(
      'All killed, 20 busy processes a core beside them: etcd takes a put 3.0 s after the start in the median, 4.0 s at worst.',
    );
    expect(JSON.parse(jsonOf(started))).toEqual({
      target: 'etcd',
      busyPerCore: 20,
      medianSeconds: 3,
      longestSeconds: 4,
    });
  });

  it('is drawn to scale, ours above etcd’s', () => {
    const drawn = picture({
      lateness: [
        lateness('leasehold', [ended({ lateSeconds: [1, 1, 2] })]),
        lateness('etcd', [ended({ lateSeconds: [4, 4, 8] })]),
        lateness('etcd', [ended({ lateSeconds: [-0.01], ttlSeconds: 20, stillThere: 1 })]),
      ],
      starts: [],
      etcd: 'etcd 3.7.4',
      kept: 10_000,
    });
    const bars = [...drawn.matchAll(/<rect x="358" y="(\d+)" width="([\d.]+)"/g)]
      .slice(1)
      .map(([, y, w]) => [y, w].map(Number));
    const [oursLatest, oursMedian, latest, median, early] = bars;
    expect(oursLatest?.[1]).toBeCloseTo(2 * (oursMedian?.[1] ?? 0), 0);
    expect(latest?.[1]).toBeCloseTo(4 * (oursLatest?.[1] ?? 0), 0);
    expect(median?.[1]).toBeCloseTo(2 * (oursLatest?.[1] ?? 0), 0);
    expect(latest?.[0]).toBeGreaterThan(oursLatest?.[0] ?? Number.NaN);
    expect(early?.[1]).toBe(1);
    expect(drawn).toContain('>not gone after -0.01 s</text>');
    expect(drawn.match(/leader moved three times/g)).toHaveLength(1);
    expect(drawn).not.toMatch(/NaN|undefined/);
  });

  it('reads its command line', () => {
    const all: LateOptions = {
      troubles,
      power: true,
      targets: ['leasehold', 'etcd'],
      ttls: [5, 20],
      kept: 10_000,
      rounds: 1,
      busy: 20,
      write: 'simple',
      svg: undefined,
      check: false,
    };
    expect(lateArguments([])).toEqual(all);
    expect(lateArguments(['power', '--busy=0', '--svg=a.svg'])).toEqual({
      ...all,
      troubles: [],
      busy: 0,
      svg: 'a.svg',
    });
    expect(lateArguments(['killed', '--ttl=7', '--target=leasehold', '--check', '-wjson'])).toEqual({
      ...all,
      troubles: ['killed'],
      power: false,
      targets: ['leasehold'],
      ttls: [7],
      write: 'json',
      check: true,
    });
    expect(lateArguments(['sideways', '--help'])).toEqual({ help: true });
  });

  it.each([
    ['sideways'],
    ['--ttl=5,1'],
    ['--ttl=x'],
    ['--leases=0'],
    ['--rounds=0'],
    ['--busy=-1'],
    ['--target=consul'],
    ['-wxml'],
    ['--check', '--target=etcd'],
    ['--sideways'],
  ])('refuses %s %s', (...args) => {
    expect(lateArguments(args)).toEqual({ mistake: expect.stringMatching(/./) });
  });

  it('says so, and shows what there is', () => {
    const run = (arg: string) =>
      spawnSync(process.execPath, ['--import', 'tsx', bench, 'late', arg], { encoding: 'utf8' });
    expect(run('sideways')).toMatchObject({
      status: 2,
      stderr: 'bench: sideways is no case of late; --help lists all\n',
    });
    const { stdout } = run('--help');
    for (const each of [...troubles, 'power']) expect(stdout).toContain(`\n  ${each}  `);
  });
});

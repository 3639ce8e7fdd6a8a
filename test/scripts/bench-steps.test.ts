/**
 * `npm run bench -- steps`: its words, its table, and what it makes of a member's notes; and all of it once, in small.
 * @module-tag slow
 */
import { spawn } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { hottest } from '../../scripts/bench/meter/profile.ts';
import { longest, turnsOf } from '../../scripts/bench/meter/turns.ts';
import { stepsArguments } from '../../scripts/bench/steps/arguments.ts';
import { jobs } from '../../scripts/bench/steps/jobs.ts';
import { headOf, holds, type Noticed, simpleOf } from '../../scripts/bench/steps/write.ts';

const bench = fileURLToPath(new URL('../../scripts/bench.ts', import.meta.url));

const row: Noticed = {
  name: 'list',
  title: 'list all keys',
  seconds: 1.25,
  problem: '',
  stepMs: [9.5, 2, 3.04],
  garbageMs: 120.4,
  putMsMedian: 1,
  getMsMedian: 0.52,
  smallMsLongest: 1_234.5,
  smallErrors: 0,
  smallError: '',
  elections: 0,
  residentMb: 300,
  grownMb: 12.4,
  functions: [],
};

describe('steps', () => {
  it('notes the turns of real members', { timeout: 90_000 }, async () => {
    const args = ['--import', 'tsx', bench, 'steps', '--keys=300', '--callers=20', '--only=list,lock', '-w', 'json'];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    const rows = (await text(child.stdout))
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Noticed);
    expect(rows.map(({ name, problem }) => [name, problem])).toEqual([
      ['list', ''],
      ['lock', ''],
    ]);
    for (const { name, stepMs } of rows) expect(stepMs, name).toHaveLength(3);
    // Nothing does 200 small calls and a queue of 20 without a turn of a millisecond.
    expect(Math.max(...rows.flatMap(({ stepMs }) => stepMs))).toBeGreaterThan(1);
  });

  it('takes collections of garbage off a turn', () => {
    const turns = turnsOf('1000.0 30.0 25.0 20.0\n2000.0 9.0 8.0 0.0\n3000.0 50.0 10.0 10.0\n');
    expect(turns.map(({ stepMs }) => stepMs)).toEqual([5, 8, 0]);
    expect(longest(turns)).toEqual({ fromMs: 2_000, untilMs: 2_009, stepMs: 8, garbageMs: 0 });
    expect(longest([])).toBeUndefined();
  });

  it('names the functions of one turn', () => {
    const frame = (functionName: string) => ({ functionName, url: 'file:///x/dist/state/range.js', lineNumber: 9 });
    const profile = {
      nodes: [
        { id: 1, callFrame: { functionName: '(root)', url: '', lineNumber: -1 }, children: [2, 4] },
        { id: 2, callFrame: frame('range'), children: [3] },
        { id: 3, callFrame: frame('sort') },
        { id: 4, callFrame: frame('later') },
      ],
      samples: [2, 3, 3, 4],
      timeDeltas: [1_000, 1_000, 5_000, 90_000],
      startTime: 1_000_000,
    };
    expect(hottest(JSON.stringify(profile), { fromMs: 1_000, untilMs: 1_007 })).toEqual([
      'in range state/range.js:10 > sort state/range.js:10',
      '     6.0 ms sort state/range.js:10',
      '     1.0 ms range state/range.js:10',
    ]);
  });

  it('is a table, with what failed below', () => {
    expect(`${headOf()}${simpleOf(row)}`).toBe(`\
                      longest step, CPU ms     garbage    small calls, ms           elec-  memory
                   s   leader          others       ms      put     get  longest    tions      MB
list             1.3      9.5         2.0 3.0      120      1.0     0.5    1,235        0     +12
`);
    const failed = simpleOf({ ...row, problem: '14 gone', smallErrors: 2, smallError: '14 late' });
    expect(failed).toMatch(/\n {2}failed: 14 gone\n {2}2 small calls failed: 14 late\n$/);
  });

  it('holds if no step is too long, nobody is elected and nothing fails', () => {
    expect(holds(row, 10)).toBe(true);
    expect(holds(row, 9)).toBe(false);
    expect([50, 51].map((heldMs) => holds({ ...row, heldMs }, 9))).toEqual([true, false]);
    for (const broken of [{ elections: 1 }, { problem: '14 gone' }, { smallErrors: 1 }])
      expect(holds({ ...row, ...broken }, 10), JSON.stringify(broken)).toBe(false);
  });

  it('reads its command line', () => {
    const all = {
      jobs: jobs.map(({ name }) => name),
      keys: 100_000,
      callers: 10_000,
      stepMsMax: 10,
      profile: false,
      check: false,
      write: 'simple',
    };
    expect(stepsArguments([])).toEqual(all);
    expect(stepsArguments(['--only=old,txn', '--keys=7', '--step-ms=2.5', '--check', '-wjson'])).toEqual({
      ...all,
      jobs: ['old', 'txn'],
      keys: 7,
      stepMsMax: 2.5,
      check: true,
      write: 'json',
    });
    expect(stepsArguments(['--help'])).toEqual({ help: true });
  });

  it.each([['sideways'], ['--only=list,sideways'], ['--keys=0'], ['--callers=10001'], ['--step-ms=x'], ['-wxml']])(
    'refuses %s',
    (...args) => {
      expect(stepsArguments(args)).toEqual({ mistake: expect.stringMatching(/./) });
    },
  );
});

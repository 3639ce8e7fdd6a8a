/**
 * Log output that cannot be written: a full device, a reader who stands still, one who has gone.
 * @module-tag slow
 * @module-tag linux
 */
import { execFileSync } from 'node:child_process';
import { closeSync, constants, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { LogOutput } from '../../src/ops/log-output.ts';
import { tempDir } from '../support/temp.ts';

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const gap = (lines: number, why: string): string => `${lines} missing: ${why}\n`;

let home = '';
let [reader, writer] = [0, 0];
beforeEach(() => {
  home = tempDir('leasehold-output-');
  const pipe = join(home, 'pipe');
  execFileSync('mkfifo', [pipe]);
  reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
  writer = openSync(pipe, constants.O_WRONLY | constants.O_NONBLOCK);
});
afterEach(() => {
  for (const fd of [reader, writer]) if (fd !== 0) closeSync(fd);
});

/** What is in the pipe now. */
function read(): string {
  const bytes = Buffer.alloc(1024 * 1024);
  let end = 0;
  try {
    for (let got = 1; got > 0; end += got) got = readSync(reader, bytes, end, bytes.length - end, null);
  } catch (error) {
    expect(error).toMatchObject({ code: 'EAGAIN' });
  }
  return bytes.toString('latin1', 0, end);
}

async function readUntil(text: string): Promise<string> {
  let all = '';
  for (let i = 0; i < 1_000 && !all.includes(text); i++) {
    all += read();
    await pause(5);
  }
  return all;
}

test('lines arrive whole and in order, those of a flush too', async () => {
  const output = new LogOutput(writer, gap);
  const lines = Array.from({ length: 500 }, (_, i) => `line ${i}\n`);
  for (const line of lines.slice(0, 200)) output.write(line);
  const first = await readUntil('line 199\n');
  for (const line of lines.slice(200)) output.write(line);
  output.flushSync();
  expect(first + read()).toBe(lines.join(''));
});

test('a reader who stands still costs bounded memory and no time; then he is told what is missing', async () => {
  const output = new LogOutput(writer, gap);
  const count = 30_000;
  for (let i = 0; i < count; i++) {
    output.write(`${i} ${'x'.repeat(200)}\n`);
    if (i % 1_000 === 0) await pause(0);
  }
  output.flushSync();
  const lines = (await readUntil(`\n${count - 1} `)).trimEnd().split('\n');
  // One gap, or more if the pipe took something in between.
  const isGap = (line: string): boolean => line.endsWith('missing: nobody reads them');
  const missing = lines.filter(isGap).reduce((sum, line) => sum + Number.parseInt(line, 10), 0);
  expect(missing).toBeGreaterThan(count / 2);
  // What is there is in order, and with what is missing it is all.
  // One line is cut short, and counts as missing, if the flush meets a second try of its rest.
  const whole = lines.filter((line) => line.endsWith('x'.repeat(200)));
  expect(lines.filter((line) => !isGap(line)).length - whole.length).toBeLessThanOrEqual(1);
  const numbers = whole.map((line) => Number(/^(\d+) x{200}$/.exec(line)?.[1]));
  expect(numbers).toEqual([...numbers].sort((a, b) => a - b));
  expect(numbers.length + missing).toBe(count);
});

test('a flush beside a write that fails does not join the next line to a torn one', async () => {
  const realPause = setTimeout;
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const output = new LogOutput(writer, gap);
  output.write(`${'x'.repeat(200_000)}\n`);
  output.write('next\n');
  while (vi.getTimerCount() === 0) await new Promise((resolve) => realPause(resolve, 5));
  // The second try of the rest is under way.
  vi.runOnlyPendingTimers();
  vi.useRealTimers();
  output.flushSync();
  expect(await readUntil('missing')).toMatch(/^x+\nnext\n1 missing: nobody reads them\n$/);
});

test('a full device: every line is counted, nothing is thrown, a flush ends at once', async () => {
  const full = openSync('/dev/full', 'w');
  const told: number[] = [];
  const output = new LogOutput(full, (lines, why) => {
    expect(why).toBe('ENOSPC');
    told.push(lines);
    return gap(lines, why);
  });
  for (let i = 0; i < 100; i++) {
    output.write(`line ${i}\n`);
    await pause(1);
  }
  output.flushSync();
  output.flushSync();
  // It tries again by itself, each second.
  const before = told.length;
  await pause(1_500);
  expect(told.length - before).toBeLessThan(4);
  expect(told.at(-1)).toBe(100);
  closeSync(full);
});

test('a reader who has gone ends nothing', async () => {
  const output = new LogOutput(writer, gap);
  closeSync(reader);
  reader = 0;
  output.write('a\n');
  await pause(50);
  reader = openSync(join(home, 'pipe'), constants.O_RDONLY | constants.O_NONBLOCK);
  output.write('b\n');
  expect(await readUntil('b\n')).toBe('1 missing: EPIPE\nb\n');
});

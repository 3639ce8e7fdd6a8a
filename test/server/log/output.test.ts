/**
 * Log output to a full device, a stalled reader and a closed pipe.
 * @module-tag slow
 * @module-tag linux
 */
import { execFileSync } from 'node:child_process';
import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { LogOutput } from '../../../src/server/log/output.ts';
import { tempDir } from '../../support/temp.ts';

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const gap = (lines: number, reason: string): string => `${lines} missing: ${reason}\n`;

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

/** Drains the pipe. */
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

test('lines arrive complete and in order, including flushed ones', async () => {
  const output = new LogOutput(writer, gap);
  const lines = Array.from({ length: 500 }, (_, i) => `line ${i}\n`);
  for (const line of lines.slice(0, 200)) output.write(line);
  const first = await readUntil('line 199\n');
  for (const line of lines.slice(200)) output.write(line);
  output.flushSync();
  expect(first + read()).toBe(lines.join(''));
});

test('a stalled reader causes dropped lines instead of blocking, and the gap is reported', async () => {
  const output = new LogOutput(writer, gap);
  const count = 30_000;
  for (let i = 0; i < count; i++) {
    output.write(`${i} ${'x'.repeat(200)}\n`);
    if (i % 1_000 === 0) await pause(0);
  }
  output.flushSync();
  const lines = (await readUntil(`\n${count - 1} `)).trimEnd().split('\n');
  // There are several gaps if the pipe accepted data in between.
  const isGap = (line: string): boolean => line.endsWith('missing: the reader is stalled');
  const missing = lines.filter(isGap).reduce((sum, line) => sum + Number.parseInt(line, 10), 0);
  expect(missing).toBeGreaterThan(count / 2);
  // The delivered lines are in order, and all others are counted as dropped. One line may be truncated, and counts as
  // dropped, if the flush coincides with a retry.
  const whole = lines.filter((line) => line.endsWith('x'.repeat(200)));
  expect(lines.filter((line) => !isGap(line)).length - whole.length).toBeLessThanOrEqual(1);
  const numbers = whole.map((line) => Number(/^(\d+) x{200}$/.exec(line)?.[1]));
  expect(numbers).toEqual([...numbers].sort((a, b) => a - b));
  expect(numbers.length + missing).toBe(count);
});

test('a flush during a failing write does not append the next line to a partial one', async () => {
  const realPause = setTimeout;
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const output = new LogOutput(writer, gap);
  output.write(`${'x'.repeat(200_000)}\n`);
  output.write('next\n');
  while (vi.getTimerCount() === 0) await new Promise((resolve) => realPause(resolve, 5));
  // Start the retry of the remaining bytes.
  vi.runOnlyPendingTimers();
  vi.useRealTimers();
  output.flushSync();
  expect(await readUntil('missing')).toMatch(/^x+\nnext\n1 missing: the reader is stalled\n$/);
});

test('what a short write leaves during a flush is reported as dropped, on a new line', async () => {
  const output = new LogOutput(writer, gap);
  output.write(`${'x'.repeat(200_000)}\n`);
  output.flushSync();
  expect((await readUntil('missing')).replace(/^x+/, '')).toBe('\n1 missing: the reader is stalled\n');
});

test('a second flush keeps the lines that the first could not write', async () => {
  const output = new LogOutput(writer, gap);
  writeSync(writer, '\n'.repeat(200_000));
  output.write('first\n');
  output.write('second\n');
  output.flushSync();
  read();
  output.flushSync();
  expect(read()).toBe('second\n');
  // The first line's write must end before the pipe is closed.
  await readUntil('missing');
});

test('on a full device, every line is counted, nothing throws, and a flush returns immediately', async () => {
  const full = openSync('/dev/full', 'w');
  const reported: number[] = [];
  const output = new LogOutput(full, (lines, reason) => {
    expect(reason).toBe('ENOSPC');
    reported.push(lines);
    return gap(lines, reason);
  });
  for (let i = 0; i < 100; i++) {
    output.write(`line ${i}\n`);
    await pause(1);
  }
  output.flushSync();
  output.flushSync();
  // It retries once per second.
  const before = reported.length;
  await pause(1_500);
  expect(reported.length - before).toBeLessThan(4);
  expect(reported.at(-1)).toBe(100);
  closeSync(full);
});

test('a write that fails during a flush is reported with its own error', async () => {
  const output = new LogOutput(writer, gap);
  closeSync(reader);
  output.write('a\n');
  output.flushSync();
  reader = openSync(join(home, 'pipe'), constants.O_RDONLY | constants.O_NONBLOCK);
  output.write('b\n');
  // The failing write runs on another thread, and may come only after the pipe has been opened again.
  expect(await readUntil('b\n')).toMatch(/^(1 missing: EPIPE|a)\nb\n$/);
});

test('a closed pipe is not fatal', async () => {
  const output = new LogOutput(writer, gap);
  closeSync(reader);
  reader = 0;
  output.write('a\n');
  await pause(50);
  reader = openSync(join(home, 'pipe'), constants.O_RDONLY | constants.O_NONBLOCK);
  output.write('b\n');
  expect(await readUntil('b\n')).toBe('1 missing: EPIPE\nb\n');
});

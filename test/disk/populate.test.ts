/**
 * A load gets the pages of its blocks at once where it can, and goes on where it cannot.
 * @module-tag slow
 */
import { createRequire } from 'node:module';
import { release } from 'node:os';
import { expect, onTestFinished, test, vi } from 'vitest';
import { statePages } from '../../src/base/bytes.ts';
import { loadPopulate } from '../../src/disk/populate.ts';
import { Blocks } from '../../src/state/blocks.ts';

test('memory gets its pages untouched, and keeps its bytes', async ({ skip }) => {
  const hasCall = process.platform === 'linux' && release().localeCompare('5.14', 'en', { numeric: true }) >= 0;
  skip(!hasCall, 'only Linux from 5.14 on has the call');
  try {
    createRequire(import.meta.url)('koffi');
  } catch {
    return skip('the optional package koffi is not there: npm ci --ignore-scripts installs it');
  }
  const populate = await loadPopulate();
  const length = 256 * 2 ** 20;
  const memory = Buffer.from(statePages(length), 0, length).fill(7, 0, 5_000);
  const before = process.memoryUsage.rss();
  populate?.(memory);
  expect(process.memoryUsage.rss() - before).toBeGreaterThan(length / 2);
  expect(memory.equals(Buffer.alloc(length).fill(7, 0, 5_000))).toBe(true);
});

test('a missing package is no error', async () => {
  const resolve = (): never => {
    throw new Error("Cannot find module 'koffi'");
  };
  vi.doMock('node:module', () => ({ createRequire: () => ({ resolve }) }));
  onTestFinished(() => vi.doUnmock('node:module'));
  vi.resetModules();
  const without = await import('../../src/disk/populate.ts');
  expect(await without.loadPopulate()).toBeUndefined();
});

test.each([100, 60_000, 210_000])('a full block of keys of %i bytes gets no page that it leaves empty', (keyLength) => {
  const asked: number[] = [];
  const blocks = new Blocks(true, ({ length }) => void asked.push(length));
  const [key, value] = [Buffer.alloc(keyLength), new Uint8Array(0)];
  while (blocks.open < 1)
    blocks.add(0, { key, value, modRevision: 2, createRevision: 2, sub: 0, version: 1, lease: 0n });
  const filled = 4 * blocks.blockAt(0).end;
  expect(asked[0]).toBeLessThanOrEqual(filled);
  expect(asked[0]).toBeGreaterThan(filled - 2 * keyLength);
});

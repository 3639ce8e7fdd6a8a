/**
 * Runs the fuzz targets without the fuzzer, on their seeds and on the inputs that once failed. The targets hold the
 * assertions.
 * @module-tag slow
 */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import * as gateway from './gateway-target.ts';
import * as hpack from './hpack-target.ts';
import * as http2 from './http2-target.ts';
import * as peer from './peer-target.ts';

const targets = { gateway, hpack, http2, peer };
const regressions = new URL('regressions/', import.meta.url);

test.each(Object.keys(targets))('the %s target passes on its seeds', async (name) => {
  const seeds = targets[name].seeds();
  expect(seeds).not.toHaveLength(0);
  for (const seed of seeds) await targets[name].fuzz(seed);
});

test.each(readdirSync(regressions))('the input %s passes', async (file) => {
  await targets[file.split('-')[0]].fuzz(readFileSync(new URL(file, regressions)));
});

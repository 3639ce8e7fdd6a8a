/**
 * Ports that are drawn for members, by processes that run side by side.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const layout = new URL('../../cluster/layout.ts', import.meta.url).href;

/** Draws a port with the same chances as every other process of this test, and then starts `others` of them, one inside the other. */
const program = `
  const { freePorts } = await import(${JSON.stringify(layout)});
  const { execFileSync } = await import('node:child_process');
  let draws = 0;
  Math.random = () => ++draws / 1000;
  console.log(...(await freePorts(1)));
  const others = Number(process.argv[1]);
  if (others > 0) execFileSync(process.execPath, [...process.execArgv, String(others - 1)], { stdio: 'inherit' });
`;

test('a port that one process has drawn goes to no other, though nothing listens there yet', async () => {
  const flags = ['--import', 'tsx', '--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '1']);
  const [first, second] = stdout.split('\n').map(Number);
  expect(first).toBeGreaterThan(0);
  expect(second).toBeGreaterThan(first as number);
});

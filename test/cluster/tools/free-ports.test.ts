/**
 * Allocation of free ports by concurrent processes.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const source = new URL('../../../src/platform/free-ports.ts', import.meta.url).href;

/** Allocates a port with a fixed random sequence, then runs `others` nested copies of itself. */
const program = `
  const { freePorts } = await import(${JSON.stringify(source)});
  const { execFileSync } = await import('node:child_process');
  let draws = 0;
  Math.random = () => ++draws / 1000;
  console.log(...(await freePorts(1)));
  const others = Number(process.argv[1]);
  if (others > 0) execFileSync(process.execPath, [...process.execArgv, String(others - 1)], { stdio: 'inherit' });
`;

test('a port that one process has allocated is not given to another, even before it is bound', async () => {
  const flags = ['--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '1']);
  const [first, second] = stdout.split('\n').map(Number);
  expect(first).toBeGreaterThan(0);
  expect(second).toBeGreaterThan(first as number);
});

/**
 * `node --import tsx scripts/record-release.mjs
 * [CHECKOUT]` records the interface of a built release in `test/released`. The checkout must be 0.3.0 or later, because
 * this imports its command table.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describeInterface } from '../test/released/interface.ts';
import { describeTypes } from '../test/released/types.ts';

const checkout = resolve(process.argv[2] ?? '.');
const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'));
const records = { interface: await describeInterface(checkout), types: describeTypes(checkout) };
for (const [name, lines] of Object.entries(records)) {
  const path = `test/released/${version}.${name}.txt`;
  writeFileSync(new URL(`../${path}`, import.meta.url), `${lines.join('\n')}\n`);
  process.stdout.write(`${path}: ${lines.length} lines\n`);
}

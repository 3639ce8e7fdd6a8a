/**
 * `node scripts/record-release.mjs [CHECKOUT]` replaces the records in `test/released` with the documented interface of
 * a built release. Empty the lists of removals in `released.test.ts` afterwards.
 */
import { writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { describeInterface } from '../test/released/interface.ts';
import { describeTypes } from '../test/released/types.ts';

const checkout = resolve(process.argv[2] ?? '.');
const records = { interface: await describeInterface(checkout), types: describeTypes(checkout) };
for (const [name, lines] of Object.entries(records)) {
  const path = `test/released/${name}.txt`;
  writeFileSync(new URL(`../${path}`, import.meta.url), `${lines.join('\n')}\n`);
  process.stdout.write(`${path}: ${lines.length} lines\n`);
}

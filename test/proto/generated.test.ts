/** Checks src/proto/generated for drift. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { generateSchema } from '../../scripts/schema/generate.ts';

test('the generated schema matches proto/', () => {
  for (const [path, text] of generateSchema()) {
    expect(readFileSync(path, 'utf8'), `${path} is out of date; run \`npm run fix\``).toBe(text);
  }
});

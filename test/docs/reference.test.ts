/**
 * The committed reference matches the code, and its API examples return what the page shows.
 * @module-tag slow
 */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { etcdRevisions } from '../../cluster/launcher/layout.ts';
import { clientApiFolder, generateClientApi, generatePages } from '../../scripts/docs/reference.ts';
import { tempDir } from '../support/temp.ts';

const remedy = 'is out of date; run `npm run fix`';

test('the generated sections are up to date', async () => {
  for (const [path, text] of await generatePages()) {
    expect.soft(readFileSync(path, 'utf8'), `${path} ${remedy}`).toBe(text);
  }
});

test('the client API pages are up to date', () => {
  const fresh = tempDir('leasehold-api-');
  generateClientApi(fresh);
  expect(readdirSync(clientApiFolder)).toEqual(readdirSync(fresh));
  for (const name of readdirSync(fresh)) {
    expect(readFileSync(join(clientApiFolder, name), 'utf8'), `${name} ${remedy}`).toBe(
      readFileSync(join(fresh, name), 'utf8'),
    );
  }
});

test('every leasehold.v1 method has an example, and all examples work', async () => {
  const page = readFileSync(new URL('../../docs/reference/api.md', import.meta.url), 'utf8');
  const examples = [...page.matchAll(/^curl [\d.:]+(\S+) -d '([^']*)' +# (.*)$/gm)];
  expect(examples.map(([, path]) => path)).toEqual(expect.arrayContaining(page.match(/(?<=`)\/v1\/[\w/]+/g)));

  const cluster = await ProcessCluster.start({ members: 1, proxied: false, flags: [etcdRevisions] });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  for (const [, path, body, expected] of examples) {
    const response = await fetch(`http://${cluster.endpoints[0]}${path}`, { method: 'POST', body });
    let text = '';
    for await (const chunk of response.body) {
      text += Buffer.from(chunk);
      if (text.includes(expected)) break;
    }
    expect(text, path).toContain(expected);
  }
});

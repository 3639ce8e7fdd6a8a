/**
 * The committed reference matches the code, and its API examples return what the page shows.
 * @module-tag slow
 */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { etcdRevisions } from '../../cluster/launcher/layout.ts';
import { clientPages } from '../../scripts/docs/client.ts';
import { clientApiFolder, generatePages } from '../../scripts/docs/reference.ts';
import { Client } from '../../src/client/client.ts';

const remedy = 'is out of date; run `npm run fix`';

test('the generated sections are up to date', async () => {
  for (const [path, text] of await generatePages()) {
    expect.soft(readFileSync(path, 'utf8'), `${path} ${remedy}`).toBe(text);
  }
});

test('the client API pages are up to date', { timeout: 120_000 }, async () => {
  const pages = await clientPages();
  expect(readdirSync(clientApiFolder).sort()).toEqual([...pages.keys()].sort());
  for (const [name, text] of pages) {
    expect(readFileSync(join(clientApiFolder, name), 'utf8'), `${name} ${remedy}`).toBe(text);
  }
});

test('each method of a client has one section in the API pages', () => {
  const text = readdirSync(clientApiFolder).map((name) => readFileSync(join(clientApiFolder, name), 'utf8'));
  const methods = [Client.prototype, Object.getPrototypeOf(Client.prototype)]
    .flatMap((prototype) => Object.entries(Object.getOwnPropertyDescriptors(prototype)))
    .filter(([name, { value }]) => name !== 'constructor' && typeof value === 'function')
    .map(([name]) => name);
  const sections = text.join('').match(/(?<=^## client\.)\w+/gm);
  expect(sections.sort()).toEqual(methods.sort());
});

test('every leasehold.v1 method has an example, and all examples work', async () => {
  const page = readFileSync(new URL('../../docs/reference/api.md', import.meta.url), 'utf8');
  const examples = [...page.matchAll(/^curl [\d.:]+(\S+) -d '([^']*)' +# (.*)$/gm)];
  expect(examples.map(([, path]) => path)).toEqual(expect.arrayContaining(page.match(/(?<=`)\/v1\/[\w/]+/g)));

  const cluster = await ProcessCluster.start({ members: 1, proxied: false, flags: [etcdRevisions] });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  let lockId = '';
  for (const [, path, template, expected] of examples) {
    const body = template.replace('"id":"ID"', `"id":"${lockId}"`);
    const response = await fetch(`http://${cluster.endpoints[0]}${path}`, { method: 'POST', body });
    let text = '';
    for await (const chunk of response.body) {
      text += Buffer.from(chunk);
      if (text.includes(expected)) break;
    }
    expect(text, path).toContain(expected);
    if (path.endsWith('/acquire')) lockId = JSON.parse(text).id;
  }
});

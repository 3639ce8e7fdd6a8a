/**
 * The console in a real Chromium, on a cluster of three: what a person sees when a lease ends, the leader dies and users come. Pictures are
 * kept in `.cache/console`, in both themes and widths.
 * @module-tag slow
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import type { MemberProcess } from '../../cluster/member-process.ts';
import { Browser, findChromium, type Tab } from './browser.ts';

const program = findChromium();
const pictures = fileURLToPath(new URL('../../.cache/console/', import.meta.url));
/** Looks like markup, and must stay text. */
const key = '<img src=x onerror=alert(1)>';

describe('the console', () => {
  let cluster: ProcessCluster;
  let browser: Browser;
  let leader: MemberProcess;
  let follower: MemberProcess;
  let tab: Tab;

  beforeAll(async () => {
    if (program === undefined) return;
    browser = new Browser(program);
    cluster = await ProcessCluster.start({ proxied: false });
    await cluster.ready(60_000);
    leader = await cluster.leader();
    follower = cluster.members.find((member) => member !== leader) as MemberProcess;
    tab = await browser.open(`http://${follower.endpoint}/console`, 1280, 900);
  });
  beforeEach((context) => {
    if (program === undefined) context.skip('there is no chromium on the PATH, nor in CHROMIUM');
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  const ask = async <T>(path: string, body: object): Promise<T> => {
    const answer = await fetch(`http://${follower.endpoint}${path}`, { method: 'POST', body: JSON.stringify(body) });
    return (await answer.json()) as T;
  };
  const says = (selector: string, text: string): Promise<void> =>
    tab.until(`document.querySelector('${selector}')?.innerText.includes(${JSON.stringify(text)})`);

  const search = (name: string): Promise<void> =>
    tab.run(
      `document.getElementById('why-name').value = ${JSON.stringify(name)}; document.getElementById('why-form').requestSubmit()`,
    );

  /** In both themes and widths. */
  const keepPictures = async (name: string): Promise<void> => {
    mkdirSync(pictures, { recursive: true });
    for (const theme of ['light', 'dark'] as const) {
      for (const width of [1280, 390]) {
        await tab.theme(theme);
        await tab.size(width, 844);
        expect(await tab.run<number>('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
        writeFileSync(join(pictures, `${name}-${theme}-${width}.png`), await tab.picture());
      }
    }
  };

  test('members and leases are there, and a lease that ends is told of with its keys, as text', async () => {
    await says('#summary', `3 of 3 members answer, ${leader.name} leads`);
    const { ID } = await ask<{ ID: string }>('/v3/lease/grant', { TTL: 2 });
    await ask('/v3/kv/put', { key: btoa(key), value: btoa('x'), lease: ID });
    await ask('/v3/lease/grant', { TTL: 60, ID: 0xa1 });
    await ask('/v3/kv/put', { key: btoa('invoice/a1'), lease: 0xa1 });
    const txn = { success: [{ request_put: { key: btoa('cache/42'), lease: 0xa2 } }] };
    await ask('/v1/kv/txn', { txn, leases: [{ id: 0xa2, ttl_ms: 60_000 }] });
    await says('#leases', key);
    await says('#leases', 'cache/42');
    await ask('/v3/lease/revoke', { ID: 0xa1 });
    await ask('/v3/kv/deleterange', { key: btoa('cache/42') });
    await says('#events', `Gone: ${key}. Nobody renewed the lease for 2 s`);
    await says('#events li:has(.expired)', key);
    await says('#events li:has(.revoked)', 'invoice/a1');
    await says('#events li:has(.deleted)', 'cache/42');
  });

  test('the search tells of a key, a lease and a lock, from all members, also after a compaction', async () => {
    await search(key);
    await says('#why', 'of 2 s expired at');
    await search('a1');
    await says('#why', 'of 60 s was revoked at');
    await search('nobody');
    await says('#why', 'no such lease, and no key of that name');
    await fetch(`http://${leader.endpoint}/v3/lease/grant`, { method: 'POST', body: '{"TTL":600,"ID":163}' });
    const { header } = await ask<{ header: { revision: string } }>('/v3/kv/put', {
      key: btoa('invoice/a3'),
      lease: 0xa3,
    });
    await ask('/v3/kv/compaction', { revision: header.revision });
    await search('invoice');
    await says('#why', 'holds it since before the last compaction');
    await says('#why', `through ${leader.name}`);
  });

  test('a freeze of the leases stands above all, and counts down', async () => {
    await ask('/v1/lease/freeze', { for_ms: 1_200_000, why: 'new switch' });
    await says('#frozen', 'none runs out for another 19 min 5');
    await says('#events', 'the leases are frozen');
    await search('invoice');
    await says('#why', 'no lease runs out, renewed or not');
    await keepPictures('frozen');
    await ask('/v1/lease/freeze', {});
    await tab.until("document.getElementById('frozen').hidden");
    await search('invoice');
    await says('#why', 'no lease ran out for');
  });

  test('the leader dies: the page says who leads, and why that changed', async () => {
    for (const TTL of [20, 45, 90, 600, 7_200]) {
      const { ID } = await ask<{ ID: string }>('/v3/lease/grant', { TTL });
      for (const name of ['a', 'b']) await ask('/v3/kv/put', { key: btoa(`workers/${TTL}/${name}`), lease: ID });
    }
    leader.signal('SIGKILL');
    await says('#summary', '2 of 3 members answer');
    await says('#events', 'the connection to it broke');
    const next = await cluster.leader();
    await says('#summary', `${next.name} leads`);
    await says('#members', 'no answer');
  });

  test('nothing is cut off in either theme, wide or narrow, and the browser has no complaint', async () => {
    await keepPictures('leader-died');
    expect(tab.complaints).toEqual([]);
  });

  test('the member that served the page dies: another one answers it, until the first is back', async () => {
    leader.start();
    await cluster.ready(60_000);
    await says('#summary', '3 of 3 members answer');
    await follower.stop('SIGKILL');
    await says('#trouble', `${follower.name} does not answer. Until it does, this page asks n`);
    await says('#summary', '2 of 3 members answer');
    await says('#leases', 'workers/7200/a');
    await search('invoice');
    await says('#why', 'does not answer');
    await keepPictures('own-member-died');
    follower.start();
    await cluster.ready(60_000);
    await tab.until("document.getElementById('trouble').hidden");
    await says('#summary', '3 of 3 members answer');
  });

  test('with users it asks who looks, and says what that user may not see', async () => {
    const signIn = (name: string, password: string): Promise<void> =>
      tab.run(`{
        const form = document.getElementById('sign-in');
        form.elements.name.value = ${JSON.stringify(name)};
        form.elements.password.value = ${JSON.stringify(password)};
        form.requestSubmit();
      }`);
    for (const name of ['root', 'app']) await ask('/v3/auth/user/add', { name, password: `${name}-secret` });
    await ask('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await ask('/v3/auth/enable', {});
    await tab.until("!document.getElementById('sign-in').hidden");
    await signIn('app', 'wrong');
    await says('#refusal', 'authentication failed');
    await signIn('app', 'app-secret');
    await says('#leases-note', 'You may not read the keys');
    await says('#events-note', 'root alone');
    expect(await tab.run("document.getElementById('why').textContent")).toBe('');
    await search('invoice');
    await says('#why-note', 'permission denied');
    await tab.run("document.getElementById('leave').click()");
    await tab.until("!document.getElementById('sign-in').hidden");
    await signIn('root', 'root-secret');
    await tab.until("!document.getElementById('view').hidden");
    await search('invoice');
    await says('#why', 'lives');
    await says('#leases', 'workers/7200/a');
    expect(await tab.run('JSON.stringify([localStorage.length, sessionStorage.length, document.cookie])')).toBe(
      '[0,0,""]',
    );
  });
});

/** Tests the web console's static files, Content Security Policy and access rules. Needs `npm run build`. */
import { readFileSync } from 'node:fs';
import { afterEach, describe, expect, test } from 'vitest';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { internalCaller } from '../../../../src/core/store/commands/caller.ts';
import { createMetricsListener } from '../../../../src/server/api/gateway/client-port.ts';
import { Metrics } from '../../../../src/server/metrics/metrics.ts';
import { FakeMember } from '../fake-member.ts';
import { Fixture } from '../wire-client.ts';
import { httpRequest } from './http-client.ts';

const files = ['/console', '/console/page.js', '/console/page.css', '/console/icon.svg'];
let fixture: Fixture | undefined;
afterEach(async () => {
  await fixture?.stop();
  fixture = undefined;
});

const get = (port: number, path: string, method = 'GET') => httpRequest(port, path, '', { method });

test('the CSP of every file forbids other origins, inline code and framing', async () => {
  fixture = await Fixture.start();
  for (const path of files) {
    const { status, headers, body } = await get(fixture.port, path);
    expect([status, body.length > 100], path).toEqual([200, true]);
    const policy = String(headers['content-security-policy']).split('; ');
    const members = 'connect-src http: https:';
    expect(policy).toEqual(expect.arrayContaining(["default-src 'none'", "frame-ancestors 'none'", members]));
    expect(policy.filter((rule) => rule !== members && /unsafe|http|\*|data:/.test(rule))).toEqual([]);
    expect(headers).toMatchObject({ 'x-frame-options': 'DENY', 'x-content-type-options': 'nosniff' });
    expect(headers['access-control-allow-origin']).toBeUndefined();
    expect((await get(fixture.port, path, 'HEAD')).status).toBe(200);
    expect((await get(fixture.port, path, 'POST')).status).toBe(405);
  }
  for (const path of ['/console//', '/console/page.ts', '/console/x/page.js', '/console/..%2fbin%2fleasehold.js']) {
    expect((await get(fixture.port, path)).status, path).toBe(404);
  }
});

test("/console/ leads to the console, and so does / for a browser; other clients get etcd's 404 for /", async () => {
  fixture = await Fixture.start();
  const { port } = fixture;
  const answer = async (path: string, accept: string, method = 'GET') => {
    const { status, headers } = await httpRequest(port, path, '', { method, headers: { accept } });
    return [status, headers.location];
  };
  expect(await answer('/console/', '*/*')).toEqual([302, '/console']);
  expect(await answer('/', 'text/html,*/*;q=0.8')).toEqual([302, '/console']);
  expect(await answer('/', '*/*')).toEqual([404, undefined]);
  expect(await answer('/', 'text/html', 'POST')).toEqual([404, undefined]);
});

test('the page references only its own files, and has no inline script or style', () => {
  const page = readFileSync(new URL('../../../../src/tools/console/page.html', import.meta.url), 'utf8');
  const named = [...page.matchAll(/(?:href|src)="([^"#]*)"/g)].map(([, path]) => path);
  expect(named.sort()).toEqual(files.slice(1).sort());
  expect(page).not.toMatch(/style=|<style|\son\w+=|<script[^>]*>[^<]/);
});

describe('the console is not served', () => {
  test.each([
    ['if it is switched off', { console: false }],
    ['without the JSON gateway', { gateway: false }],
  ])('%s', async (_, options) => {
    fixture = await Fixture.start(options);
    for (const path of [...files, '/console/']) expect((await get(fixture.port, path)).status).toBe(404);
  });

  test('on the metrics listener', async () => {
    const listener = createMetricsListener({
      member: new FakeMember(),
      metrics: new Metrics(),
      onBug: () => undefined,
    });
    const { port } = await listener.listen('127.0.0.1', 0);
    expect([(await get(port, '/health')).status, (await get(port, '/console')).status]).toEqual([200, 404]);
    await listener.close(50);
  });
});

test('with authentication enabled, the page is public but its API requests are rejected', async () => {
  fixture = await Fixture.start();
  const { member, port } = fixture;
  const change = (...[action, fields]: Parameters<typeof authChange>): void =>
    void member.apply(authChange(action, fields), internalCaller);
  change('addUser', { user: 'root' });
  change('grantRole', { user: 'root', role: 'root' });
  change('enable', { secret: Buffer.from('key') });
  expect((await get(port, '/console')).status).toBe(200);
  for (const path of ['/v1/cluster/look', '/v1/lease/soonest']) {
    const { status, body } = await httpRequest(port, path, '{}');
    expect([status, JSON.parse(body)]).toMatchObject([400, { message: 'etcdserver: user name is empty' }]);
  }
});

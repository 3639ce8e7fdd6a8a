/** Where the tool looks for a cluster, who it says it is, and how it reads flags. */
import { expect, it } from 'vitest';
import { credentials, discoveredEndpoints, givenEndpoints } from '../../src/cli/endpoints.ts';
import { readLine } from '../../src/cli/flags.ts';
import { everywhere, Values } from '../../src/cli/global-flags.ts';
import { parseEndpoint } from '../../src/client/transport/endpoint.ts';

const valuesOf = (...argv: string[]) => new Values([], readLine(argv, everywhere).flags, {});

it('endpoints: several flags, blanks, quotes, empty ones', () => {
  const argv = ['--endpoints', ' h:1 , http://g:2/,', '--endpoints="[::1]:3",unix:///s'];
  expect(givenEndpoints(valuesOf(...argv))).toEqual(['h:1', 'http://g:2/', '[::1]:3', 'unix:///s']);
});

it('endpoints that DNS names', async () => {
  const asked: string[] = [];
  const resolve = async (name: string) => {
    asked.push(name);
    if (name.includes('none')) throw new Error(`querySrv ENOTFOUND ${name}`);
    return [{ name: 'm1.example.', port: 2379 }];
  };
  expect(await discoveredEndpoints(valuesOf('-d', 'example'), resolve)).toEqual([
    'https://m1.example:2379',
    'http://m1.example:2379',
  ]);
  await discoveredEndpoints(valuesOf('-dexample', '--discovery-srv-name=blue'), resolve);
  expect(asked).toEqual([
    '_etcd-client-ssl._tcp.example',
    '_etcd-client._tcp.example',
    '_etcd-client-ssl-blue._tcp.example',
    '_etcd-client-blue._tcp.example',
  ]);
  await expect(discoveredEndpoints(valuesOf('-d=none'), resolve)).rejects.toThrow(/ENOTFOUND.*--endpoints/);
});

it('--insecure-discovery=false ignores SRV records without TLS', async () => {
  const values = valuesOf('-d', 'example', '--insecure-discovery=false');
  expect(await discoveredEndpoints(values, async () => [{ name: 'm1', port: 1 }])).toEqual(['https://m1:1']);
});

it.each([':2379', 'http://:2379', 'https://:2379/'])('the endpoint %s means localhost', (endpoint) => {
  expect(givenEndpoints(valuesOf('--endpoints', endpoint))).toEqual([endpoint]);
  expect(parseEndpoint(endpoint, false).target).toBe('localhost:2379');
});

it('who asks', async () => {
  const secret = async (prompt: string) => `typed at ${prompt}`;
  const who = (user: string, password = '', token = '') => credentials({ user, password, token }, secret);
  expect(await who('')).toBeUndefined();
  expect(await who('anna:a:b')).toEqual({ user: 'anna', password: 'a:b' });
  expect(await who('anna:x', 'y')).toEqual({ user: 'anna:x', password: 'y' });
  expect(await who('anna')).toEqual({ user: 'anna', password: 'typed at Password: ' });
  expect(await who('', '', 'jwt')).toEqual({ token: 'jwt' });
});

it('flags in all forms', () => {
  const line = readLine(['-wjson', 'a', '--hex', '-w=table', '--user', 'x', '--', '-w', 'b'], everywhere);
  expect([...line.flags]).toEqual([
    ['write-out', 'table'],
    ['hex', 'true'],
    ['user', 'x'],
  ]);
  expect([line.args, line.behindDashes]).toEqual([['a', '-w', 'b'], 2]);
});

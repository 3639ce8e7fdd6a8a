/** Tests how leasectl parses endpoints, credentials and flags. */
import { expect, it } from 'vitest';
import { parseEndpoint } from '../../../src/client/transport/endpoint.ts';
import { discoverEndpoints, parseEndpoints, resolveCredentials } from '../../../src/tools/cli/endpoints.ts';
import { parseCommandLine } from '../../../src/tools/cli/flags.ts';
import { allGlobalFlags, FlagValues } from '../../../src/tools/cli/global-flags.ts';

const parseFlags = (...argv: string[]) => new FlagValues([], parseCommandLine(argv, allGlobalFlags).flags, {});

it('parses repeated --endpoints flags with spaces, quotes and empty items', () => {
  const argv = ['--endpoints', ' h:1 , http://g:2/,', '--endpoints="[::1]:3",unix:///s'];
  expect(parseEndpoints(parseFlags(...argv))).toEqual(['h:1', 'http://g:2/', '[::1]:3', 'unix:///s']);
});

it('discovers endpoints from SRV records', async () => {
  const queried: string[] = [];
  const resolve = async (name: string) => {
    queried.push(name);
    if (name.includes('none')) throw new Error(`querySrv ENOTFOUND ${name}`);
    return [{ name: 'm1.example.', port: 2379 }];
  };
  expect(await discoverEndpoints(parseFlags('-d', 'example'), resolve)).toEqual([
    'https://m1.example:2379',
    'http://m1.example:2379',
  ]);
  await discoverEndpoints(parseFlags('-dexample', '--discovery-srv-name=blue'), resolve);
  expect(queried).toEqual([
    '_etcd-client-ssl._tcp.example',
    '_etcd-client._tcp.example',
    '_etcd-client-ssl-blue._tcp.example',
    '_etcd-client-blue._tcp.example',
  ]);
  await expect(discoverEndpoints(parseFlags('-d=none'), resolve)).rejects.toThrow(/ENOTFOUND.*--endpoints/);
});

it('--insecure-discovery=false ignores SRV records without TLS', async () => {
  const values = parseFlags('-d', 'example', '--insecure-discovery=false');
  expect(await discoverEndpoints(values, async () => [{ name: 'm1', port: 1 }])).toEqual(['https://m1:1']);
});

it.each([':2379', 'http://:2379', 'https://:2379/'])('the endpoint %s means localhost', (endpoint) => {
  expect(parseEndpoints(parseFlags('--endpoints', endpoint))).toEqual([endpoint]);
  expect(parseEndpoint(endpoint, false).target).toBe('localhost:2379');
});

it('resolves credentials from flags or a prompt', async () => {
  const secret = async (prompt: string) => `typed at ${prompt}`;
  const resolve = (user: string, password = '', token = '') => resolveCredentials({ user, password, token }, secret);
  expect(await resolve('')).toBeUndefined();
  expect(await resolve('anna:a:b')).toEqual({ user: 'anna', password: 'a:b' });
  expect(await resolve('anna:x', 'y')).toEqual({ user: 'anna:x', password: 'y' });
  expect(await resolve('anna')).toEqual({ user: 'anna', password: 'typed at Password: ' });
  expect(await resolve('', '', 'jwt')).toEqual({ token: 'jwt' });
});

it('parses every form of flag', () => {
  const line = parseCommandLine(['-wjson', 'a', '--hex', '-w=table', '--user', 'x', '--', '-w', 'b'], allGlobalFlags);
  expect([...line.flags]).toEqual([
    ['write-out', 'table'],
    ['hex', 'true'],
    ['user', 'x'],
  ]);
  expect([line.args, line.argsAfterDashes]).toEqual([['a', '-w', 'b'], 2]);
});

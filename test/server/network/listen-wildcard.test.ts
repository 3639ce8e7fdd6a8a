/** Which address is bound for `0.0.0.0`. The listener is a fake, so that no port is opened beyond loopback. */
import { expect, test } from 'vitest';
import { parseListenUrls } from '../../../src/server/config/urls.ts';
import { listenAt } from '../../../src/server/network/listen.ts';
import { remoteHost } from '../../../src/transport/socket/remote-host.ts';

async function boundHosts({ metrics = '', ipv6Error = '' }) {
  const listenClientUrls = parseListenUrls('flag', 'http://0.0.0.0:2379');
  const all = {
    listenClientUrls,
    listenPeerUrls: [],
    listenClientHttpUrls: [],
    listenMetricsUrls: parseListenUrls('flag', metrics),
  };
  const hosts = [];
  const listen = async (host, port) => {
    if (host === '::' && ipv6Error !== '') throw Object.assign(new Error(ipv6Error), { code: ipv6Error });
    hosts.push(host);
    return port;
  };
  expect(await listenAt('flag', listenClientUrls[0], { listen }, all)).toEqual(['0.0.0.0:2379']);
  return hosts;
}

test.each([
  [{}, '::'],
  [{ metrics: 'http://[::1]:2381' }, '::'],
  [{ metrics: 'http://[::1]:2379' }, '0.0.0.0'],
  [{ ipv6Error: 'EAFNOSUPPORT' }, '0.0.0.0'],
])('with %j, 0.0.0.0 binds %s', async (options, host) => {
  expect(await boundHosts(options)).toEqual([host]);
});

test('a port that another process uses for IPv6 stops the start', async () => {
  await expect(boundHosts({ ipv6Error: 'EADDRINUSE' })).rejects.toThrow('is in use by another process');
});

test('an IPv4 client of a dual-stack listener keeps its IPv4 address', () => {
  const hosts = ['::ffff:127.0.0.1', '::1', undefined].map((remoteAddress) => remoteHost({ remoteAddress }));
  expect(hosts).toEqual(['127.0.0.1', '::1', undefined]);
});

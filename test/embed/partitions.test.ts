/** The proxies behind the option `partitions`, which run in an application's tests. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PeerLinks } from '../../src/platform/peer-links.ts';

test('a link keeps forwarding when fake timers set the clock back', { timeout: 5_000 }, async () => {
  const echo = createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(0, '127.0.0.1');
  await once(echo, 'listening');
  const links = await PeerLinks.between(
    ['a', 'b'].map((name) => ({ name, host: '127.0.0.1', port: echo.address().port })),
  );
  const socket = connect(links.dialPorts('a').get('b'), '127.0.0.1').on('error', () => {});
  onTestFinished(async () => {
    vi.useRealTimers();
    await links.close();
    echo.close();
  });
  for (const text of ['real', 'fake', 'still fake']) {
    if (text === 'fake') vi.useFakeTimers();
    socket.write(text);
    expect(String(await once(socket, 'data'))).toBe(text);
  }
});

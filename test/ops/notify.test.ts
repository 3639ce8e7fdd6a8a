/**
 * What systemd is told, and what the operator is told where it cannot be.
 * @module-tag slow
 */
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { until } from '../../cluster/poll.ts';
import { type DatagramSocket, notifier } from '../../src/ops/notify.ts';

const missing = (): DatagramSocket => {
  throw new Error('no such package');
};

test('nothing without NOTIFY_SOCKET', () => {
  notifier({}, { warn: () => expect.unreachable() }, missing)('READY=1');
  notifier({ NOTIFY_SOCKET: '' }, { warn: () => expect.unreachable() }, missing)('READY=1');
});

test('a datagram to the socket, also to an abstract one; one that fails is told once', () => {
  const sent: string[] = [];
  const warnings: string[] = [];
  const socket = (error?: Error) => (): DatagramSocket => ({
    on: () => {},
    sendTo: (bytes, offset, length, path, done) => {
      sent.push(`${path} ${bytes.toString('latin1', offset, offset + length)}`);
      done(error);
    },
    close: () => void sent.push('closed'),
  });
  const log = { warn: (line: string) => void warnings.push(line) };
  notifier({ NOTIFY_SOCKET: '/run/systemd/notify' }, log, socket())('READY=1');
  notifier({ NOTIFY_SOCKET: '@name' }, log, socket())('STOPPING=1');
  expect(sent).toEqual(['/run/systemd/notify READY=1', 'closed', '\0name STOPPING=1', 'closed']);
  expect(warnings).toEqual([]);
  const refused = notifier({ NOTIFY_SOCKET: '/gone' }, log, socket(new Error('ENOENT')));
  refused('READY=1');
  refused('STOPPING=1');
  expect(warnings).toEqual(['systemd cannot be told that this member serves; in its unit, write Type=exec']);
});

test('without the package systemd-notify says it; without that the remedy is named', async () => {
  const home = mkdtempSync(join(tmpdir(), 'leasehold-notify-'));
  const warnings: string[] = [];
  const log = { warn: (line: string) => void warnings.push(line) };
  writeFileSync(
    join(home, 'systemd-notify'),
    `#!/bin/sh\necho "$NOTIFY_SOCKET $1" > ${home}/told.new; mv ${home}/told.new ${home}/told\n`,
  );
  chmodSync(join(home, 'systemd-notify'), 0o755);
  const env = { NOTIFY_SOCKET: '/socket', PATH: `${home}:${process.env['PATH']}` };
  notifier(env, log, missing)('READY=1');
  await until(() => existsSync(join(home, 'told')));
  expect(readFileSync(join(home, 'told'), 'utf8')).toBe('/socket READY=1\n');
  notifier({ ...env, PATH: '/nowhere' }, log, missing)('READY=1');
  await until(() => warnings.some((line) => line.includes('Type=exec')));
  rmSync(home, { recursive: true });
});

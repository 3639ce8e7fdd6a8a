/**
 * Notifications to systemd, and the warnings if they fail.
 * @module-tag slow
 */
import { chmodSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { until } from '../../../cluster/launcher/poll.ts';
import { createNotifier, type DatagramSocket } from '../../../src/server/process/systemd.ts';
import { tempDir } from '../../support/temp.ts';

const missing = (): DatagramSocket => {
  throw new Error('no such package');
};

test('does nothing without NOTIFY_SOCKET', () => {
  createNotifier({}, { warn: () => expect.unreachable() }, missing)('READY=1');
  createNotifier({ NOTIFY_SOCKET: '' }, { warn: () => expect.unreachable() }, missing)('READY=1');
});

test('sends a datagram to a path or an abstract socket, and logs a failure once', () => {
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
  createNotifier({ NOTIFY_SOCKET: '/run/systemd/notify' }, log, socket())('READY=1');
  createNotifier({ NOTIFY_SOCKET: '@name' }, log, socket())('STOPPING=1');
  expect(sent).toEqual(['/run/systemd/notify READY=1', 'closed', '\0name STOPPING=1', 'closed']);
  expect(warnings).toEqual([]);
  const refused = createNotifier({ NOTIFY_SOCKET: '/gone' }, log, socket(new Error('ENOENT')));
  refused('READY=1');
  refused('STOPPING=1');
  expect(warnings).toEqual(['failed to notify systemd; set Type=exec in the unit']);
});

test('falls back to systemd-notify, and warns if that is missing too', async () => {
  const home = tempDir('leasehold-notify-');
  const warnings: string[] = [];
  const log = { warn: (line: string) => void warnings.push(line) };
  writeFileSync(
    join(home, 'systemd-notify'),
    `#!/bin/sh\necho "$NOTIFY_SOCKET $1" > ${home}/state.new; mv ${home}/state.new ${home}/state\n`,
  );
  chmodSync(join(home, 'systemd-notify'), 0o755);
  const env = { NOTIFY_SOCKET: '/socket', PATH: `${home}:${process.env['PATH']}` };
  createNotifier(env, log, missing)('READY=1');
  await until(() => existsSync(join(home, 'state')));
  expect(readFileSync(join(home, 'state'), 'utf8')).toBe('/socket READY=1\n');
  createNotifier({ ...env, PATH: '/nowhere' }, log, missing)('READY=1');
  await until(() => warnings.some((line) => line.includes('Type=exec')));
});

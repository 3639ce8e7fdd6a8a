/**
 * Runs a complete member in this process, to check retained memory and shutdown during startup.
 * @module-tag slow
 */
import { setImmediate as turn } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Applier } from '../../src/core/node/applier.ts';
import { StateMachine } from '../../src/core/state/state-machine.ts';
import { freePorts } from '../../src/platform/free-ports.ts';
import { type MemberConfig, readConfig } from '../../src/server/config/config.ts';
import { openLogDestinations } from '../../src/server/config/log-destinations.ts';
import { createLogger } from '../../src/server/log/logger.ts';
import * as peerPorts from '../../src/server/network/peer-port.ts';
import { runMember } from '../../src/server/run-member.ts';
import { WalReplay } from '../../src/storage/format/wal-replay.ts';
import { collectGarbage } from '../support/collect-garbage.ts';
import { tempDir } from '../support/temp.ts';

// Otherwise the shutdown deadline would exit the test process.
vi.mock('../../src/server/process/exit.ts', () => ({ exitImmediately: vi.fn() }));

const errorLog = createLogger('error', 'json', (formatReport) => openLogDestinations(['stderr'], formatReport));

async function singleMemberConfig(): Promise<MemberConfig> {
  const home = tempDir('leasehold-run-');
  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const urls = [`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`, `--listen-peer-urls=${peer}`];
  const read = readConfig([`--data-dir=${home}`, ...urls, `--initial-advertise-peer-urls=${peer}`], {});
  if (read.type !== 'run') throw new Error(JSON.stringify(read));
  return read.config;
}

test('only the node retains the state and entries loaded at startup', async () => {
  const config = await singleMemberConfig();
  // A spy would retain its arguments.
  const loaded = new Map<string, WeakRef<object>>();
  const [{ attach }, { finish }] = [Applier.prototype, WalReplay.prototype];
  Applier.prototype.attach = function (machine) {
    loaded.set('state', new WeakRef(machine));
    // As after a snapshot.
    return attach.call(this, new StateMachine());
  };
  WalReplay.prototype.finish = function () {
    const found = finish.call(this);
    if (found.type === 'log') loaded.set('entries', new WeakRef(found.loaded.entries));
    return found;
  };
  const stop = new AbortController();
  let ended = Promise.resolve(0);
  onTestFinished(async () => {
    stop.abort();
    await ended;
    Object.assign(Applier.prototype, { attach });
    Object.assign(WalReplay.prototype, { finish });
  });

  await new Promise<void>((ready) => {
    ended = runMember(config, errorLog, stop.signal, ready);
  });
  await turn();
  collectGarbage();
  expect([...loaded].map(([name, each]) => [name, each.deref() !== undefined])).toEqual([
    ['entries', false],
    ['state', false],
  ]);
});

test.for(['removed', 'stopped'])('a member that is %s during startup opens no client port', async (how) => {
  const stop = new AbortController();
  const { openPeerPort } = peerPorts;
  const opened = vi.spyOn(peerPorts, 'openPeerPort').mockImplementation(async (...args) => {
    const port = await openPeerPort(...args);
    return {
      ...port,
      start(booted, names, host) {
        port.start(booted, names, host);
        setImmediate(() => (how === 'removed' ? host.onRemoved() : stop.abort()));
      },
    };
  });
  onTestFinished(() => opened.mockRestore());
  const messages: string[] = [];
  const log = { ...errorLog, info: (message: string) => void messages.push(message) };
  expect(await runMember(await singleMemberConfig(), log, stop.signal)).toBe(0);
  expect(messages.filter((message) => /^(serving|start|stop)/.test(message))).toEqual(['stopping', 'stopped']);
});

/**
 * A whole member in this process, to see what stays in its memory and how a start ends.
 * @module-tag slow
 */
import { setImmediate as turn } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { freePorts } from '../../cluster/layout.ts';
import { Applier } from '../../src/node/applier.ts';
import { type MemberConfig, readConfig } from '../../src/ops/config.ts';
import { createLog } from '../../src/ops/log.ts';
import * as peerPorts from '../../src/server/peer-port.ts';
import { runMember } from '../../src/server/run-member.ts';
import { Machine } from '../../src/state/machine.ts';
import { WalRecovery } from '../../src/store/wal-recovery.ts';
import { collectGarbage } from '../support/collect-garbage.ts';
import { tempDir } from '../support/temp.ts';

// A stopped member expects its process to exit, and ends it five seconds later otherwise.
vi.mock('../../src/ops/end-process.ts', () => ({ endAtOnce: vi.fn() }));

async function loneMember(): Promise<MemberConfig> {
  const home = tempDir('leasehold-run-');
  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const urls = [`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`, `--listen-peer-urls=${peer}`];
  const read = readConfig([`--data-dir=${home}`, ...urls, `--initial-advertise-peer-urls=${peer}`], {});
  if (read.type !== 'run') throw new Error(JSON.stringify(read));
  return read.config;
}

test('only the node keeps the state and the entries that a member has started with', async () => {
  const config = await loneMember();
  // A spy would keep what it has seen.
  const loaded = new Map<string, WeakRef<object>>();
  const [{ fit }, { finish }] = [Applier.prototype, WalRecovery.prototype];
  Applier.prototype.fit = function (machine) {
    loaded.set('state', new WeakRef(machine));
    // As after a snapshot.
    return fit.call(this, new Machine());
  };
  WalRecovery.prototype.finish = function () {
    const found = finish.call(this);
    if (found.type === 'log') loaded.set('entries', new WeakRef(found.loaded.entries));
    return found;
  };
  const stop = new AbortController();
  let ended = Promise.resolve(0);
  onTestFinished(async () => {
    stop.abort();
    await ended;
    Object.assign(Applier.prototype, { fit });
    Object.assign(WalRecovery.prototype, { finish });
  });

  await new Promise<void>((ready) => {
    ended = runMember(config, createLog('error', 'json'), stop.signal, ready);
  });
  await turn();
  collectGarbage();
  expect([...loaded].map(([name, each]) => [name, each.deref() !== undefined])).toEqual([
    ['entries', false],
    ['state', false],
  ]);
});

test.for(['removed', 'told to stop'])(
  'a member that is %s in its first turns opens no port for clients',
  async (how) => {
    const stop = new AbortController();
    const { openPeers } = peerPorts;
    const opened = vi.spyOn(peerPorts, 'openPeers').mockImplementation(async (...given) => {
      const port = await openPeers(...given);
      return {
        ...port,
        start(booted, user) {
          port.start(booted, user);
          setImmediate(() => (how === 'removed' ? user.removed() : stop.abort()));
        },
      };
    });
    onTestFinished(() => opened.mockRestore());
    const said: string[] = [];
    const log = { ...createLog('error', 'json'), info: (words: string) => void said.push(words) };
    expect(await runMember(await loneMember(), log, stop.signal)).toBe(0);
    expect(said.filter((words) => /^(serving|start|stop)/.test(words))).toEqual(['stopping', 'stopped']);
  },
);

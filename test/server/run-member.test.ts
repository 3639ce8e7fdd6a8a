/** A whole member in this process, to see what stays in its memory. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../cluster/layout.ts';
import { Applier } from '../../src/node/applier.ts';
import { readConfig } from '../../src/ops/config.ts';
import { createLog } from '../../src/ops/log.ts';
import { runMember } from '../../src/server/run-member.ts';
import { Machine } from '../../src/state/machine.ts';
import { WalRecovery } from '../../src/store/wal-recovery.ts';
import { collectGarbage } from '../support/collect-garbage.ts';

test('only the node keeps the state and the entries that a member has started with', async () => {
  const home = mkdtempSync(join(tmpdir(), 'leasehold-run-'));
  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const urls = [`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`, `--listen-peer-urls=${peer}`];
  const read = readConfig([`--data-dir=${home}`, ...urls, `--initial-advertise-peer-urls=${peer}`], {});
  if (read.type !== 'run') throw new Error(JSON.stringify(read));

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
    rmSync(home, { recursive: true, force: true });
  });

  await new Promise<void>((ready) => {
    ended = runMember(read.config, createLog('error', 'json'), stop.signal, ready);
  });
  await turn();
  collectGarbage();
  expect([...loaded].map(([name, each]) => [name, each.deref() !== undefined])).toEqual([
    ['entries', false],
    ['state', false],
  ]);
});

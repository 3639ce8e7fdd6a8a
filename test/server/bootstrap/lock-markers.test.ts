/** What a new cluster learns of the locks that its predecessor on this machine held (S16). */
import { mkdtempSync, readdirSync, rmSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { LockMarkers } from '../../../src/server/bootstrap/lock-markers.ts';
import { commandEntry } from '../../core/node/harness.ts';
import { grant, leased, lock } from '../../core/node/recovery-scenarios.ts';

const at = (port, host = 'localhost') => [{ host, port }];
const everywhere = at(2379, '0.0.0.0');
const elsewhere = { dataDir: 'other', listenClientUrls: at(4000), listenPeerUrls: at(4001) };
const release = (id) => ({ type: 'deleteRange', key: lock(id).key, rangeEnd: Buffer.alloc(0), prevKv: false });

function prepareMachine() {
  const folder = mkdtempSync(join(tmpdir(), 'markers-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const urls = { listenClientUrls: at(2379), listenClientHttpUrls: [], listenPeerUrls: at(2380) };
  const defaults = { bumpRevisionIfNew: true, dataDir: 'data', initialCluster: [], ...urls };
  const start = (config = {}) => new LockMarkers({ ...defaults, ...config }, folder);
  const secondsLeft = (config) => Math.round(start(config).locksLeftMs() / 10_000) * 10;
  return { folder, start, secondsLeft };
}

function apply(markers, machine, ...commands) {
  for (const command of commands) {
    markers.onApplied(machine.apply(commandEntry(machine.appliedIndex + 1, 1, command, 2n, 1)), machine.lessor);
  }
  return machine;
}

test.each([
  [{}, false],
  [{ listenClientUrls: everywhere }, true],
  [{ listenClientHttpUrls: everywhere }, true],
  [{ listenPeerUrls: everywhere }, true],
  [{ listenClientUrls: everywhere, clusterFile: { contents: { member: {} }, peerUrls: new Map() } }, false],
])('with %j, a predecessor may have run elsewhere: %s', (config, expected) => {
  expect(prepareMachine().start(config).mayBeElsewhere).toBe(expected);
});

test('without a folder for the markers, a predecessor is assumed', () => {
  const { folder, start } = prepareMachine();
  rmSync(folder, { recursive: true });
  expect(start().mayBeElsewhere).toBe(true);
});

test('a held lock is marked at once, for a successor with the same directory, port or peers', () => {
  const { start, secondsLeft } = prepareMachine();
  apply(start(), new StateMachine(), grant(5n, 600_000), lock(5n));
  const peers = [{ peerUrls: ['http://127.0.0.1:2380'] }, { peerUrls: ['http://127.0.0.1:4001'] }];
  const successors = [{ dataDir: 'data' }, { listenClientUrls: at(2379) }, { initialCluster: peers }, {}];
  expect(successors.map((same) => secondsLeft({ ...elsewhere, ...same }))).toEqual([600, 600, 600, 0]);
  expect([secondsLeft({ recoveryWaitMs: 0 }), secondsLeft({ bumpRevisionIfNew: false })]).toEqual([0, 0]);
});

test('a local member leaves no write pending: for a longer TTL, a later time, or a lock after a deletion', () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => vi.useRealTimers());
  const { start, secondsLeft } = prepareMachine();
  const markers = start();
  const machine = apply(markers, new StateMachine(), grant(5n, 30_000), lock(5n), grant(6n, 600_000), lock(6n));
  expect(secondsLeft()).toBe(600);
  vi.advanceTimersByTime(100_000);
  void markers.update(machine, 0);
  expect(secondsLeft()).toBe(600);
  void markers.update(apply(markers, machine, release(5n), release(6n)), 0);
  expect(secondsLeft()).toBe(0);
  apply(markers, machine, lock(5n));
  expect(secondsLeft()).toBe(30);
});

test.each([{ listenClientUrls: everywhere }, { clusterFile: { contents: { member: {} }, peerUrls: new Map() } }])(
  'with %j, a member marks a lock without waiting for the disk',
  async (config) => {
    const { start, secondsLeft } = prepareMachine();
    apply(start(config), new StateMachine(), grant(5n, 600_000), lock(5n));
    expect(secondsLeft(config)).toBe(0);
    await expect.poll(() => secondsLeft(config)).toBe(600);
  },
);

test('a lock that arrives in a snapshot is marked', async () => {
  const { start, secondsLeft } = prepareMachine();
  const markers = start();
  await markers.update(new StateMachine(), 0);
  await markers.update(apply(start(elsewhere), new StateMachine(), grant(5n, 600_000), lock(5n)), 0);
  expect(secondsLeft()).toBe(600);
});

test("a member marks its lock also if another member's marker already lasts longer", async () => {
  const { start, secondsLeft } = prepareMachine();
  apply(start(elsewhere), new StateMachine(), grant(5n, 600_000), lock(5n));
  await expect.poll(() => secondsLeft(elsewhere)).toBe(600);
  const peers = [{ peerUrls: ['http://127.0.0.1:2380'] }, { peerUrls: ['http://127.0.0.1:4001'] }];
  apply(start({ initialCluster: peers }), new StateMachine(), grant(6n, 100_000), lock(6n));
  await expect.poll(() => secondsLeft({})).toBeGreaterThanOrEqual(100);
});

test('a key with a TTL, an idle session and a released lock leave no marker', async () => {
  const { folder, start, secondsLeft } = prepareMachine();
  const markers = start();
  const machine = apply(markers, new StateMachine(), grant(4n, 900_000), leased('worker/7', 4n));
  apply(markers, machine, grant(5n, 600_000), lock(5n), grant(6n, 30_000), lock(6n));
  await markers.update(apply(markers, machine, release(5n)), 0);
  expect(secondsLeft()).toBe(30);
  await markers.update(apply(markers, machine, release(6n)), 0);
  expect(readdirSync(folder)).toEqual([]);
});

test('a successor keeps the markers during its wait, and deletes them when that ends', async () => {
  const { folder, start, secondsLeft } = prepareMachine();
  const first = start();
  await first.update(apply(first, new StateMachine(), grant(5n, 600_000), lock(5n)), 0);
  const second = start();
  await second.update(new StateMachine(), 590_000);
  expect(secondsLeft()).toBe(590);
  await second.update(new StateMachine(), 0);
  expect(readdirSync(folder)).toEqual([]);
});

test('the markers of a process that crashed are deleted once they are over', async () => {
  const { folder, start } = prepareMachine();
  await start().update(new StateMachine(), 5_000);
  const [old, earlier] = [readdirSync(folder), new Date(Date.now() - 70_000)];
  for (const name of old) utimesSync(join(folder, name), earlier, earlier);
  await start(elsewhere).update(new StateMachine(), 5_000);
  await expect.poll(() => readdirSync(folder).filter((name) => old.includes(name))).toEqual([]);
});

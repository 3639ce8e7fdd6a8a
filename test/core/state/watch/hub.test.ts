import { expect, test, vi } from 'vitest';
import { watchCachedBatchBytesMax, watchRevisionsPerPullMax } from '../../../../src/base/limits.ts';
import { Prng } from '../../../../src/base/prng.ts';
import { runToCompletion, type Steps } from '../../../../src/base/steps.ts';
import { eventsPerPullMax } from '../../../../src/core/state/watch/event-reader.ts';
import { type PullResult, WatchHub, type WatchRejection } from '../../../../src/core/state/watch/hub.ts';
import { Watcher, type WatchSpec } from '../../../../src/core/state/watch/watcher.ts';
import { type EventView, type LargeRevisionEvents, toEventViews } from '../../../../src/core/store/mvcc/events.ts';
import { spec, TestHistory } from './test-history.ts';

function expectWatcher(result: Watcher | WatchRejection): Watcher {
  if (!(result instanceof Watcher)) throw new Error(`rejected: ${result.type}`);
  return result;
}

/** A watcher whose wakes are counted. */
function watch(hub: WatchHub, request: WatchSpec): { watcher: Watcher; wakes: () => number } {
  let wakes = 0;
  const watcher = expectWatcher(hub.watch(request, () => wakes++));
  return { watcher, wakes: () => wakes };
}

/** Returns the events of a pull, reading a large revision to completion. */
function pulledEvents(pulled: PullResult): readonly EventView[] {
  if (pulled.type === 'compacted') return [];
  return pulled.type === 'large' ? toEventViews(runToCompletion(pulled.steps)) : pulled.events;
}

/** Pulls until the watcher is synced, and returns `revision type key value` lines. */
function drain(hub: WatchHub, watcher: Watcher, bytesMax = 1e9): string[] {
  const lines: string[] = [];
  while (!hub.isSynced(watcher)) {
    const pulled = hub.pull(watcher, bytesMax);
    if (pulled.type === 'compacted') return [...lines, `compacted ${pulled.compacted}`];
    for (const { type, kv } of pulledEvents(pulled)) {
      lines.push(`${kv.modRevision} ${type} ${Buffer.from(kv.key)} ${Buffer.from(kv.value)}`);
    }
  }
  return lines;
}

test('the hub counts unsynced watchers, and clears the event cache only when there are none', () => {
  const history = new TestHistory();
  const clearEventCache = vi.spyOn(history, 'clearEventCache');
  const hub = new WatchHub(history);
  const prng = new Prng(7, 'lagging');
  const watchers: Watcher[] = [];
  const append = (): void => void history.write({ type: 'put', key: prng.pick(['a', 'b']), value: '' });
  for (let step = 0; step < 500; step++) {
    const choice = prng.below(8);
    const { unsyncedCount } = hub;
    clearEventCache.mockClear();
    if (choice === 0) watchers.push(watch(hub, spec('a', '', { startRevision: prng.pick([0, hub.revision]) })).watcher);
    else if (choice === 1) for (const watcher of watchers.splice(0, 1)) for (const _ of [1, 2]) hub.cancel(watcher);
    else if (choice < 5) for (const watcher of watchers.filter(() => prng.chance(0.8))) drain(hub, watcher);
    else {
      append();
      if (choice === 5) hub.replaceHistory(history);
      else hub.advance();
    }
    expect(clearEventCache).toHaveBeenCalledTimes(Number(choice > 5 && unsyncedCount === 0 && watchers.length > 0));
    expect(hub.unsyncedCount).toBe(watchers.filter((watcher) => !hub.isSynced(watcher)).length);
  }
});

test('W11: a new watcher gets only later matching events, and is woken once per backlog', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  history.write({ type: 'put', key: 'a', value: 'old' });
  hub.advance();
  const { watcher, wakes } = watch(hub, spec('a'));
  expect(hub.isSynced(watcher)).toBe(true);
  history.write({ type: 'put', key: 'b' });
  hub.advance();
  expect(wakes()).toBe(0);
  history.write({ type: 'put', key: 'a', value: '1' });
  history.write({ type: 'put', key: 'a', value: '2' });
  hub.advance();
  history.write({ type: 'delete', key: 'a' });
  hub.advance();
  expect(wakes()).toBe(1);
  expect(drain(hub, watcher)).toEqual(['4 put a 1', '5 put a 2', '6 delete a ']);
  history.write({ type: 'put', key: 'a', value: '3' });
  hub.advance();
  expect(wakes()).toBe(2);
  expect(drain(hub, watcher)).toEqual(['7 put a 3']);
});

test('a watch made between an apply and the advance starts after that apply', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  history.write({ type: 'put', key: 'a', value: 'applied' });
  const { watcher, wakes } = watch(hub, spec('a'));
  hub.advance();
  expect(wakes()).toBe(0);
  expect(drain(hub, watcher)).toEqual([]);
});

test('W5: a start in the past is read from memory; W10: a future start delivers nothing earlier', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  for (let i = 2; i <= 6; i++) history.write({ type: 'put', key: 'a', value: `${i}` });
  hub.advance();
  const past = watch(hub, spec('a', '', { startRevision: 4 }));
  expect(hub.isSynced(past.watcher)).toBe(false);
  expect(drain(hub, past.watcher)).toEqual(['4 put a 4', '5 put a 5', '6 put a 6']);
  const future = watch(hub, spec('a', '', { startRevision: 9 }));
  expect(hub.isSynced(future.watcher)).toBe(true);
  for (let i = 7; i <= 10; i++) {
    history.write({ type: 'put', key: 'a', value: `${i}` });
    hub.advance();
    expect(future.wakes()).toBe(i < 9 ? 0 : 1);
  }
  expect(drain(hub, future.watcher)).toEqual(['9 put a 9', '10 put a 10']);
});

test('W4: a revision is delivered whole, however small the pull', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  const { watcher } = watch(hub, spec('k', 'l'));
  history.write({ type: 'put', key: 'k1' }, { type: 'put', key: 'k2' }, { type: 'delete', key: 'k1' });
  history.write({ type: 'put', key: 'k3' });
  hub.advance();
  const first = hub.pull(watcher, 1);
  expect(first).toMatchObject({ type: 'events', revision: 2 });
  expect(first.type === 'events' && first.events.length).toBe(3);
  expect(hub.isSynced(watcher)).toBe(false);
  expect(hub.pull(watcher, 1)).toMatchObject({ type: 'events', revision: 3 });
  expect(hub.isSynced(watcher)).toBe(true);
});

test('W7, W8: filtered events neither are delivered nor wake, and prev_kv is sent only on request', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  const noPut = watch(hub, spec('a', '', { noPut: true }));
  const noDelete = watch(hub, spec('a', '', { noDelete: true, prevKv: true }));
  history.write({ type: 'put', key: 'a', value: '1' });
  history.write({ type: 'put', key: 'a', value: '2' });
  hub.advance();
  expect(noPut.wakes()).toBe(0);
  const pulled = hub.pull(noDelete.watcher, 1e6);
  expect(
    pulled.type === 'events' &&
      pulled.events.map((event) => event.prevKv && Buffer.from(event.prevKv.value).toString()),
  ).toEqual([undefined, '1']);
  history.write({ type: 'delete', key: 'a' });
  hub.advance();
  expect(noDelete.wakes()).toBe(1);
  const deletes = hub.pull(noPut.watcher, 1e6);
  expect(deletes.type === 'events' && deletes.events).toMatchObject([{ type: 'delete', prevKv: undefined }]);
});

test('W9: compaction rejects an older start and cancels a slow watcher, but does not affect an idle one', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  const slow = watch(hub, spec('a'));
  const idle = watch(hub, spec('z'));
  for (let i = 2; i <= 9; i++) history.write({ type: 'put', key: 'a', value: `${i}` });
  hub.advance();
  history.compact(6);
  expect(hub.watch(spec('a', '', { startRevision: 5 }), () => {})).toEqual({ type: 'compacted', compacted: 6 });
  expect(drain(hub, slow.watcher)).toEqual(['compacted 6']);
  expect(drain(hub, expectWatcher(hub.watch(spec('a', '', { startRevision: 6 }), () => {})))[0]).toBe('6 put a 6');
  history.write({ type: 'put', key: 'z', value: 'new' });
  hub.advance();
  expect(drain(hub, idle.watcher)).toEqual(['10 put z new']);
});

test('an empty range is rejected, and cancel is idempotent', () => {
  const hub = new WatchHub(new TestHistory());
  expect(hub.watch(spec('b', 'a'), () => {})).toEqual({ type: 'emptyRange' });
  expect(hub.watch(spec('b', 'b'), () => {})).toEqual({ type: 'emptyRange' });
  const first = expectWatcher(hub.watch(spec('a'), () => {}));
  expectWatcher(hub.watch(spec('a', '\0'), () => {}));
  hub.cancel(first);
  hub.cancel(first);
  expect(hub.count).toBe(1);
  expectWatcher(hub.watch(spec('a'), () => {}));
  expect(() => hub.pull(first, 1)).toThrow('W10');
});

test('W7–W9, W12: only identical watchers share a batch, and not across a compaction or snapshot', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  history.write({ type: 'put', key: 'a', value: '1' });
  hub.advance();
  const alike = [watch(hub, spec('a', 'c')), watch(hub, spec('a', 'c')), watch(hub, spec('a', 'c'))];
  const others = [spec('a', 'd'), { ...spec('a', 'c'), prevKv: true }, { ...spec('a', 'c'), noDelete: true }];
  const unlike = others.map((other) => watch(hub, other));
  const read = ({ watcher }: { readonly watcher: Watcher }, bytesMax = 1e9): readonly EventView[] => {
    const pulled = hub.pull(watcher, bytesMax);
    if (pulled.type !== 'events') throw new Error(pulled.type);
    return pulled.events;
  };
  const put = (value: string): void => {
    history.write({ type: 'put', key: 'a', value });
    hub.advance();
  };
  const [first, second, third] = alike as [(typeof alike)[0], (typeof alike)[0], (typeof alike)[0]];
  put('2');
  const events = read(first);
  expect(events).toHaveLength(1);
  expect(read(second)).toBe(events);
  for (const other of unlike) expect(read(other)).not.toBe(events);
  // The cache misses after a different read, for a different start revision, and for a different size.
  expect(read(third)).toEqual(events);
  put('3');
  read(first);
  put('4');
  expect(read(second).map(({ kv }) => kv.modRevision)).toEqual([4, 5]);
  expect(read(third, 1).map(({ kv }) => kv.modRevision)).toEqual([4]);
  read(first);
  read(third);
  put('5');
  const before = read(first);
  history.compact(6);
  expect(read(second)).not.toBe(before);
  hub.replaceHistory(history.copy());
  expect(read(third)).not.toBe(before);
});

test('W4, W8: a large revision is read in steps and yields the same events', () => {
  const history = new TestHistory();
  const [hub, plain] = [new WatchHub(history), new WatchHub(history)];
  hub.scansPerStep = 3;
  const specs = [
    spec('k', 'l', { prevKv: true }),
    spec('k', 'l', { noDelete: true }),
    spec('k5'),
    spec('k5', '', { prevKv: true }),
    spec('k3', 'k6'),
    spec('x', '\0'),
    spec('k', 'l', { startRevision: 2 }),
  ];
  const watched = specs.map((each) => ({ slow: watch(hub, each), quick: watch(plain, each) }));
  const keys = Array.from({ length: 10 }, (_, at) => `k${at}`);
  history.write(...keys.map((key) => ({ type: 'put' as const, key, value: `of ${key}` })));
  for (const each of [hub, plain]) each.advance();
  history.write({ type: 'put', key: 'x' });
  history.write(...keys.map((key) => ({ type: key === 'k2' ? ('put' as const) : ('delete' as const), key })));
  for (const each of [hub, plain]) each.advance();
  let long = 0;
  for (const [at, { slow, quick }] of watched.entries()) {
    const read = (from: WatchHub, { watcher }: { readonly watcher: Watcher }): readonly EventView[] => {
      const events: EventView[] = [];
      while (!from.isSynced(watcher)) {
        const pulled = from.pull(watcher, 1e9);
        if (pulled.type === 'large') long++;
        events.push(...pulledEvents(pulled));
      }
      return events;
    };
    expect(slow.wakes(), `watch ${at}`).toBe(quick.wakes());
    expect(read(hub, slow), `watch ${at}`).toEqual(read(plain, quick));
  }
  // A watcher with few matches in the revision that woke it reads them in one step.
  expect(long).toBeGreaterThan(4);
  expect(hub.delivered).toBe(plain.delivered);
});

test('W2, W3: a watcher added and pulled while the hub advances gets each event once', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  hub.scansPerStep = 1;
  const other = watch(hub, spec('a', 'z'));
  history.write({ type: 'put', key: 'a' }, { type: 'put', key: 'b' }, { type: 'put', key: 'c' });
  const advancing = hub.advanceInSteps();
  advancing.next();
  const { watcher, wakes } = watch(hub, spec('a', 'z', { startRevision: 2 }));
  const late = watch(hub, spec('a', 'z'));
  expect(drain(hub, watcher)).toEqual(['2 put a ', '2 put b ', '2 put c ']);
  expect(hub.isSynced(other.watcher)).toBe(true);
  expect(hub.revision).toBe(1);
  runToCompletion(advancing);
  expect([wakes(), late.wakes(), other.wakes()]).toEqual([0, 0, 1]);
  expect([drain(hub, watcher), drain(hub, late.watcher)]).toEqual([[], []]);
  expect(drain(hub, other.watcher)).toEqual(['2 put a ', '2 put b ', '2 put c ']);
});

test('W12: a large batch is not cached', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  hub.advance();
  const [first, second] = [watch(hub, spec('a')), watch(hub, spec('a'))];
  const putAndPull = (bytes: number): readonly (readonly EventView[])[] => {
    history.write({ type: 'put', key: 'a', value: 'v'.repeat(bytes) });
    hub.advance();
    return [first, second].map(({ watcher }) => {
      const pulled = hub.pull(watcher, 1);
      return pulled.type === 'events' ? pulled.events : [];
    });
  };
  const [short, sameShort] = putAndPull(watchCachedBatchBytesMax / 2);
  expect(sameShort).toBe(short);
  const [long, otherLong] = putAndPull(watchCachedBatchBytesMax);
  expect(otherLong).toEqual(long);
  expect(otherLong).not.toBe(long);
});

test('one pull reads a bounded number of revisions', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  for (let i = 0; i < watchRevisionsPerPullMax + 10; i++) history.write({ type: 'put', key: 'a' });
  history.write({ type: 'delete', key: 'a' });
  hub.advance();
  const { watcher } = watch(hub, spec('a', '', { startRevision: 2, noPut: true }));
  const first = hub.pull(watcher, 1e9);
  expect(first).toEqual({ type: 'events', revision: watchRevisionsPerPullMax + 1, events: [] });
  expect(hub.isSynced(watcher)).toBe(false);
  expect(drain(hub, watcher)).toEqual([`${history.revision} delete a `]);
});

test.each([
  ['a key', (name: string) => spec(`${name}/1`, '', { startRevision: 2 })],
  ['a small prefix', (name: string) => spec(`${name}/`, `${name}0`, { startRevision: 2 })],
])('watchers of %s each that are far behind read only the revisions that changed it', (_, specOf) => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  const names = Array.from({ length: 300 }, (_, at) => `name${at}`);
  for (const type of ['put', 'delete'] as const) for (const name of names) history.write({ type, key: `${name}/1` });
  hub.advance();
  const eventsAt = vi.spyOn(history, 'eventsAt');
  for (const [at, name] of names.entries()) {
    const expected = [`${2 + at} put ${name}/1 `, `${2 + names.length + at} delete ${name}/1 `];
    expect(drain(hub, watch(hub, specOf(name)).watcher)).toEqual(expected);
  }
  expect(eventsAt.mock.calls.length).toBe(2 * names.length);
});

test('one pull has a bounded number of small events', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  for (let i = 0; i < eventsPerPullMax + 10; i++) history.write({ type: 'put', key: 'a', value: 'x' });
  hub.advance();
  const { watcher } = watch(hub, spec('a', '', { startRevision: 2 }));
  expect(hub.pull(watcher, 1e9)).toMatchObject({ revision: eventsPerPullMax + 1 });
  expect(drain(hub, watcher)).toHaveLength(10);
});

test('a wake callback may cancel and add watchers', () => {
  const history = new TestHistory();
  const hub = new WatchHub(history);
  let late = 0;
  const second: { watcher?: Watcher } = {};
  expectWatcher(
    hub.watch(spec('a'), () => {
      if (second.watcher !== undefined) hub.cancel(second.watcher);
      hub.watch(spec('a'), () => late++);
    }),
  );
  second.watcher = expectWatcher(hub.watch(spec('a'), () => late++));
  history.write({ type: 'put', key: 'a' });
  hub.advance();
  expect(late).toBe(0);
  expect(hub.count).toBe(2);
});

test('W1–W4, W7, W9, W12: agrees with a naive model under slow readers, cancels, compaction and snapshots', () => {
  for (let seed = 1; seed <= 80; seed++) {
    const prng = new Prng(seed, 'hub');
    const label = `seed ${seed}`;
    let history = new TestHistory();
    const hub = new WatchHub(history);
    // Every other seed reads revisions in steps.
    if (seed % 2 === 0) hub.scansPerStep = prng.between(1, 2);
    /**
     * The advance in progress. Watchers may be added, cancelled and pulled between its steps, but nothing is applied.
     */
    let advancing: Steps<void> | undefined;
    const finishAdvance = (): void => {
      if (advancing !== undefined) runToCompletion(advancing);
      advancing = undefined;
    };
    /** All events, including compacted ones. */
    const allEvents: { revision: number; type: 'put' | 'delete'; key: string }[] = [];
    interface Reader {
      watcher: Watcher;
      request: WatchSpec;
      from: number;
      got: string[];
      last: number;
      woken: boolean;
      /** A partly read large revision. */
      reading?: { readonly steps: Steps<LargeRevisionEvents>; readonly revision: number } | undefined;
    }
    const readers: Reader[] = [];
    const expected = (reader: Reader, upTo: number): string[] => {
      const { request } = reader;
      const low = Buffer.from(request.key).toString('latin1');
      const end = Buffer.from(request.rangeEnd).toString('latin1');
      return allEvents
        .filter(({ revision }) => revision >= reader.from && revision <= upTo)
        .filter(({ type }) => (type === 'put' ? !request.noPut : !request.noDelete))
        .filter(({ key }) => (end === '' ? key === low : end === '\0' ? key >= low : key >= low && key < end))
        .map(({ revision, type, key }) => `${revision} ${type} ${key}`);
    };
    const take = (reader: Reader, events: readonly EventView[]): void => {
      for (const { type, kv } of events) {
        reader.got.push(`${kv.modRevision} ${type} ${Buffer.from(kv.key).toString('latin1')}`);
      }
    };
    const lagMax = seed % 3 === 0 ? 100 : 8;
    const key = (): string => prng.pick(['a', 'a1', 'b', 'b\0', 'c']);
    const append = (to: TestHistory): void => {
      const revision = to.revision + 1;
      const changes = Array.from({ length: prng.between(1, 3) }, () => {
        const changed = key();
        const exists = allEvents.findLast((event) => event.key === changed)?.type === 'put';
        const change = { type: exists && prng.chance(0.4) ? 'delete' : 'put', key: changed } as const;
        allEvents.push({ revision, ...change });
        return change;
      });
      to.write(...changes);
      // Revisions that few watchers match let the others look their changes up in the index.
      for (let count = seed % 3 === 0 ? prng.below(30) : 0; count > 0; count--) {
        to.write({ type: 'put', key: 'other' });
        allEvents.push({ revision: to.revision, type: 'put', key: 'other' });
      }
    };
    for (let step = 0; step < 200; step++) {
      const roll = prng.unit();
      if (prng.chance(0.3) && advancing?.next().done === true) advancing = undefined;
      if (roll < 0.35 || roll >= 0.9) finishAdvance();
      if (roll < 0.35) {
        append(history);
        if (prng.chance(0.7)) advancing = hub.advanceInSteps();
      } else if (roll < 0.5) {
        const startRevision = prng.chance(0.5) ? 0 : Math.max(1, history.revision + prng.between(-lagMax, 3));
        const request = spec(key(), prng.pick(['', '', 'b', 'c', '\0']), {
          startRevision,
          noPut: prng.chance(0.2),
          noDelete: prng.chance(0.2),
        });
        let newReader: Reader | undefined;
        const result = hub.watch(request, () => {
          expect(newReader?.woken, `${label}: woken twice`).toBe(false);
          if (newReader !== undefined) newReader.woken = true;
        });
        if (result instanceof Watcher) {
          const from = startRevision === 0 ? history.revision + 1 : startRevision;
          newReader = { watcher: result, request, from, got: [], last: 0, woken: !hub.isSynced(result) };
          readers.push(newReader);
        } else if (result.type === 'compacted') {
          expect(startRevision, label).toBeLessThan(history.compactRevision);
        }
      } else if (roll < 0.85 && readers.length > 0) {
        const reader = prng.pick(readers);
        if (reader.reading !== undefined) {
          const { steps, revision } = reader.reading;
          const read = steps.next();
          if (read.done !== true) continue;
          reader.reading = undefined;
          take(reader, toEventViews(read.value));
          reader.last = revision;
          expect(reader.got, label).toEqual(expected(reader, revision));
          continue;
        }
        // A reader pulls only after a wake or while it is unsynced.
        if (!hub.waking) expect(reader.woken, label).toBe(!hub.isSynced(reader.watcher));
        if (!reader.woken) continue;
        const pulled = hub.pull(reader.watcher, prng.between(1, 400));
        if (pulled.type === 'compacted') {
          expect(pulled.compacted, label).toBe(history.compactRevision);
          // The watcher must really have had unread revisions below the compact revision.
          expect(reader.last + 1, label).toBeLessThan(history.compactRevision);
          hub.cancel(reader.watcher);
          readers.splice(readers.indexOf(reader), 1);
          continue;
        }
        reader.woken = !hub.isSynced(reader.watcher);
        if (pulled.type === 'large') {
          reader.reading = { steps: pulled.steps, revision: pulled.revision };
          continue;
        }
        take(reader, pulled.events);
        reader.last = pulled.revision;
        expect(reader.got, label).toEqual(expected(reader, pulled.revision));
      } else if (roll < 0.9 && readers.length > 0) {
        const [gone] = readers.splice(prng.below(readers.length), 1);
        if (gone !== undefined) hub.cancel(gone.watcher);
      } else if (roll < 0.94) {
        history.compact(prng.between(history.compactRevision, history.revision));
      } else if (roll < 0.98) {
        history = history.copy();
        for (let i = prng.below(4); i > 0; i--) append(history);
        if (prng.chance(0.3)) history.compact(prng.between(history.compactRevision, history.revision));
        hub.replaceHistory(history);
      }
    }
    finishAdvance();
    hub.advance();
    for (const reader of readers) {
      if (reader.reading !== undefined) take(reader, toEventViews(runToCompletion(reader.reading.steps)));
      while (!hub.isSynced(reader.watcher)) {
        const pulled = hub.pull(reader.watcher, 100);
        if (pulled.type === 'compacted') break;
        take(reader, pulledEvents(pulled));
        reader.last = pulled.revision;
      }
      if (hub.isSynced(reader.watcher)) expect(reader.got, label).toEqual(expected(reader, hub.revision));
    }
  }
});

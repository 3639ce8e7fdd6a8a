/** Watches, M33 and M34, and the causes of deletions, M82 and M83. */
import { edit, type Mutant } from './mutant.ts';

const hub = 'src/watch/hub.ts';
const next = 'const next = start === 0 ? revision + 1 : start;';

export const watchMutants: readonly Mutant[] = [
  {
    id: 'M33',
    what: 'a watch that resumes begins one revision too early',
    edits: [edit(hub, next, 'const next = start === 0 ? revision + 1 : start > compactRevision ? start - 1 : start;')],
    caughtBy: ['W2', 'W10', 'W1', 'W5'],
    hunts: ['sim:usual'],
  },
  {
    id: 'M33b',
    what: 'a watch that resumes begins one revision too late',
    edits: [edit(hub, next, 'const next = start === 0 ? revision + 1 : start + 1;')],
    caughtBy: ['W3', 'W5', 'W6'],
    hunts: ['sim:usual'],
  },
  {
    id: 'M33c',
    what: 'a watcher that has seen everything is not woken by what comes next',
    edits: [
      edit(
        hub,
        '      if (!watcher.cancelled) watcher.wake(watcher);\n      if (pauses.due()) yield true;',
        '      if (watcher.cancelled) watcher.wake(watcher);\n      if (pauses.due()) yield true;',
      ),
    ],
    // Who waits in a queue is a watcher too.
    caughtBy: ['W11', 'W3', 'V3'],
    hunts: ['sim:usual'],
  },
  {
    id: 'M34',
    what: 'a watcher that lags is told that it has seen everything',
    edits: [
      edit(
        hub,
        "    return { type: 'events', revision: watcher.nextRevision - 1, events };",
        "    return { type: 'events', revision: Math.max(this.#revision, watcher.nextRevision - 1), events };",
      ),
    ],
    caughtBy: ['W6', 'W3', 'W5'],
    hunts: ['sim:usual'],
  },
  {
    id: 'M82',
    what: 'the deletions of an expire count as deletions by a request',
    edits: [
      edit(
        'src/state/lease.ts',
        '  for (const key of keys) kv.delete(key, causes[cause], id);',
        '  for (const key of keys) kv.delete(key);',
      ),
    ],
    caughtBy: ['W13'],
    hunts: ['sim:beyond'],
  },
  {
    id: 'M83',
    what: "the lease with which a key ended stands in etcd's event",
    edits: [
      edit(
        'src/state/key-version.ts',
        'return (this.#flags() & (FLAG.lease | FLAG.deletion)) === FLAG.lease;',
        'return (this.#flags() & FLAG.lease) !== 0;',
      ),
    ],
    caughtBy: ['W13'],
    hunts: ['sim:beyond'],
  },
];

/** Planted bugs in watches and in the causes reported for deletions. */
import { edit, type Mutant } from '../mutant.ts';

const hub = 'src/core/state/watch/hub.ts';
const stream = 'src/server/api/watch/stream.ts';
const progress = 'src/server/api/watch/progress.ts';
const next = 'const next = start === 0 ? this.#history.revision + 1 : start;';

export const watchMutants: readonly Mutant[] = [
  {
    id: 'M33',
    what: 'a watch that resumes begins one revision too early',
    edits: [
      edit(
        hub,
        next,
        'const next = start === 0 ? this.#history.revision + 1 : start > this.#history.compactRevision ? start - 1 : start;',
      ),
    ],
    caughtBy: ['W2', 'W10', 'W1', 'W5'],
    searches: ['sim:usual'],
  },
  {
    id: 'M33b',
    what: 'a watch that resumes begins one revision too late',
    edits: [edit(hub, next, 'const next = start === 0 ? this.#history.revision + 1 : start + 1;')],
    caughtBy: ['W3', 'W5', 'W6'],
    searches: ['sim:usual'],
  },
  {
    id: 'M33c',
    what: 'a synced watcher is not woken by new events',
    edits: [
      edit(
        hub,
        '      if (!watcher.cancelled) watcher.wake(watcher);\n      if (pauses.due()) yield;',
        '      if (watcher.cancelled) watcher.wake(watcher);\n      if (pauses.due()) yield;',
      ),
    ],
    // V3 can fail too, because lock waiters use watchers.
    caughtBy: ['W11', 'W3', 'V3'],
    searches: ['sim:usual'],
  },
  {
    id: 'M33d',
    what: 'the created response has the revision of the last complete entry, although the watch starts later',
    edits: [edit(stream, 'hub.createdRevision(spec));', 'Math.min(hub.revision, hub.createdRevision(spec)));')],
    caughtBy: ['W3'],
    searches: ['api'],
  },
  {
    id: 'M33e',
    what: 'requested progress is lower than the revision of an earlier created response',
    edits: [
      edit(progress, 'if (hub.revision < this.#revisionMin) {', 'if (hub.revision < 0) {'),
      // The barrier for a watcher that starts ahead would otherwise wait for the hub too.
      edit(
        progress,
        'hub.revision < this.#resumeRevisionMax',
        'this.#api.member.state.revision < this.#resumeRevisionMax',
      ),
    ],
    caughtBy: ['W10'],
    searches: ['api'],
  },
  {
    id: 'M34',
    what: 'a lagging watcher is reported as synced',
    edits: [
      edit(
        hub,
        "    return { type: 'events', revision: watcher.nextRevision - 1, events };",
        "    return { type: 'events', revision: Math.max(this.#revision, watcher.nextRevision - 1), events };",
      ),
    ],
    caughtBy: ['W6', 'W3', 'W5'],
    searches: ['sim:usual'],
  },
  {
    id: 'M82',
    what: 'the deletions of an expire count as deletions by a request',
    edits: [
      edit(
        'src/core/lessor/apply.ts',
        '  for (const key of keys) kv.delete(key, deleteCauses[cause], id);',
        '  for (const key of keys) kv.delete(key);',
      ),
    ],
    caughtBy: ['W13'],
    searches: ['sim:beyond'],
  },
  {
    id: 'M83',
    what: 'the delete event of the etcd API includes the lease id',
    edits: [
      edit(
        'src/core/store/mvcc/memory/key-version.ts',
        'return (this.#flags() & (FLAG.lease | FLAG.deletion)) === FLAG.lease;',
        'return (this.#flags() & FLAG.lease) !== 0;',
      ),
    ],
    caughtBy: ['W13'],
    searches: ['sim:beyond'],
  },
];

/** The large requests of `steps`. */
import { largePaths, largeRequests } from '../load/large-messages.ts';
import { framed, paths } from '../load/messages.ts';
import { handshakes, handshakesAtOnce, logins, loginsAtOnce } from './crowds.ts';
import { leasePages, renewalsPerSecond } from './lease-pages.ts';
import { queue } from './queue.ts';
import { answeredKeysMax, type Stage } from './stage.ts';
import { singleWatchers, watchedDelete } from './watches.ts';

export interface Job {
  readonly name: string;
  readonly title: string;
  /** What the members hold before: all keys, or only their history. Users stay. */
  readonly on: 'keys' | 'history' | 'anything' | 'users';
  /** Many clients at once instead of a large request: judged by how long heartbeats wait. */
  readonly isCrowd?: true;
  readonly run: (stage: Stage) => Promise<void>;
}

const calmMs = 2_000;
/** Below these txns each level has three operations: together the most puts that fit into a request, as deep as etcd allows them. */
const chainedTxns = 97;
const levels = 9;

export const jobs: readonly Job[] = [
  {
    name: 'nothing',
    title: 'only the small calls',
    on: 'keys',
    run: () => new Promise((resolve) => setTimeout(resolve, calmMs)),
  },
  {
    name: 'list',
    title: 'list all keys',
    on: 'keys',
    run: (stage) => stage.ask(paths.range, largeRequests.list(stage.span)),
  },
  {
    name: 'stream',
    title: 'list all keys as a stream, as Kubernetes does',
    on: 'keys',
    run: (stage) => stage.ask(largePaths.rangeStream, largeRequests.list(stage.span)),
  },
  {
    name: 'by-value',
    title: 'list all, sorted by value',
    on: 'keys',
    run: (stage) => stage.ask(paths.range, largeRequests.list(stage.span, { order: 'ascending', by: 'value' })),
  },
  {
    name: 'newest-first',
    title: 'list all, the last changed first',
    on: 'keys',
    run: (stage) => stage.ask(paths.range, largeRequests.list(stage.span, { order: 'descending', by: 'modRevision' })),
  },
  {
    name: 'old',
    title: 'list all as of a revision before a tenth of them changed',
    on: 'keys',
    run: (stage) => stage.ask(paths.range, largeRequests.list(stage.span, { revision: stage.oldRevision })),
  },
  {
    name: 'hash',
    title: 'hash the keys as of that revision',
    on: 'keys',
    run: (stage) => stage.ask(largePaths.hashKv, largeRequests.hashKv(stage.oldRevision)),
  },
  {
    name: 'snapshot',
    title: 'take a backup',
    on: 'keys',
    run: (stage) => stage.ask(largePaths.snapshot, framed()),
  },
  {
    name: 'txn',
    title: 'a txn at the limits of size and depth: 59,049 puts',
    on: 'keys',
    run: (stage) => stage.ask(paths.txn, nested()),
  },
  {
    name: 'lock',
    title: 'many callers of one lock: all come, 100 get it one after the other, the others leave at once',
    on: 'keys',
    run: queue,
  },
  {
    name: 'delete',
    title: 'delete all keys',
    on: 'keys',
    run: (stage) => stage.delete(),
  },
  {
    name: 'watch',
    title: `delete all beside ${singleWatchers} watches of one key and two of all, one with the values before, in fragments`,
    on: 'keys',
    run: watchedDelete,
  },
  {
    name: 'delete-prev',
    title: `delete up to ${answeredKeysMax.toLocaleString('en')} keys, and answer with them`,
    on: 'keys',
    run: (stage) => stage.deleteAndRead(),
  },
  {
    name: 'revoke',
    title: 'revoke the lease of all keys',
    on: 'keys',
    run: (stage) => stage.revoke(),
  },
  {
    name: 'compact',
    title: 'compact their history, physically',
    on: 'history',
    run: (stage) => stage.compact(),
  },
  {
    name: 'leases',
    title: `list as many leases as there are keys, in pages, beside ${renewalsPerSecond.toLocaleString('en')} renewals a second`,
    on: 'anything',
    run: leasePages,
  },
  {
    name: 'handshakes',
    title: `${handshakesAtOnce} TLS handshakes at once`,
    on: 'anything',
    isCrowd: true,
    run: handshakes,
  },
  {
    name: 'logins',
    title: `${loginsAtOnce} users log in at once`,
    on: 'users',
    isCrowd: true,
    run: logins,
  },
];

function nested(): Buffer {
  const value = Buffer.from('v');
  let puts = 0;
  const tree = (level: number): Buffer[] =>
    [0, 1, 2].map(() =>
      level === 0
        ? largeRequests.putOperation(Buffer.from(`n/${(puts++).toString(36)}`), value)
        : largeRequests.txnOperation(tree(level - 1)),
    );
  let operations = tree(levels);
  for (let n = 0; n < chainedTxns; n++) operations = [largeRequests.txnOperation(operations)];
  return largeRequests.txn(operations);
}

/** Assigns each declaration of the Node.js API to a page of its reference. */

export interface Topic {
  /** The page's file name, without the extension. */
  readonly page: string;
  readonly title: string;
  /** The module from which users import the declarations. */
  readonly module: string;
  /** The guide to the topic, in docs/develop. */
  readonly guide: string;
  /** The methods of `Client` that the page has, separated by spaces. */
  readonly methods?: string;
  /** Matches the source files of its declarations. The first topic that matches has them. */
  readonly sources?: RegExp;
}

const module = 'leasehold/client';

/** Has all that no other topic has. */
export const clientTopic: Topic = { page: 'client', title: 'Client and errors', module, guide: 'client.md' };

export const topics: readonly Topic[] = [
  clientTopic,
  {
    page: 'elections',
    title: 'Elections',
    module,
    guide: 'leader-election.md',
    methods: 'election',
    sources: /client\/lock\/(election|observe|term)\.ts/,
  },
  {
    page: 'jobs',
    title: 'Scheduled jobs',
    module,
    guide: 'jobs.md',
    methods: 'schedule once job listJobs',
    sources: /client\/(once\/|listing\/job)/,
  },
  {
    page: 'locks',
    title: 'Locks and semaphores',
    module,
    guide: 'locks.md',
    methods: 'lock tryLock readLock tryReadLock semaphore trySemaphore session scanLocks unlock',
    sources: /client\/(lock\/|listing\/(?!partition))/,
  },
  {
    page: 'partitions',
    title: 'Partitions',
    module,
    guide: 'partitions.md',
    methods: 'partitions listPartitions',
    sources: /client\/(partitions\/|listing\/partition)/,
  },
  {
    page: 'leases',
    title: 'Leases',
    module,
    guide: 'client.md#leases',
    methods: 'lease claim scanLeases grant keepAlive keepAliveOnce timeToLive leases revoke',
    sources: /client\/lease\//,
  },
  {
    page: 'keys',
    title: 'Keys and transactions',
    module,
    guide: 'client.md#scans-and-transactions',
    methods: 'get list count scan put delete txn compact',
    sources: /client\/kv\//,
  },
  {
    page: 'watches',
    title: 'Watches and views',
    module,
    guide: 'client.md#watches-and-views',
    methods: 'watch view',
    sources: /client\/watch\//,
  },
  {
    page: 'registry',
    title: 'Service discovery',
    module,
    guide: 'service-discovery.md',
    methods: 'register registry',
    sources: /client\/registry\//,
  },
  { page: 'diagnostics', title: 'Metrics and tracing', module, guide: 'observing.md', sources: /client\/diagnostics/ },
  { page: 'msgpack', title: 'MessagePack codec', module: `${module}/msgpack`, guide: 'client.md#types' },
  { page: 'testing', title: 'Simulated cluster', module: `${module}/testing`, guide: 'testing.md' },
  { page: 'server', title: 'Embedded members', module: 'leasehold/server', guide: 'embedding.md' },
];

/** Exported only because other declarations refer to them. Users neither name nor call them. */
export const internalNames: ReadonlySet<string> = new Set([
  // They infer the results of a transaction.
  ...['AnyOperations', 'Made', 'OperationsOf', 'Results'],
  // The transport between a client and the simulated cluster.
  ...['CallFailure', 'Channel', 'Connect', 'Metadata', 'StreamCall', 'StreamSink', 'UnaryOptions'],
]);

export function topicOfMethod(name: string): Topic {
  return topics.find(({ methods }) => methods?.split(' ').includes(name)) ?? clientTopic;
}

export function topicOfDeclaration(moduleName: string, source: string): Topic {
  const candidates = topics.filter((topic) => topic.module === moduleName);
  const topic = candidates.find(({ sources }) => sources?.test(source)) ?? candidates[0];
  if (topic === undefined) throw new Error(`${moduleName} has no page; add one in scripts/docs/client-topics.ts`);
  return topic;
}

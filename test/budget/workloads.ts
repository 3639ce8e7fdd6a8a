/** The workloads that have a budget. */
import { wire } from '../../src/server/api/wire/messages.ts';
import type { CountedCluster, OpenStream } from './cluster.ts';
import type { CountedMember } from './member.ts';

/**
 * Does the uncounted setup for `waves` waves. Returns a function that runs one wave of `count` concurrent operations.
 */
export type Workload = (
  cluster: CountedCluster,
  count: number,
  waves: number,
) => Promise<(wave: number) => Promise<void>>;

const ttl = 3_600;
const lease = (n: number) => ({ low: n + 1, high: 0x0b3c, unsigned: false });
const key = (n: number): Buffer => Buffer.from(`budget/${String(n).padStart(8, '0')}`);
const value = Buffer.alloc(256, 'v');
const times = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n));
const service = (name: string): string => `/etcdserverpb.${name}`;

async function grantLeases(cluster: CountedCluster, count: number): Promise<void> {
  const requests = times(count, (n) => wire.LeaseGrantRequest.encode({ TTL: ttl, ID: lease(n) }));
  await cluster.unary(cluster.leader, service('Lease/LeaseGrant'), requests);
}

async function put(cluster: CountedCluster, count: number, withLease: boolean): Promise<void> {
  const requests = times(count, (n) =>
    wire.PutRequest.encode({ key: key(n), value, ...(withLease ? { lease: lease(n) } : {}) }),
  );
  await cluster.unary(cluster.leader, service('KV/Put'), requests);
}

/** A workload of unary requests. `request` receives the sequence number of the operation. */
function unaryWorkload(path: string, request: (n: number, count: number) => Uint8Array, target = leader): Workload {
  return (cluster, count) =>
    Promise.resolve(async (wave) => {
      await cluster.unary(
        target(cluster),
        path,
        times(count, (n) => request(wave * count + n, count)),
      );
    });
}

const leader = (cluster: CountedCluster): CountedMember => cluster.leader;
const follower = (cluster: CountedCluster): CountedMember => cluster.follower;

/** First grants one lease for each operation of a wave, optionally with a key. */
function withLeases(workload: Workload, withKeys: boolean): Workload {
  return async (cluster, count, waves) => {
    await grantLeases(cluster, count);
    if (withKeys) await put(cluster, count, true);
    return workload(cluster, count, waves);
  };
}

/** A wave renews every lease once, all on one stream. */
function renewals(target: (cluster: CountedCluster) => CountedMember): Workload {
  return async (cluster, count) => {
    await grantLeases(cluster, count);
    const requests = times(count, (n) => wire.LeaseKeepAliveRequest.encode({ ID: lease(n) }));
    let renewed = 0;
    const stream = cluster.open(target(cluster), service('Lease/LeaseKeepAlive'), (bytes) => {
      const { TTL } = wire.LeaseKeepAliveResponse.decode(bytes);
      if (Number(typeof TTL === 'number' ? TTL : TTL.low) === ttl) renewed++;
    });
    return async () => {
      renewed = 0;
      for (const request of requests) stream.send(request);
      await cluster.settle();
      if (renewed !== count) throw new Error(`${renewed} of ${count} renewals succeeded`);
    };
  };
}

const watchers = 100;
const watchStreams = 10;

/** 100 watchers on ten streams; an operation is a put that all of them see. */
const watchWorkload: Workload = async (cluster, count) => {
  let events = 0;
  let created = 0;
  const streams: OpenStream[] = times(watchStreams, () =>
    cluster.open(cluster.leader, service('Watch/Watch'), (bytes) => {
      const response = wire.WatchResponse.decode(bytes);
      if (response.created) created++;
      events += response.events.length;
    }),
  );
  const createRequest = { key: Buffer.from('budget/'), rangeEnd: Buffer.from('budget0') };
  for (let n = 0; n < watchers; n++) streams[n % watchStreams]?.send(wire.WatchRequest.encode({ createRequest }));
  await cluster.settle();
  if (created !== watchers) throw new Error(`${created} of ${watchers} watchers were created`);
  return async () => {
    events = 0;
    await put(cluster, count, false);
    if (events !== count * watchers) throw new Error(`${events} of ${count * watchers} events were seen`);
  };
};

/** Each operation revokes a lease with one key. */
const revokeWorkload: Workload = async (cluster, count, waves) => {
  await grantLeases(cluster, count * waves);
  await put(cluster, count * waves, true);
  return unaryWorkload(service('Lease/LeaseRevoke'), (n) => wire.LeaseRevokeRequest.encode({ ID: lease(n) }))(
    cluster,
    count,
    waves,
  );
};

const grant = (): Uint8Array => wire.LeaseGrantRequest.encode({ TTL: ttl });
const range = (n: number, count: number): Uint8Array => wire.RangeRequest.encode({ key: key(n % count) });
const serializableRange = (n: number, count: number): Uint8Array =>
  wire.RangeRequest.encode({ key: key(n % count), serializable: true });
const putLease = (n: number, count: number): Uint8Array =>
  wire.PutRequest.encode({ key: key(n % count), value, lease: lease(n % count) });
const timeToLive = (n: number, count: number): Uint8Array =>
  wire.LeaseTimeToLiveRequest.encode({ ID: lease(n % count), keys: true });
const lock = (n: number, count: number): Uint8Array =>
  wire.TxnRequest.encode({
    compare: [{ key: key(n), target: 1, result: 0, createRevision: 0 }],
    success: [{ requestPut: { key: key(n), value, lease: lease(n % count) } }],
    failure: [{ requestRange: { key: key(n) } }],
  });

export const workloads = {
  grant: unaryWorkload(service('Lease/LeaseGrant'), grant),
  'grant, follower': unaryWorkload(service('Lease/LeaseGrant'), grant, follower),
  'put-lease': withLeases(unaryWorkload(service('KV/Put'), putLease), false),
  lock: withLeases(unaryWorkload(service('KV/Txn'), lock), false),
  revoke: revokeWorkload,
  'time-to-live': withLeases(unaryWorkload(service('Lease/LeaseTimeToLive'), timeToLive), true),
  range: withLeases(unaryWorkload(service('KV/Range'), range), true),
  'range, follower': withLeases(unaryWorkload(service('KV/Range'), range, follower), true),
  'range, serializable': withLeases(unaryWorkload(service('KV/Range'), serializableRange), true),
  'keep-alive': renewals(leader),
  'keep-alive, follower': renewals(follower),
  watch: watchWorkload,
} satisfies Record<string, Workload>;

export type WorkloadName = keyof typeof workloads;

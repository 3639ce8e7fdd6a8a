/** A client process that calls etcd's RPCs by their wire format, on a member of its choice and without any retries. */

import type { Prng } from '../../../src/base/prng.ts';
import { CallFailure } from '../../../src/client/errors.ts';
import type { Channel } from '../../../src/client/transport/channel.ts';
import { methodTypes, wireType } from '../../../src/server/api/wire/codec.ts';
import type { ClientProcess } from '../../../src/testing/client-process.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import type { Cluster } from './cluster.ts';

export const paths = {
  range: '/etcdserverpb.KV/Range',
  put: '/etcdserverpb.KV/Put',
  txn: '/etcdserverpb.KV/Txn',
  grant: '/etcdserverpb.Lease/LeaseGrant',
  revoke: '/etcdserverpb.Lease/LeaseRevoke',
  timeToLive: '/etcdserverpb.Lease/LeaseTimeToLive',
  keepAlive: '/etcdserverpb.Lease/LeaseKeepAlive',
  lock: '/v3lockpb.Lock/Lock',
  unlock: '/v3lockpb.Lock/Unlock',
  campaign: '/v3electionpb.Election/Campaign',
  resign: '/v3electionpb.Election/Resign',
  acquire: '/leasehold.v1.Lock/Acquire',
  renew: '/leasehold.v1.Lock/Renew',
  release: '/leasehold.v1.Lock/Release',
} as const;
export type Method = keyof typeof paths;

export function encode(method: Method, request: object): Uint8Array {
  return wireType<object>(methodTypes(paths[method]).request).encode(request);
}

export function decode<Response>(method: Method, bytes: Uint8Array): Response {
  return wireType<object>(methodTypes(paths[method]).response).decode(bytes) as Response;
}

export interface CallOptions {
  /** The index in `Stub.members`; random by default. */
  readonly member?: number;
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** A call that has ended, with either a response or the text of an error. */
export interface Call<Response> {
  readonly sentMs: number;
  readonly endedMs: number;
  readonly response?: Response;
  readonly error?: string;
}

export class Stub {
  readonly cluster: Cluster;
  readonly random: Prng;
  readonly process: ClientProcess;
  /** The members that it uses, and a channel to each. */
  readonly members: readonly TestMember[];
  readonly channels: readonly Channel[];

  constructor(cluster: Cluster, random: Prng, members = cluster.members) {
    this.cluster = cluster;
    this.random = random;
    this.process = cluster.newProcess();
    this.members = members;
    this.channels = members.map(({ plan }) => this.process.connect(plan.endpoint));
  }

  async call<Response>(method: Method, request: object, options: CallOptions = {}): Promise<Call<Response>> {
    const { member = this.random.below(this.channels.length), timeoutMs = 3_000, signal } = options;
    const sentMs = this.cluster.nowMs;
    const channel = this.channels[member] as Channel;
    try {
      const bytes = await channel.unary(paths[method], encode(method, request), { metadata: {}, timeoutMs, signal });
      return { sentMs, endedMs: this.cluster.nowMs, response: decode<Response>(method, bytes) };
    } catch (error) {
      if (!(error instanceof CallFailure)) throw error;
      return { sentMs, endedMs: this.cluster.nowMs, error: error.message };
    }
  }

  /** Repeats the call on random members until it has a response, or finds that its lease has ended. */
  async callUntilDone<Response>(method: Method, request: object): Promise<Call<Response>> {
    for (;;) {
      const call = await this.call<Response>(method, request);
      if (call.response !== undefined || isLeaseNotFound(call)) return call;
      await this.cluster.sleep(this.random.between(10, 200));
    }
  }
}

export function isLeaseNotFound({ error }: Call<unknown>): boolean {
  return error?.includes('requested lease not found') === true;
}

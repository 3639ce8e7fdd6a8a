/**
 * Utilities for tests of real members: gRPC and raw TCP clients, running the server to completion, and inspecting a
 * member's memory and files.
 */
import { spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import * as grpc from '@grpc/grpc-js';
import type { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { defaultProgram, fetchState, type MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { toBigInt, toInt64, toNumber } from '../../../src/server/api/wire/int64.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { bytes, WireClient } from '../../server/api/wire-client.ts';

/** A dedicated gRPC connection to one member. */
export interface GrpcConnection {
  readonly client: WireClient;
  close(): void;
}

export function openConnection(endpoint: string): GrpcConnection {
  const channel = new grpc.Client(endpoint, grpc.credentials.createInsecure(), {
    'grpc.use_local_subchannel_pool': 1,
    'grpc.max_receive_message_length': -1,
    'grpc.initial_reconnect_backoff_ms': 50,
    'grpc.max_reconnect_backoff_ms': 500,
  });
  return { client: new WireClient(channel), close: () => channel.close() };
}

/** Shortcuts for common RPCs. Each throws the status if it is not OK. */
export class TestClient {
  readonly client: WireClient;

  constructor(client: WireClient) {
    this.client = client;
  }

  async put(key: string, value: Uint8Array | string = 'x', lease = 0n): Promise<void> {
    const request = { key: bytes(key), value: typeof value === 'string' ? bytes(value) : value, lease: toInt64(lease) };
    await this.client.call('/etcdserverpb.KV/Put', wire.PutRequest, wire.PutResponse, request);
  }

  /** Deletes a key or a range, and returns the number of deleted keys. */
  async delete(key: string, rangeEnd = ''): Promise<number> {
    const request = { key: bytes(key), rangeEnd: bytes(rangeEnd) };
    const path = '/etcdserverpb.KV/DeleteRange';
    const response = await this.client.call(path, wire.DeleteRangeRequest, wire.DeleteRangeResponse, request);
    return toNumber(response.deleted);
  }

  /** Counts the keys in a range with a linearizable read. */
  async count(key: string, rangeEnd = ''): Promise<number> {
    const request = { key: bytes(key), rangeEnd: bytes(rangeEnd), countOnly: true };
    const response = await this.client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, request);
    return toNumber(response.count);
  }

  async grant(ttlSeconds: number, id = 0n): Promise<bigint> {
    const request = { TTL: ttlSeconds, ID: toInt64(id) };
    const path = '/etcdserverpb.Lease/LeaseGrant';
    const response = await this.client.call(path, wire.LeaseGrantRequest, wire.LeaseGrantResponse, request);
    return toBigInt(response.ID);
  }

  async revoke(id: bigint): Promise<void> {
    const request = { ID: toInt64(id) };
    const path = '/etcdserverpb.Lease/LeaseRevoke';
    await this.client.call(path, wire.LeaseRevokeRequest, wire.LeaseRevokeResponse, request);
  }

  async timeToLive(id: bigint): Promise<{ ttl: number; granted: number; keys: string[] }> {
    const request = { ID: toInt64(id), keys: true };
    const path = '/etcdserverpb.Lease/LeaseTimeToLive';
    const response = await this.client.call(path, wire.LeaseTimeToLiveRequest, wire.LeaseTimeToLiveResponse, request);
    return {
      ttl: toNumber(response.TTL),
      granted: toNumber(response.grantedTTL),
      keys: response.keys.map((key) => Buffer.from(key).toString('latin1')),
    };
  }

  /** Returns each active alarm as `member/type`, with etcd's numeric types. */
  async alarms(): Promise<string[]> {
    const response = await this.#alarm({ action: 0 });
    return response.alarms.map(({ memberID, alarm }) => `${toBigInt(memberID)}/${alarm}`);
  }

  /** Disarms all alarms, as `etcdctl alarm disarm`. */
  async disarm(): Promise<void> {
    for (const raised of (await this.#alarm({ action: 0 })).alarms) await this.#alarm({ action: 2, ...raised });
  }

  #alarm(
    request: Parameters<typeof wire.AlarmRequest.encode>[0],
  ): Promise<ReturnType<typeof wire.AlarmResponse.decode>> {
    return this.client.call('/etcdserverpb.Maintenance/Alarm', wire.AlarmRequest, wire.AlarmResponse, request);
  }

  async leases(): Promise<bigint[]> {
    const path = '/etcdserverpb.Lease/LeaseLeases';
    const response = await this.client.call(path, wire.LeaseLeasesRequest, wire.LeaseLeasesResponse, {});
    return response.leases.map(({ ID }) => toBigInt(ID));
  }
}

/** A raw TCP connection that records what it receives and whether it was closed. */
export class RawSocket {
  readonly socket: Socket;
  received: Buffer = Buffer.alloc(0);
  closed = false;

  constructor(port: number) {
    this.socket = connect({ host: '127.0.0.1', port });
    this.socket.on('data', (chunk: Buffer) => {
      // Tests need only the beginning.
      if (this.received.length < 65_536) this.received = Buffer.concat([this.received, chunk]);
    });
    this.socket.on('error', () => {});
    this.socket.on('close', () => {
      this.closed = true;
    });
  }

  static async connected(port: number): Promise<RawSocket> {
    const raw = new RawSocket(port);
    await new Promise<void>((resolve, reject) => {
      raw.socket.once('connect', resolve);
      raw.socket.once('error', reject);
    });
    return raw;
  }

  send(raw: Uint8Array | string): void {
    this.socket.write(typeof raw === 'string' ? Buffer.from(raw, 'latin1') : raw);
  }

  /** Resolves to whether the connection closed within `limitMs`. */
  async closedWithin(limitMs: number): Promise<boolean> {
    const endMs = performance.now() + limitMs;
    while (!this.closed && performance.now() < endMs) await pause(5);
    return this.closed;
  }

  destroy(): void {
    this.socket.destroy();
  }
}

/** One HTTP/2 frame. */
export function http2Frame(
  type: number,
  flags: number,
  stream: number,
  payload: Uint8Array = new Uint8Array(0),
): Buffer {
  const header = Buffer.alloc(9);
  header.writeUIntBE(payload.length, 0, 3);
  header[3] = type;
  header[4] = flags;
  header.writeUInt32BE(stream, 5);
  return Buffer.concat([header, payload]);
}

/** The client connection preface. */
export const http2Preface = Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), http2Frame(4, 0, 0)]);

/** The preface followed by a PING. */
export const http2PrefaceAndPing = Buffer.concat([http2Preface, http2Frame(6, 0, 0, Buffer.alloc(8))]);

export interface ProgramResult {
  /** Undefined if the process was killed at the time limit. */
  readonly code: number | undefined;
  /** The lines on stderr that are not JSON log lines. */
  readonly lines: readonly string[];
  readonly log: readonly string[];
  readonly ms: number;
}

/** Runs `leasehold` with these flags until it exits. */
export function runProgram(
  flags: readonly string[],
  options: { readonly env?: Readonly<Record<string, string>>; readonly cwd?: string; readonly limitMs?: number } = {},
): Promise<ProgramResult> {
  const { env = {}, cwd, limitMs = 20_000 } = options;
  return new Promise((resolve) => {
    const startedMs = performance.now();
    const child = spawn(process.execPath, [defaultProgram, ...flags], {
      stdio: ['ignore', 'ignore', 'pipe'],
      env: { PATH: process.env['PATH'], ...env },
      ...(cwd === undefined ? {} : { cwd }),
    });
    let stderr = '';
    child.stderr.setEncoding('utf8');
    child.stderr.on('data', (text: string) => {
      stderr += text;
    });
    const timer = setTimeout(() => child.kill('SIGKILL'), limitMs);
    child.on('close', (code) => {
      clearTimeout(timer);
      const all = stderr.split('\n').filter((line) => line !== '');
      resolve({
        code: code ?? undefined,
        lines: all.filter((line) => !line.startsWith('{')),
        log: all.filter((line) => line.startsWith('{')),
        ms: performance.now() - startedMs,
      });
    });
  });
}

/** Resident memory of a process. Linux only. */
export function residentBytes(pid: number): number {
  const line = readFileSync(`/proc/${pid}/status`, 'latin1')
    .split('\n')
    .find((each) => each.startsWith('VmRSS:'));
  return 1024 * Number(/\d+/.exec(line ?? '')?.[0]);
}

/** The backend and WAL directories of a stopped member. */
export function storagePaths(member: MemberProcess): { readonly backend: string; readonly wal: string } {
  const home = join(member.dataDir, 'member');
  const generation = readdirSync(home).find((name) => name.startsWith('gen-'));
  if (generation === undefined) throw new Error(`${home} has no generation directory`);
  return { backend: join(home, generation, 'image'), wal: join(home, generation, 'log') };
}

/** Waits until all members have applied the same index, and returns their distinct digests. */
export async function settledDigests(cluster: ProcessCluster, limitMs = 60_000): Promise<ReadonlySet<string>> {
  return await retry(async () => {
    const states = await Promise.all(cluster.members.map(fetchState));
    const indexes = new Set(states.map((state) => state?.index));
    if (indexes.size === 1 && !indexes.has(undefined)) return new Set(states.map((state) => state?.digest ?? ''));
    throw new Error(`members did not converge; their indexes are ${states.map((state) => state?.index).join(', ')}`);
  }, limitMs);
}

/** What TLS costs the members: the same load from plain clients and from those with TLS and certificates, in turn. */
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ClientCertificate } from '../../cluster/certificates.ts';
import type { ProcessCluster } from '../../cluster/cluster.ts';
import type { PemFiles } from '../../cluster/member-process.ts';
import type { EmptyServer, Listening } from './empty-tls-server.ts';
import { mustAsk } from './load/ask.ts';
import { Connection } from './load/connection.ts';
import { dial } from './load/dial.ts';
import { JobProcess } from './load/load.ts';
import { paths, requests } from './load/messages.ts';
import { anonymousMib, cpuSeconds } from './process-stats.ts';
import { type Check, progress, type Row } from './row.ts';
import { figuresOf, type Shape, sideBySide } from './side-by-side.ts';

interface Load {
  readonly name: string;
  readonly shape: Shape;
  /** How many times the CPU time of plain clients it may take. */
  readonly timesMax?: number;
}

const loads: readonly Load[] = [
  { name: 'put 256 B with a lease, 100 clients', shape: { kind: 'putLease', connections: 20, clients: 100 } },
  {
    name: 'keep-alive, 16 streams with 64 on the way',
    shape: { kind: 'keepAlive', connections: 16, clients: 16, window: 64 },
  },
  {
    name: 'serializable range, 10 connections with 32 callers each',
    shape: { kind: 'rangeSerializable', connections: 10, clients: 320 },
    timesMax: 1.3,
  },
  {
    name: 'serializable range, 100 connections with one caller each',
    shape: { kind: 'rangeSerializable', connections: 100, clients: 100 },
    timesMax: 1.6,
  },
  {
    name: 'list of 20 MB',
    shape: { kind: 'list', connections: 1, clients: 1, keys: 20_000, valueBytes: 1_000 },
    timesMax: 1.6,
  },
];
const timesPlain = 'times the CPU of plain clients';
const connectionCount = 1_000;
const connectionMsMax = 2.1;
/** With fewer, a quarter of the time is that of V8's compilers. They stay open, so that the next ones take new memory. */
const warmConnections = 3_000;
const settleMs = 3_000;

/** A row for new connections, beside those of an empty server. `shows`: clients show a certificate, and servers check it. */
export async function tlsConnections(
  cluster: ProcessCluster,
  shows: boolean,
  found: (row: Row) => void,
): Promise<void> {
  const { endpoint, pid, name } = await cluster.leader();
  const { pem: all, paths: files } = cluster.certificate as ClientCertificate;
  const pem = shows ? all : { ca: all.ca };
  const server = new JobProcess<EmptyServer, Listening>(new URL('empty-tls-server.ts', import.meta.url));
  try {
    const empty = await server.run({ folder: join(files.ca, '..', '..', name), asksForCertificate: shows });
    const costs = {
      plain: await connectionCost('plain', pid, () => called(endpoint, undefined)),
      tls: await connectionCost('tls', pid, () => called(endpoint, pem)),
      emptyServer: await connectionCost('an empty server', empty.pid, () => echoed(empty.endpoint, pem)),
    };
    found({
      road: `tls: a connection with one call, ${shows ? 'with' : 'without'} a client's certificate`,
      figures: figuresOf(costs),
      checks: atMost(connectionMsMax, 'ms of CPU for a connection', costs.tls.cpuMs),
    });
  } finally {
    server.end();
  }
}

/** A row for each load. */
export async function tlsCost(cluster: ProcessCluster, seconds: number, found: (row: Row) => void): Promise<void> {
  const { pem } = cluster.certificate as ClientCertificate;
  for (const { name, shape, timesMax } of loads) {
    const { means, cpuTimes } = await sideBySide(cluster, [shape, { ...shape, tls: pem }], seconds);
    const [plain, tls] = means;
    found({ road: `tls: ${name}`, figures: figuresOf({ plain, tls }), checks: atMost(timesMax, timesPlain, cpuTimes) });
  }
}

function atMost(limit: number | undefined, what: string, seen: number): readonly Check[] {
  return limit === undefined ? [] : [{ name: `TLS takes at most ${limit} ${what}`, ok: seen <= limit, seen }];
}

interface ConnectionCost {
  readonly cpuMs: number;
  readonly kilobytes: number;
}

/** Ends a connection. */
type Close = () => void;

async function called(endpoint: string, tls: Partial<PemFiles> | undefined): Promise<Close> {
  const connection = new Connection(endpoint, { tls });
  await connection.ready;
  await mustAsk(connection, paths.status, requests.status());
  return () => connection.close();
}

async function echoed(endpoint: string, tls: Partial<PemFiles>): Promise<Close> {
  const socket = dial(endpoint, { tls });
  socket.write('?');
  await once(socket, 'data');
  return () => socket.destroy();
}

/** What a connection costs the process that takes it, with the first call on it. */
async function connectionCost(side: string, pid: number, open: () => Promise<Close>): Promise<ConnectionCost> {
  progress(`${connectionCount} connections: ${side}`);
  const closes: Close[] = [];
  try {
    // Compilers and pools of the process.
    for (let n = 0; n < warmConnections; n++) closes.push(await open());
    await pause(settleMs);
    const [cpuBefore, mibBefore] = [cpuSeconds([{ pid }]), anonymousMib(pid)];
    for (let n = 0; n < connectionCount; n++) closes.push(await open());
    const cpuMs = ((cpuSeconds([{ pid }]) - cpuBefore) * 1_000) / connectionCount;
    await pause(settleMs);
    return { cpuMs, kilobytes: ((anonymousMib(pid) - mibBefore) * 1_024) / connectionCount };
  } finally {
    for (const close of closes) close();
  }
}

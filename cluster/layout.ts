/** Names, ports, data directories and logs of a cluster's members on one machine, and the check that the ports are free. */
import { createSocket, type Socket } from 'node:dgram';
import { createServer } from 'node:net';
import { join } from 'node:path';
import type { LastTime } from './last-time.ts';
import { addressOf, ownAddress } from './machines.ts';

/** One member to run. */
export interface Place {
  readonly name: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly dataDir: string;
  readonly logFile: string;
  /** Its peer port in the members' own lists; undefined if only the members themselves know it. */
  readonly knownPeerPort: number | undefined;
}

/** The user's choices, and the state of the data directory. */
export interface LayoutOptions {
  readonly members: number;
  /** By default the ports of earlier data, else 2379, 22379, 32379 … */
  readonly basePort: number | undefined;
  readonly dataDir: string;
  readonly lastTime?: Pick<LastTime, 'peerPorts'> | undefined;
}

const host = '127.0.0.1';

/** Client ports 2379, 22379, 32379 … with peers one above; with a base port B: B, B+10, B+20 … */
export function layout({ members, basePort, dataDir, lastTime }: LayoutOptions): readonly Place[] {
  return namesOf(members).map((name, i) => {
    const known = lastTime?.peerPorts?.[i];
    const usual = known === undefined ? 2379 + (i === 0 ? 0 : (i + 1) * 10_000) : known - 1;
    const clientPort = basePort === undefined ? usual : basePort + i * 10;
    const place = placeOf(name, clientPort, clientPort + 1, join(dataDir, name));
    return lastTime === undefined ? place : { ...place, knownPeerPort: known };
  });
}

/** A cluster on free ports; several may run at once. */
export async function freeLayout(members: number, dataDir: string): Promise<readonly Place[]> {
  const ports = await freePorts(2 * members);
  return namesOf(members).map((name, i) =>
    placeOf(name, ports[i] as number, ports[members + i] as number, join(dataDir, name)),
  );
}

/** The place of a member without earlier data on another port. Its log is beside its data directory. */
export function placeOf(name: string, clientPort: number, peerPort: number, dataDir: string): Place {
  return { name, clientPort, peerPort, dataDir, logFile: `${dataDir}.log`, knownPeerPort: peerPort };
}

function namesOf(members: number): readonly string[] {
  return Array.from({ length: members }, (_, i) => `n${i + 1}`);
}

/** Flags that differ between clusters, apart from places. */
export interface FlagChoices {
  readonly token?: string;
  /** By name of the other member: port of the proxy through which to reach it. */
  readonly dialPorts?: ReadonlyMap<string, number> | undefined;
  /** Of the client URLs; `http` by default. */
  readonly scheme?: 'http' | 'https' | 'both';
}

/**
 * The flags that start the member at `place` in a cluster of `all`. Includes the addresses of members that are not where the member list
 * says, because their ports have changed or a proxy is in front.
 */
export function memberFlagsOf(
  place: Place,
  all: readonly Place[],
  { token = 'leasehold-local', dialPorts, scheme = 'http' }: FlagChoices = {},
): readonly string[] {
  const schemes = scheme === 'both' ? ['http', 'https'] : [scheme];
  const client = schemes.map((each) => `${each}://${clientTarget(place)}`).join(',');
  const listed = (one: Place): string => peerUrl({ ...one, peerPort: one.knownPeerPort ?? one.peerPort });
  const dialled = all
    .filter((one) => one !== place)
    .map((one) => {
      const proxyPort = dialPorts?.get(one.name);
      return { one, url: proxyPort === undefined ? peerUrl(one) : `http://${ownAddress}:${proxyPort}` };
    })
    .filter(({ one, url }) => one.knownPeerPort === undefined || url !== listed(one));
  return [
    `--name=${place.name}`,
    `--data-dir=${place.dataDir}`,
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peerUrl(place)}`,
    `--initial-advertise-peer-urls=${listed(place)}`,
    `--initial-cluster=${all.map((one) => `${one.name}=${listed(one)}`).join(',')}`,
    `--initial-cluster-token=${token}`,
    ...(dialled.length === 0 ? [] : [`--peer-dial=${dialled.map(({ one, url }) => `${one.name}=${url}`).join(',')}`]),
  ];
}

/** `host:port` of a member for clients. */
export function clientTarget({ name, clientPort }: Pick<Place, 'clientPort'> & Partial<Place>): string {
  return `${addressOf(name)}:${clientPort}`;
}

export function peerUrl({ name, peerPort }: Pick<Place, 'peerPort'> & Partial<Place>): string {
  return `http://${addressOf(name)}:${peerPort}`;
}

/** An error text for the first port in use; undefined if all are free. */
export async function portMistake(places: readonly Place[]): Promise<string | undefined> {
  for (const place of places) {
    const ports: readonly (readonly [number, string])[] = [
      [place.clientPort, 'client'],
      [place.peerPort, 'peer'],
    ];
    for (const [port, what] of ports) {
      const code = await listenError(port);
      if (code === 'EADDRINUSE') {
        return `port ${port} (${what} port of ${place.name}) is in use; stop what listens there, or choose others with --base-port`;
      }
      if (code !== undefined)
        return `cannot listen on port ${port} (${what} port of ${place.name}): ${code}; choose others with --base-port`;
    }
  }
  return undefined;
}

const drawnFrom = 12_000;
const drawnCount = 20_000;
const given = new Set<number>();
/** A UDP socket for each of the latest: it keeps other processes from drawing the port before its member listens, or between two starts. */
const claims: Socket[] = [];
const claimsMax = 64;

/** Free ports, outside the range that the system uses for outgoing connections, of which tests make many. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = drawnFrom + Math.floor(Math.random() * drawnCount);
    if (given.has(port) || !(await claim(port)) || (await listenError(port)) !== undefined) continue;
    given.add(port);
    ports.push(port);
  }
  return ports;
}

/** False if another process has claimed the port. The claim has another number, as a DNS server needs its port for UDP too. */
function claim(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4').unref();
    socket.once('error', (error: NodeJS.ErrnoException) => socket.close(() => resolve(error.code !== 'EADDRINUSE')));
    socket.bind({ port: port + drawnCount, address: host, exclusive: true }, () => {
      if (claims.push(socket) > claimsMax) claims.shift()?.close();
      resolve(true);
    });
  });
}

function listenError(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen({ port, host, exclusive: true }, () => server.close(() => resolve(undefined)));
  });
}

/** Finds free loopback ports for members that have yet to start. */
import { createSocket, type Socket } from 'node:dgram';
import { createServer } from 'node:net';

const host = '127.0.0.1';
const portRangeStart = 12_000;
const portRangeSize = 20_000;
const allocatedPorts = new Set<number>();
/** UDP sockets that reserve the latest ports, so that no other process picks one while its member is not listening. */
const reservations: Socket[] = [];
const reservationsMax = 64;

/** Free ports, outside the range that the system uses for outgoing connections. Each begins a run of `length`. */
export async function freePorts(count: number, length = 1): Promise<number[]> {
  const ports: number[] = [];
  for (let attempts = 0; ports.length < count; attempts++) {
    if (attempts === portRangeSize) throw new Error(`found no port on which to listen at ${host}`);
    const first = portRangeStart + Math.floor(Math.random() * (portRangeSize - length + 1));
    let taken = 0;
    while (taken < length && (await allocatePort(first + taken))) taken++;
    if (taken === length) ports.push(first);
  }
  return ports;
}

async function allocatePort(port: number): Promise<boolean> {
  if (allocatedPorts.has(port) || !(await reservePort(port)) || (await listenError(port)) !== undefined) return false;
  allocatedPorts.add(port);
  return true;
}

/**
 * Returns false if another process has reserved the port. The reservation uses a different port number, because a DNS
 * server needs its own for UDP.
 */
function reservePort(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4').unref();
    socket.once('error', (error: NodeJS.ErrnoException) => socket.close(() => resolve(error.code !== 'EADDRINUSE')));
    socket.bind({ port: port + portRangeSize, address: host, exclusive: true }, () => {
      if (reservations.push(socket) > reservationsMax) reservations.shift()?.close();
      resolve(true);
    });
  });
}

/** Returns the code with which listening fails, or undefined if the port is free. */
export function listenError(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen({ port, host, exclusive: true }, () => server.close(() => resolve(undefined)));
  });
}

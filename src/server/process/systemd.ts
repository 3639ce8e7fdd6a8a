/**
 * Reports this process's state to systemd, for units of `Type=notify`: a datagram to $NOTIFY_SOCKET (sd_notify(3)).
 * systemd accepts it only from the main process, unless the unit says `NotifyAccess=all`. Node has no datagram sockets
 * for Unix paths, so an optional package sends the datagram. Without that package we run `systemd-notify`, which works
 * by default only as root.
 */
import { spawn } from 'node:child_process';
import { createRequire } from 'node:module';
import type { Logger } from '../log/logger.ts';

/** Sends one state, such as READY=1. Never throws. */
export type Notify = (state: string) => void;

/** The part of node-unix-socket that we use. */
export interface DatagramSocket {
  on(event: 'error', listener: () => void): void;
  sendTo(bytes: Buffer, offset: number, length: number, path: string, done: (error?: Error) => void): void;
  close(): void;
}

/** Does nothing without $NOTIFY_SOCKET. `openSocket` throws if the package is missing. */
export function createNotifier(
  env: Readonly<NodeJS.ProcessEnv>,
  log: Pick<Logger, 'warn'>,
  openSocket = datagramSocket,
): Notify {
  const path = env['NOTIFY_SOCKET'];
  if (path === undefined || path === '') return () => undefined;
  const warned = new Set<string>();
  const warn = (line: string, error?: unknown): void => {
    if (!warned.has(line)) log.warn(line, error === undefined ? {} : { error });
    warned.add(line);
  };
  const onError = (error: unknown): void => warn('failed to notify systemd; set Type=exec in the unit', error);
  return (state) => {
    try {
      send(openSocket(), path, state, onError);
    } catch {
      spawn('systemd-notify', [state], { stdio: 'ignore', env }).on('error', onError);
      if (process.getuid?.() !== 0) {
        warn(
          'systemd may ignore the readiness notification; install node-unix-socket, or set NotifyAccess=all in the unit',
        );
      }
    }
  };
}

function datagramSocket(): DatagramSocket {
  const { DgramSocket } = createRequire(import.meta.url)('node-unix-socket') as {
    DgramSocket: new () => DatagramSocket;
  };
  return new DgramSocket();
}

function send(socket: DatagramSocket, path: string, state: string, onError: (error: unknown) => void): void {
  socket.on('error', () => {});
  const bytes = Buffer.from(state);
  // $NOTIFY_SOCKET writes the leading NUL of an abstract socket address as @.
  socket.sendTo(bytes, 0, bytes.length, path.replace(/^@/, '\0'), (error) => {
    socket.close();
    if (error !== undefined) onError(error);
  });
}

/** Chooses how an embedded member serves clients, in agreement with the flags and variables that the caller gave. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { hasUnixSockets, tempDir } from '../platform/files.ts';
import { freePorts } from '../platform/free-ports.ts';
import { checkPlainListener, formatHost, toListenUrls } from './listen-addresses.ts';
import { givenFlag, type MemberOptions } from './options.ts';

export interface ClientPort {
  readonly flags: readonly string[];
  /** A Unix socket, in a private directory that is yet to be created, on which the application needs no certificate. */
  readonly socketPath: string | undefined;
}

/** It leaves room for the socket's directory and name within the 104 bytes that macOS allows. */
const tempPathBytesMax = 64;

/** `peerUrls` are those of the other members. */
export async function planClientPort(options: MemberOptions, peerUrls: readonly string[]): Promise<ClientPort> {
  const host = formatHost(options.host ?? '127.0.0.1');
  const givenUrls = givenFlag(options, 'listen-client-urls', false)?.split(/\s*,\s*/);
  if (givenUrls !== undefined) {
    const reachable = givenUrls.map((url) => url.trim().replace(/\/\/(0\.0\.0\.0|\[::0?\]):/, `//${host}:`));
    // With `port`, the caller has named the address at which clients reach these.
    const scheme = reachable.some((url) => /^http:/i.test(url)) ? 'http' : 'https';
    const advertised = options.port ? [`${scheme}://${host}:${options.port}`] : reachable;
    return { flags: [`--advertise-client-urls=${advertised.join()}`], socketPath: undefined };
  }
  const usesTls = Boolean(givenFlag(options, 'cert-file')) || /^[1t]/i.test(givenFlag(options, 'auto-tls') ?? '');
  const url = `${usesTls ? 'https' : 'http'}://${host}:${options.port || (await freePorts(1))[0]}`;
  const listenUrls = await toListenUrls(url, peerUrls);
  if (!usesTls) checkPlainListener(options, 'host', listenUrls);
  const socketPath = usesTls && hasUnixSockets ? chooseSocketPath() : undefined;
  const flags = [
    `--listen-client-urls=${[...listenUrls, ...(socketPath === undefined ? [] : [`unix://${socketPath}`])].join()}`,
    `--advertise-client-urls=${url}`,
  ];
  return { flags, socketPath };
}

function chooseSocketPath(): string {
  const isUsable = Buffer.byteLength(tempDir()) <= tempPathBytesMax && !tempDir().includes(',');
  return join(isUsable ? tempDir() : '/tmp', `leasehold-${randomBytes(6).toString('hex')}`, 'client.sock');
}

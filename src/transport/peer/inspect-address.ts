/** Finds out what runs at a member's address, for a process that has not opened its peer port. */
import { isIP } from 'node:net';
import { checkServerIdentity, connect, type PeerCertificate } from 'node:tls';
import { diagnosisProtocol } from '../../credentials/rejection.ts';
import { onAbort } from './abort.ts';
import { parsePeerUrl } from './address.ts';
import { Channel } from './channel.ts';
import { connectTo, type DialOptions } from './connect.ts';
import { anonymousHello, type Hello, readHello, writeHello } from './handshake/hello.ts';
import { type RejectionReason, readRejection } from './handshake/rejection.ts';

/**
 * A peer gives these only after it has accepted the cluster ID: it is loading its data, has replaced the member that
 * was dialed, or misses the dialer's host in its certificate.
 */
const rejectionsByMembers = new Set<RejectionReason | undefined>(['notReady', 'wrongTarget', 'certificate']);

/**
 * Whether the process at `url` has data of the cluster, or undefined if it does not respond. An empty member with
 * etcd's flags has the same IDs as one with data, but its hello has a boot of 0. The connection is a boot query,
 * which changes nothing on the peer.
 */
export async function queryHasData(
  url: string,
  ids: Pick<Hello, 'clusterId' | 'member' | 'target' | 'membershipVersion'>,
  { timings, tls }: DialOptions,
  signal: AbortSignal,
): Promise<boolean | undefined> {
  const socket = await connectTo({ url, tls, timeoutMs: timings.connectMs }, signal);
  if (typeof socket === 'string') return undefined;
  const channel = new Channel(socket);
  const timer = setTimeout(() => channel.destroy('request timed out'), timings.handshakeMs);
  const removeListener = onAbort(signal, () => channel.destroy('stopped'));
  try {
    channel.write('hello', (writer) => writeHello(writer, { ...anonymousHello('ask'), ...ids }));
    const frame = await channel.read();
    if (frame?.type === 'refusal') return rejectionsByMembers.has(readRejection(frame.body)?.reason);
    if (frame?.type !== 'hello') return undefined;
    const hello = readHello(frame.body);
    return 'boot' in hello && hello.boot > 0;
  } finally {
    clearTimeout(timer);
    removeListener();
    channel.destroy('request finished');
  }
}

/**
 * Resolves with the certificate of the process at `url`, if that is leasehold and the certificate names the URL's host.
 * Only leasehold agrees to `diagnosisProtocol`. The issuer is not verified, and nothing is sent after the handshake.
 */
export async function readMemberCertificate(
  url: string,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<PeerCertificate | undefined> {
  const target = parsePeerUrl(url);
  if ('path' in target || !target.secure || signal.aborted) return undefined;
  const { host, port } = target;
  const name = isIP(host) === 0 ? { servername: host } : {};
  const socket = connect({ host, port, ...name, rejectUnauthorized: false, ALPNProtocols: [diagnosisProtocol] });
  const timer = setTimeout(() => socket.destroy(), timeoutMs);
  const removeListener = onAbort(signal, () => socket.destroy());
  try {
    await new Promise((resolve) => socket.once('secureConnect', resolve).on('error', resolve).once('close', resolve));
    if (socket.destroyed || socket.alpnProtocol !== diagnosisProtocol) return undefined;
    const certificate = socket.getPeerCertificate();
    return checkServerIdentity(host, certificate) === undefined ? certificate : undefined;
  } finally {
    clearTimeout(timer);
    removeListener();
    socket.destroy();
  }
}

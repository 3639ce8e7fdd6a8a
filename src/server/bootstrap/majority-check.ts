/**
 * Refuses --force-new-cluster while the cluster can serve without it. A forced member would lose the writes that it has
 * missed, and stop the members that have them (docs/decisions/0035). Invariants: S13 (one cluster per cluster file).
 */
import { isReport } from '../../core/node/enrollment/inquiry.ts';
import { NO_MEMBER } from '../../core/raft/entry.ts';
import type { ExistingMember } from '../../storage/datadir/inspect.ts';
import { listUrls } from '../../transport/peer/address.ts';
import type { DialOptions } from '../../transport/peer/connect.ts';
import { inquire } from '../../transport/peer/inquiry.ts';
import { noQuorumText, requestJoin } from '../../transport/peer/join.ts';
import { defaultTimings } from '../../transport/peer/timings.ts';
import type { TlsAcceptor } from '../../transport/tls/acceptor.ts';
import type { MemberConfig } from '../config/config.ts';
import { StartupError } from '../startup-error.ts';
import { peerAddresses } from './membership.ts';

/** Throws a `StartupError`, or the abort reason of `stop`. */
export async function checkNoMajority(
  config: MemberConfig,
  { identity, membership }: ExistingMember,
  tls: TlsAcceptor | undefined,
  stop: AbortSignal,
): Promise<void> {
  const options = { timings: defaultTimings, tls };
  const inFile = [...(config.clusterFile?.peerUrls ?? [])].flatMap(([name, url]) =>
    name === config.name ? [] : [[url]],
  );
  const members =
    config.clusterFile === undefined
      ? peerAddresses(config, identity.memberId, membership?.members ?? []).map(listUrls)
      : inFile;
  const found = await Promise.all(
    members.map(async (urls) => {
      const states = await Promise.all(urls.map((url) => inspectPeer(url, identity.clusterId, config, options, stop)));
      return { url: urls[0], serves: states.includes('serves'), hasData: states.some((state) => state !== 'absent') };
    }),
  );
  stop.throwIfAborted();
  const running = found.filter(({ hasData }) => hasData);
  const voters = membership?.configuration.voters.length ?? 1;
  const isMajority = running.length > 0 && 2 * (running.length + 1) > voters;
  if (!isMajority && !running.some(({ serves }) => serves)) return;
  const cause = `the cluster has a majority, with the members at ${running.map(({ url }) => url).join(' and ')}`;
  const remedy = 'start this member without the flag; `leasehold restore` makes a separate cluster from its data';
  throw new StartupError(`--force-new-cluster: ${cause}; ${remedy}`);
}

async function inspectPeer(
  url: string,
  clusterId: bigint,
  { clusterFile }: MemberConfig,
  options: DialOptions,
  stop: AbortSignal,
): Promise<'serves' | 'runs' | 'absent'> {
  const response = await requestJoin(url, options, stop);
  if (typeof response !== 'string') return response.clusterId === clusterId ? 'serves' : 'absent';
  // This member may have missed a change of the certificates.
  if (/certificate/i.test(response)) return 'runs';
  if (response !== noQuorumText) return 'absent';
  if (clusterFile === undefined) return 'runs';
  const inquiry = {
    type: 'status',
    name: clusterFile.name,
    id: 1n,
    url: clusterFile.url,
    replaces: NO_MEMBER,
  } as const;
  const answer = await inquire(url, inquiry, options, stop);
  return isReport(answer) && (answer.state === 'running' || answer.state === 'starting') ? 'runs' : 'absent';
}

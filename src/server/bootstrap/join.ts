/**
 * Bootstraps a member that was added to a running cluster, by requesting its identity from the members in
 * --initial-cluster. An added member is a learner at first, and the leader promotes it automatically unless it was
 * added with --learner. Only a learner may start with an empty directory. A voter has acknowledged entries, so if it
 * loses its data it must be removed and added again.
 * Invariants: R13 (no participation after data loss).
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { baseDataFormat } from '../../base/data-format.ts';
import { shell } from '../../base/shell.ts';
import { findJoinStatus } from '../../core/node/join.ts';
import type { Node } from '../../core/node/node.ts';
import { decodeMembership } from '../../core/raft/confchange/membership.ts';
import type { BootResources } from '../../storage/boot.ts';
import { requestJoin } from '../../transport/peer/join.ts';
import { defaultTimings } from '../../transport/peer/timings.ts';
import type { TlsAcceptor } from '../../transport/tls/acceptor.ts';
import type { MemberConfig } from '../config/config.ts';
import { sameUrl } from '../config/urls.ts';
import type { Logger } from '../log/logger.ts';
import { StartupError } from '../startup-error.ts';
import type { NewMember } from './membership.ts';

/** How long this member retries while the cluster does not list it, because its addition may still be in flight. */
const unlistedMsMax = 10_000;
const retryMs = 500;
/** How long a learner waits for automatic promotion before it opens its client ports anyway. */
const promotionWaitMsMax = 10_000;
const pollIntervalMs = 20;

/** The peer URLs of the other members in --initial-cluster. */
export function urlsToJoin(config: MemberConfig): readonly string[] {
  return config.initialCluster.flatMap(({ peerUrls }) => peerUrls).filter((url) => !isOwnUrl(config, url));
}

function isOwnUrl({ advertisePeerUrls }: MemberConfig, url: string): boolean {
  return advertisePeerUrls.some((own) => sameUrl(own, url));
}

export async function joinCluster(
  config: MemberConfig,
  acceptor: TlsAcceptor | undefined,
  log: Logger,
  stop: AbortSignal,
): Promise<NewMember> {
  const { name, advertisePeerUrls } = config;
  const urls = urlsToJoin(config);
  const startMs = performance.now();
  for (let lastLogged = ''; ;) {
    const failures: string[] = [];
    for (const url of urls) {
      const response = await requestJoin(url, { timings: defaultTimings, tls: acceptor }, stop);
      stop.throwIfAborted();
      const membership = typeof response === 'string' ? undefined : decodeMembership(response.members);
      if (typeof response === 'string' || membership === undefined) {
        failures.push(`${url} (${typeof response === 'string' ? response : 'an unreadable member list'})`);
        continue;
      }
      const self = findJoinStatus(membership, (each) => isOwnUrl(config, each));
      if (self === undefined) {
        if (performance.now() - startMs < unlistedMsMax) break;
        const add = shell`etcdctl member add ${name} --peer-urls=${advertisePeerUrls.join(',')}`;
        throw new StartupError(`--initial-cluster-state: the cluster does not list this member; add it first: ${add}`);
      }
      if (!self.mayStartEmpty) {
        const problem = `member ${self.member.toString(16)} is already a voter, and ${config.dataDir} is empty`;
        throw new StartupError(
          `--data-dir: ${problem}; remove the member and add it again, or specify its existing directory`,
        );
      }
      const { clusterId } = response;
      return { fresh: true, joins: true, clusterId, memberId: self.member, dataFormat: baseDataFormat, membership };
    }
    const text = `joining: no response yet from ${failures.join(', ')}`;
    if (failures.length === urls.length && text !== lastLogged) log.info(text);
    lastLogged = text;
    // `sleep` rejects with an error of its own, but only the abort reason counts as a clean stop.
    await sleep(retryMs, undefined, { signal: stop }).catch(() => stop.throwIfAborted());
  }
}

/**
 * Resolves once a joining member has applied its own addition and any automatic promotion, or when `isStopping` returns
 * true. Its client ports stay closed until then, so that clients use the other members.
 */
export async function waitUntilAdded(
  { identity, membership, needsSnapshot }: BootResources,
  node: Pick<Node, 'machine'>,
  isStopping: () => boolean,
): Promise<void> {
  // `change` is undefined while the cluster has only its founding members.
  if (membership.change === undefined || needsSnapshot) return;
  const self = identity.memberId;
  let promotionWaitMs = 0;
  for (; !isStopping(); await sleep(pollIntervalMs)) {
    const applied = decodeMembership(node.machine.configuration);
    if (applied?.members.some(({ id }) => id === self) !== true) continue;
    if (applied.change?.autoPromote.includes(self) !== true || promotionWaitMs >= promotionWaitMsMax) return;
    promotionWaitMs += pollIntervalMs;
  }
}

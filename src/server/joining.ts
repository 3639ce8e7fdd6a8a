/**
 * The first start of a member that was added to a running cluster: asks the members of --initial-cluster who it is. Only a learner may
 * begin with an empty directory. A voter has acknowledged entries: if its directory is lost, it must be removed and added anew (R13).
 */
import { setTimeout as pause } from 'node:timers/promises';
import { oldestDataFormat } from '../base/data-format.ts';
import type { BootedRest } from '../disk/boot.ts';
import { standingIn } from '../node/joining.ts';
import type { Node } from '../node/node.ts';
import type { MemberConfig } from '../ops/config.ts';
import { sameUrl } from '../ops/config-urls.ts';
import type { Log } from '../ops/log.ts';
import { askToJoin } from '../peer/join.ts';
import { defaultTimings } from '../peer/timings.ts';
import { decodeMembership } from '../store/membership.ts';
import type { TlsDoor } from '../tls/door.ts';
import type { Beginning } from './membership.ts';
import { StartFailure } from './start-failure.ts';

/** An addition may be under way: so long a member that is not listed asks again. */
const unlistedMsMax = 10_000;
const againMs = 500;
/** A vote may be long in coming; so long a learner waits for it before it opens its ports. */
const risingMsMax = 10_000;
const lookEveryMs = 20;

export async function joiningOf(
  config: MemberConfig,
  door: TlsDoor | undefined,
  log: Log,
  stop: AbortSignal,
): Promise<Beginning> {
  const { name, initialCluster, advertisePeerUrls } = config;
  const isOurs = (url: string): boolean => advertisePeerUrls.some((own) => sameUrl(own, url));
  const urls = initialCluster.flatMap(({ peerUrls }) => peerUrls).filter((url) => !isOurs(url));
  if (urls.length === 0) throw new StartFailure('--initial-cluster: names no other member, so there is none to join');
  const beganMs = performance.now();
  for (let told = ''; ; await pause(againMs, undefined, { signal: stop })) {
    const silent: string[] = [];
    for (const url of urls) {
      const answer = await askToJoin(url, { timings: defaultTimings, door }, stop);
      stop.throwIfAborted();
      const membership = typeof answer === 'string' ? undefined : decodeMembership(answer.members);
      if (typeof answer === 'string' || membership === undefined) {
        silent.push(`${url} (${typeof answer === 'string' ? answer : 'an unreadable member list'})`);
        continue;
      }
      const self = standingIn(membership, isOurs);
      if (self === undefined) {
        if (performance.now() - beganMs < unlistedMsMax) break;
        const add = `etcdctl member add ${name} --peer-urls=${advertisePeerUrls.join(',')}`;
        throw new StartFailure(`--initial-cluster-state: the cluster does not list this member; add it first: ${add}`);
      }
      if (!self.mayBegin) {
        const lost = `member ${self.member.toString(16)} votes already, and ${config.dataDir} is empty`;
        throw new StartFailure(`--data-dir: ${lost}; remove the member and add it anew, or name its directory`);
      }
      const { clusterId } = answer;
      return { fresh: true, joins: true, clusterId, memberId: self.member, dataFormat: oldestDataFormat, membership };
    }
    const text = `joining: no answer yet of ${silent.join(', ')}`;
    if (silent.length === urls.length && text !== told) log.info(text);
    told = text;
  }
}

/**
 * Resolves once a member that joins has applied its own addition, and votes if it is meant to; or once `isOver`. Until then it opens no
 * port for clients, as the others serve them better.
 */
export async function untilAdded(
  { identity, membership, needsSnapshot }: BootedRest,
  node: Pick<Node, 'machine'>,
  isOver: () => boolean,
): Promise<void> {
  if (membership.change === undefined || needsSnapshot) return;
  const self = identity.memberId;
  let risingMs = 0;
  for (; !isOver(); await pause(lookEveryMs)) {
    const applied = decodeMembership(node.machine.configuration);
    if (applied?.members.some(({ id }) => id === self) !== true) continue;
    if (applied.change?.rising.includes(self) !== true || risingMs >= risingMsMax) return;
    risingMs += lookEveryMs;
  }
}

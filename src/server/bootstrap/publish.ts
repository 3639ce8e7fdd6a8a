/** Publishes this member's name and client URLs to the cluster, with retries. Warns if the name has changed. */

import type { MemberId } from '../../core/raft/entry.ts';
import type { MemberConfig } from '../config/config.ts';
import type { LocalMember } from '../local-member.ts';
import type { Logger } from '../log/logger.ts';

const retryMs = 100;

export interface PublishOptions {
  readonly config: Pick<MemberConfig, 'name' | 'advertiseClientUrls' | 'requestTimeoutMs'>;
  readonly self: MemberId;
  readonly member: Pick<LocalMember, 'barrier' | 'members' | 'propose'>;
  readonly log: Logger;
  /** A copied directory always publishes. A command follows the leader's skip, if that was needed; a read may not. */
  readonly isCopy?: boolean;
}

/** Returns true once the cluster has the name and URLs, or false if `isStopping` returned true first. */
export async function publish(
  { config, self, member, log, isCopy }: PublishOptions,
  isStopping: () => boolean,
): Promise<boolean> {
  const { name, advertiseClientUrls: clientUrls, requestTimeoutMs } = config;
  while (!isStopping()) {
    const context = { timeoutMs: undefined, signal: AbortSignal.timeout(requestTimeoutMs) };
    try {
      // After a start this member may not yet have applied its last `publish` command, so wait as for a linearizable
      // read.
      await member.barrier(context);
      const members = member.members();
      const published = members.find(({ id }) => id === self);
      if (!isCopy && published?.name === name && published.clientUrls.join() === clientUrls.join()) return true;
      await member.propose({ type: 'publish', member: self, name, clientUrls }, context);
      if (published !== undefined && published.name !== '' && published.name !== name) {
        const duplicateHint = members.some((one) => one !== published && one.name === name)
          ? ', which another member also uses; is this the right --data-dir?'
          : '';
        log.warn(`--name: this member was renamed from ${published.name} to ${name}${duplicateHint}`);
      }
      log.info('published', { name, clientUrls });
      return true;
    } catch {
      await new Promise((resolve) => setTimeout(resolve, retryMs));
    }
  }
  return false;
}

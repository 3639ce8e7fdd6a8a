/** Publishes this member's name and client URLs to the cluster, with retries. It never takes another's name. */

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
  /** A copied directory always publishes. A command follows the beginning of the leader's wait; a read may not. */
  readonly isCopy?: boolean;
}

/** Returns true once the cluster has the name and URLs, or false if `isStopping` returned true first. */
export async function publish(
  { config, self, member, log, isCopy }: PublishOptions,
  isStopping: () => boolean,
): Promise<boolean> {
  const { advertiseClientUrls: clientUrls, requestTimeoutMs } = config;
  while (!isStopping()) {
    const context = { timeoutMs: undefined, signal: AbortSignal.timeout(requestTimeoutMs) };
    try {
      // After a start this member may not yet have applied its last `publish` command, so wait as for a linearizable
      // read.
      await member.barrier(context);
      const members = member.members();
      const published = members.find(({ id }) => id === self);
      const ownName = published?.name ?? '';
      // The name may have been given to another member while this one was stopped.
      const isTaken = ownName !== '' && members.some(({ id, name }) => id !== self && name === config.name);
      const name = isTaken ? ownName : config.name;
      if (name !== config.name) log.warn(`--name: ${config.name} is another member, so this one remains ${name}`);
      if (!isCopy && published?.name === name && published.clientUrls.join() === clientUrls.join()) return true;
      await member.propose({ type: 'publish', member: self, name, clientUrls }, context);
      if (ownName !== '' && ownName !== name) log.warn(`--name: this member was renamed from ${ownName} to ${name}`);
      log.info('published', { name, clientUrls });
      return true;
    } catch {
      await new Promise((resolve) => setTimeout(resolve, retryMs));
    }
  }
  return false;
}

/**
 * Discovery through a running etcd or leasehold. It uses etcd's keys, so etcd and leasehold members can use either as
 * the service: `/_etcd/registry/TOKEN/_config/size` holds the cluster's size, and each member adds `name=peerURL` below
 * `…/TOKEN/members/`. The first ones to register form the cluster.
 */

import { posix } from 'node:path';
import { shell } from '../../base/shell.ts';
import type { Client } from '../../client/client.ts';
import { computeMemberId } from '../../core/raft/confchange/bootstrap.ts';
import { type InitialMember, parseInitialCluster } from '../config/cluster.ts';
import type { MemberConfig } from '../config/config.ts';
import type { DiscoveryService } from '../config/discovery.ts';
import type { Logger } from '../log/logger.ts';
import { StartupError } from '../startup-error.ts';
import type { InitialCluster } from './membership.ts';

const retryMs = 500;

/**
 * Registers this member and waits for the rest. Throws a `StartupError` if the cluster is full, or the abort reason of
 * `stop`.
 */
export async function discoverFromService(
  { name, advertisePeerUrls }: MemberConfig,
  { endpoints, token, requestTimeoutMs }: DiscoveryService,
  log: Logger,
  stop: AbortSignal,
): Promise<InitialCluster> {
  const registry = posix.join('/_etcd/registry', token);
  const ownKey = `${registry}/members/${computeMemberId(token, name, advertisePeerUrls).toString(16)}`;
  // Loaded on demand, as it would slow every start.
  const { Client, LeaseError } = await import('../../client/client.ts');
  const client = new Client({ endpoints, timeout: requestTimeoutMs });
  let lastLogged = '';
  const logProgress = (line: string): void => {
    if (line !== lastLogged) log.info(line, { endpoints: endpoints.join() });
    lastLogged = line;
  };
  try {
    for (;;) {
      stop.throwIfAborted();
      try {
        const size = await readClusterSize(client, `${registry}/_config/size`);
        const prefix = `${registry}/members/`;
        const { items: registered } = await client.list({ prefix }, { sort: { by: 'createRevision' } });
        const position = registered.findIndex(({ keyText }) => keyText === ownKey);
        if (position >= size || (position < 0 && registered.length >= size)) throw clusterFullError(token, size);
        if (position < 0) await client.put(ownKey, advertisePeerUrls.map((url) => `${name}=${url}`).join());
        else if (registered.length >= size) {
          return { token, members: parseRegistrations(registered.slice(0, size), token), self: name };
        } else logProgress(`discovery: ${registered.length} of ${size} members have registered`);
      } catch (error) {
        if (!(error instanceof LeaseError)) throw error;
        logProgress(`discovery: ${error.message}`);
      }
      await new Promise((resolve) => setTimeout(resolve, retryMs));
    }
  } finally {
    await client.close();
  }
}

async function readClusterSize(client: Client, key: string): Promise<number> {
  const text = (await client.get(key))?.text.trim();
  if (text !== undefined && /^[1-9]\d{0,2}$/.test(text)) return Number(text);
  const found = text === undefined ? 'does not exist' : `is ${JSON.stringify(text)}, which is not a valid cluster size`;
  throw new StartupError(
    `--discovery-token: ${key} ${found}; set it, for example with: ${shell`etcdctl put ${key} 3`}`,
  );
}

function clusterFullError(token: string, size: number): StartupError {
  const message = `the ${size} members of ${token} have already registered without this one`;
  return new StartupError(`--discovery-token: ${message}; use a new token for a new cluster`);
}

function parseRegistrations(registered: readonly { readonly text: string }[], token: string): readonly InitialMember[] {
  try {
    return parseInitialCluster(registered.map(({ text }) => text.trim()).join());
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new StartupError(`--discovery-token: the member list of ${token} ${reason}; use a new token`);
  }
}

/** Ranks users, or connections without a user, by the largest share that they have of any resource. */
import { lockWaitersMax, streamsMax, watchersMax } from '../../../base/limits.ts';
import type { ClientLoad } from '../../metrics/clients.ts';
import type { Client } from './client.ts';

const reportedMax = 5;

type Sum = (read: (client: Client) => number) => number;

/** Each group is one user's connections, or one connection. `intervalMs` is the time since the counters' reset. */
export function heaviestClients(groups: readonly (readonly Client[])[], intervalMs: number): readonly ClientLoad[] {
  return groups
    .map((clients) => ({ clients, share: dominantShare(clients, intervalMs) }))
    .filter(({ share }) => share > 0)
    .sort((a, b) => b.share - a.share)
    .slice(0, reportedMax)
    .map(({ clients }) => summarizeLoad(clients, intervalMs));
}

function sumOver(clients: readonly Client[]): Sum {
  return (read) => clients.reduce((total, client) => total + read(client), 0);
}

function dominantShare(clients: readonly Client[], intervalMs: number): number {
  const sum = sumOver(clients);
  return Math.max(
    sum(({ activity }) => activity.costUs) / (1_000 * intervalMs),
    sum(({ streams, queued }) => streams + queued) / streamsMax,
    sum(({ accounts }) => accounts.watchers.used) / watchersMax,
    sum(({ accounts }) => accounts.lock_waiters.used) / lockWaitersMax,
  );
}

function summarizeLoad(clients: readonly Client[], intervalMs: number): ClientLoad {
  const sum = sumOver(clients);
  const perSecond: Sum = (read) => Math.round((1_000 * sum(read)) / intervalMs);
  const { user, address } = clients.reduce((a, b) =>
    dominantShare([b], intervalMs) > dominantShare([a], intervalMs) ? b : a,
  );
  const delayMs = clients.flatMap(({ flows }) => flows).reduce((ms, flow) => Math.max(ms, flow.longestWaitMs), 0);
  return {
    user,
    address,
    connections: clients.length,
    requestsPerSecond: perSecond(({ activity }) => activity.requests),
    bytesPerSecond: perSecond(({ activity }) => activity.bytes),
    queued: sum(({ queued }) => queued),
    streams: sum(({ streams }) => streams),
    watchers: sum(({ accounts }) => accounts.watchers.used),
    lockWaiters: sum(({ accounts }) => accounts.lock_waiters.used),
    refused: sum(({ activity }) => activity.refused),
    delayMs: Math.round(delayMs),
  };
}

/** Shows the heaviest clients of all members. */
import { type ClientLoad, describeClients } from '../../diagnosis/health.ts';
import type { ClientLoadJson, ClusterStatus } from '../api.ts';
import { byId, element } from '../dom.ts';
import { memberName } from '../format.ts';

const clientsShown = 5;

export function showClients({ members }: Pick<ClusterStatus, 'members'>): void {
  const clients = describeClients(
    members.map((member) => ({
      name: memberName(member),
      report: { heaviestClients: member.report?.heaviest_clients?.map(parseLoad) ?? [] },
    })),
  );
  const items = clients.slice(0, clientsShown).map(({ client, member, load, isThrottled }) => {
    const texts = [`${client} at ${member}`, isThrottled ? `Throttled: ${load}` : load];
    return element('li', isThrottled ? 'throttled' : '', ...texts.map((text) => element('span', '', text)));
  });
  byId('clients').hidden = items.length === 0;
  byId('client-list').replaceChildren(...items);
}

function parseLoad(json: ClientLoadJson): ClientLoad {
  const integer = (field: string): bigint => BigInt(json[field] ?? 0);
  return {
    user: json['user'] ?? '',
    address: json['address'] ?? '',
    connections: integer('connections'),
    requestsPerSecond: integer('requests_per_second'),
    bytesPerSecond: integer('bytes_per_second'),
    queued: integer('queued'),
    streams: integer('streams'),
    watchers: integer('watchers'),
    lockWaiters: integer('lock_waiters'),
    refused: integer('refused'),
    delayMs: integer('delay_ms'),
  };
}

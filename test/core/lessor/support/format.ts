/** The text of commands, messages and responses in a lease scenario. Lease IDs are hexadecimal, as in lock keys. */
import type { PeerMessage } from '../../../../src/core/node/peer-message.ts';
import type { ClientLeaseResponse, ProposalResponse } from '../../../../src/core/node/requests/response.ts';
import type { Entry } from '../../../../src/core/raft/entry.ts';
import { type Command, type LeaseId, NO_LEASE } from '../../../../src/core/store/commands/command.ts';

export const formatLease = (id: LeaseId): string => id.toString(16);
export const formatKey = (key: Uint8Array): string => Buffer.from(key).toString();
export const formatDuration = (ms: number): string => `${ms / 1_000}s`;
export const formatTime = (ms: number): string => (ms / 1_000).toFixed(3);

export function formatEntries(entries: readonly Entry[]): string {
  const indexes = entries.map(({ index }) => index);
  return indexes.length === 1 ? `entry ${indexes[0]}` : `entries [${indexes.join(' ')}]`;
}

export function formatCommand(command: Command): string {
  switch (command.type) {
    case 'grant':
      return `grant ${formatLease(command.id)} ${formatDuration(command.ttlMs)}`;
    case 'revoke':
      return `revoke ${formatLease(command.id)}`;
    case 'checkpoint': {
      const leases = command.leases.map(({ id, remainingMs }) => `${formatLease(id)} ${formatDuration(remainingMs)}`);
      return `checkpoint ${leases.join(', ')}`;
    }
    case 'clear':
    case 'expire':
      return `${command.type} ${command.leases.map(({ id }) => formatLease(id)).join(', ')}`;
    case 'put':
      return `put ${formatKey(command.key)}${command.lease === NO_LEASE ? '' : ` under ${formatLease(command.lease)}`}`;
    case 'txn': {
      const conditions = command.compares.map(({ key, operand }) =>
        operand === 0 ? 'absent' : `${formatKey(key)}@${operand}`,
      );
      return `${command.success.map((op) => formatCommand(op as Command)).join(', ')} if ${conditions.join(', ')}`;
    }
    default:
      return command.type;
  }
}

export function formatMessage(message: PeerMessage): string {
  switch (message.type) {
    case 'append':
      return `append, ${formatEntries(message.entries)}`;
    case 'appendReply':
      return `appendReply, ${message.accepted ? 'has' : 'rejects'} entry ${message.match}`;
    case 'durableIndex':
      return `durableIndex, has entry ${message.index}`;
    case 'heartbeat':
    case 'heartbeatReply':
      return `${message.type}, round ${message.round}`;
    case 'forwardQueries':
      return `forwardQueries, ${message.queries.map(({ kind, id }) => `${kind} ${formatLease(id)}`).join(', ')}`;
    default:
      return message.type;
  }
}

export function formatOutcome(command: Command, response: ProposalResponse): string {
  if (response.type === 'unavailable') return `unavailable (${response.reason})`;
  const { outcome } = response;
  if (!outcome.ok) return `rejected (${outcome.reason})`;
  if (outcome.result.type === 'txn' && !outcome.result.succeeded) return 'the condition is false';
  return command.type === 'put' || command.type === 'txn' ? `done at revision ${outcome.revision}` : 'done';
}

export function formatRenewal(id: LeaseId, response: ClientLeaseResponse): string {
  if (response.type === 'unavailable') return `unavailable (${response.reason})`;
  const lease = formatLease(id);
  return response.type === 'gone'
    ? `${lease} is gone`
    : `${lease} is renewed for ${formatDuration(response.grantedMs)}`;
}

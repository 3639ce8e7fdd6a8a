/** The error reference, from the server's error table and the client's mapping of it. */

import { CallFailure, toLeaseError } from '../../src/client/errors.ts';
import { type ErrorName, errorTable } from '../../src/server/api/wire/errors.ts';
import { codes } from '../../src/transport/rpc/status.ts';
import { code, type Sections, table } from './markdown.ts';

/** For messages that do not explain themselves. */
const remedies: Readonly<Partial<Record<ErrorName, string>>> = {
  keyNotFound: '`ignore_value` and `ignore_lease` need an existing key.',
  valueProvided: 'Send no value with `ignore_value`.',
  leaseProvided: 'Send no lease with `ignore_lease`.',
  tooManyOps: 'Split the transaction, or raise `--max-txn-ops`.',
  duplicateKey: 'Write each key only once per branch.',
  requestTooLarge: 'Send less, or raise `--max-request-bytes`.',
  compacted: 'Read the current keys, and continue from their revision.',
  noSpace:
    'See [Space](../OPERATING.md#space). Without an alarm, the request is too large, or the [lease limit](limits.md) is reached.',
  corrupt: 'See [Diverged state](../operate/troubleshooting.md#diverged-state).',
  leaseNotFound: 'The lease has ended. Grant a new one; `leasectl why ID` gives the cause.',
  leaseExists: 'Use another ID, or 0 to let the member choose.',
  noLeader: 'Not applied. Try another member; see [No leader](../operate/troubleshooting.md#no-leader).',
  notLeader: 'Send the request to the leader.',
  badLeaderTransferee: 'Name a voting member.',
  stopped: 'A write may have been applied. Use another member.',
  timedOut: 'A write may have been applied.',
  tooManyRequests: 'Retry with backoff; see [Overload](../operate/troubleshooting.md#overload).',
  tooManyWatchers: 'Close unused watches.',
  userEmpty: 'Give the client [credentials](../operate/authentication.md).',
  permissionDenied: 'Check the [permissions](../operate/authentication.md#permissions) of the user.',
  authOldRevision: 'Log in again.',
  badAuthToken: 'Log in again.',
  tokenNotSigned: 'Log in on a member that has the private JWT key.',
  sessionExpired: 'The lease of the waiter has ended. Queue again with a new one.',
  electionNotLeader: 'The term of the caller is over.',
  electionNoLeader: 'The election has no candidate.',
  peerUrlExists: 'Remove the member that has this URL first.',
  tooManyLearners: 'Promote or remove a learner, or raise `--max-learners`.',
  learnerNotReady: 'Wait until it has caught up.',
  unhealthy: 'See [Changing members](../OPERATING.md#changing-members).',
  notForLearners: 'Use a voting member.',
  responseTooLarge: 'Read in pages, or omit `prev_kv`.',
  responseStalled: 'The client stopped reading the response.',
  backendUnreadable: 'See [Disk corruption](../operate/troubleshooting.md#disk-corruption).',
  memberLacksSpace:
    'Use another member; see [Space](../OPERATING.md#space). Not applied, except for a `Lock` or `Campaign` that was waiting.',
  memberLags:
    'Ends a `Lock` or `Campaign` that was waiting. Its key may remain; see [the rules](etcd-clients.md#the-lock-and-election-rpcs).',
  behindLeader: 'Not applied. Use another member; see [Catching up](../operate/availability.md#catching-up).',
  badLockRequest: 'The rest of the message names the field and its form.',
  lockHeld: 'The rest of the message names the holder. Set `wait` to queue for the lock.',
  lockLost: 'Stop the work. The rest of the message gives the cause.',
  placeLost: 'The key of a waiting [HTTP lock](../develop/other-languages.md) was deleted, or could not be renewed.',
  internal: 'A bug. Report it with the log of the member.',
};

export function errorSections(): Sections {
  const rows = [...errorTable()].map(([name, [status, message]]) => {
    const inClient = toLeaseError(new CallFailure(codes[status], message, true), 'write');
    return [code(message), `${status} (${codes[status]})`, code(inClient.code), remedies[name] ?? ''];
  });
  return { errors: table(['Message', 'gRPC code', 'Node.js code', 'Remedy'], rows) };
}

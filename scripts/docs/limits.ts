/** The limits that clients can reach, with their values from the code. */

import * as limits from '../../src/base/limits.ts';
import { batchBytesMax, batchCallsMax } from '../../src/proto/batch-limits.ts';
import { lockNameBytesMax, lockTtlHoursMax, lockWaitHoursMax } from '../../src/server/api/lock/http/options.ts';
import { type ErrorName, errorText } from '../../src/server/api/wire/errors.ts';
import { findFlag } from '../../src/server/config/flags/flags.ts';
import { code, type Sections, table } from './markdown.ts';

const count = (value: number): string => value.toLocaleString('en-US');
const error = (name: ErrorName): string => code(errorText(name));

function size(bytes: number): string {
  const power = Math.floor(Math.log2(bytes) / 10);
  return `${count(bytes / 1024 ** power)} ${['bytes', 'KiB', 'MiB', 'GiB'][power]}`;
}

export function limitSections(): Sections {
  const rows = [
    [
      'Data size, without history unless automatic compaction is off (`--quota-backend-bytes`)',
      size(Number(findFlag('quota-backend-bytes')?.defaultValue)),
      error('noSpace'),
    ],
    [
      'Request size (`--max-request-bytes`)',
      `${size(limits.requestBytesMax)}, at most ${size(limits.requestBytesLargest)}`,
      error('requestTooLarge'),
    ],
    ['Response to a read', size(limits.readBytesMax), error('responseTooLarge')],
    ['Response to a write', size(limits.responseBytesMax), error('responseTooLarge')],
    ['Operations in a transaction (`--max-txn-ops`)', count(limits.txnOpsMax), error('tooManyOps')],
    [
      'Nesting of transactions',
      `${count(limits.txnDepthMax)}, or one less if the innermost has operations`,
      error('tooManyOps'),
    ],
    ['Leases', count(limits.leasesMax), error('noSpace')],
    ['TTL', `${count(limits.leaseTtlSecondsMax)} s`, error('leaseTtlTooLarge')],
    ['Name of an HTTP lock', size(lockNameBytesMax), error('badLockRequest')],
    ['TTL and wait of an HTTP lock', `${lockTtlHoursMax} h and ${lockWaitHoursMax} h`, error('badLockRequest')],
    ['Leases in a batched keep-alive', count(limits.leasesPerKeepAliveMax), error('tooManyKeepAlives')],
    ['Watchers (shared)', count(limits.watchersMax), error('tooManyWatchers')],
    ['Watchers per stream', count(limits.watchersPerStreamMax), error('tooManyWatchers')],
    ['Waiting Lock, Campaign and Acquire requests (shared)', count(limits.lockWaitersMax), error('tooManyRequests')],
    [
      'Pending requests, each counted with 4 KiB extra (shared)',
      size(limits.pendingRequestBytesMax),
      error('tooManyRequests'),
    ],
    ['Queued requests per connection', size(limits.connectionBacklogBytesMax), 'HTTP/2 flow control pauses the client'],
    [
      `Requests above ${size(limits.smallMessageBytesMax)} that are arriving or queued`,
      `${size(limits.uploadBytesMax)}, and ${size(limits.uploadBytesPerConnectionMax)} per connection`,
      'Further uploads wait',
    ],
    [
      'Received parts of requests that wait or have stalled',
      size(limits.unreservedUploadBytesMax),
      `${error('tooManyRequests')} for the one that has been silent the longest`,
    ],
    ['Concurrent backups', count(limits.snapshotStreamsMax), error('tooManyRequests')],
    ['Client connections (shared)', count(limits.connectionsMax), 'A new connection is refused'],
    ['HTTP/2 streams (shared)', count(limits.streamsMax), 'A stream is rejected'],
    [
      'Streams per connection (`--max-concurrent-streams`)',
      count(limits.streamsPerConnectionMax),
      'A stream is rejected',
    ],
    ['Calls in one batch, and its size', `${count(batchCallsMax)} calls, ${size(batchBytesMax)}`, '`InvalidArgument`'],
    ['Batched calls in progress per connection', count(limits.batchedCallsPerConnectionMax), 'Further batches wait'],
    [
      'Stream resets per connection',
      `${count(limits.cancelledCallsMax)}, plus ${count(limits.cancelledCallsPerSecondMax)} per second`,
      'GOAWAY',
    ],
    [
      'Open HTTP/1.1 requests',
      `${count(limits.httpOpenRequestsPerConnectionMax)} per connection, and ${count(limits.httpPipelinedRequestsMax)} besides the first of each (shared)`,
      'Further pipelined requests wait',
    ],
    [
      'Pipelined requests that wait behind an open HTTP/1.1 call',
      size(limits.httpReadAheadBytes),
      `The connection is not read. It is closed after ${limits.httpHalfClosedMsMax / 1000} s without a response if a lock call waits, and otherwise after a further ${limits.httpRequestMsMax / 1000} s of silence.`,
    ],
    [
      'HTTP/1.1 request headers',
      `${size(limits.httpHeaderBytesMax)}, and ${count(limits.httpHeaderFieldsMax)} fields`,
      'Status 400',
    ],
    ['gRPC request headers', size(limits.headerListBytesMax), '`ResourceExhausted`'],
    [
      'Unread responses per connection',
      size(limits.unreadBytesPerConnectionMax),
      `${error('tooManyRequests')}, from three quarters of it`,
    ],
    ['Unread responses in total', size(limits.unreadBytesMax), 'The connection with the most is closed'],
    ['Time without reading a response', `${limits.responseStallMsMax / 1000} s`, error('responseStalled')],
  ];
  return { limits: table(['Limit', 'Value', 'When exceeded'], rows) };
}

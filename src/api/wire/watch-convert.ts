/** Converts watch requests for the `WatchHub`, and rejections into etcd's cancel reasons. */
import { unreachable } from '../../base/assert.ts';
import { toBytes as bytesOfText, longLivedCopy } from '../../base/bytes.ts';
import type { WatchRejection } from '../../state/watch/hub.ts';
import type { WatchSpec } from '../../state/watch/watcher.ts';
import { errorText } from './errors.ts';
import { toNumber } from './int64.ts';
import type { WatchCreateRequest } from './messages.ts';

const firstKey = bytesOfText('\0');
const filterNoPut = 0;
const filterNoDelete = 1;
/** etcd's texts (mvcc/watcher.go), sent in `cancel_reason` without a code. */
const emptyRangeText = 'mvcc: watcher range is empty';
const duplicateIdText = 'mvcc: duplicate watch ID provided on the WatchStream';

/**
 * As in etcd, an empty key means the smallest key, so that ("", "\0") covers everything. The keys are copied, so the request buffer is not
 * retained.
 */
export function toWatchSpec(message: WatchCreateRequest): WatchSpec {
  return {
    key: message.key.length === 0 ? firstKey : longLivedCopy(message.key),
    rangeEnd: longLivedCopy(message.rangeEnd),
    startRevision: toNumber(message.startRevision),
    noPut: message.filters.includes(filterNoPut),
    noDelete: message.filters.includes(filterNoDelete),
    prevKv: message.prevKv,
  };
}

/** Why a watcher was not created. All but `compacted` are reported in one response that is both created and canceled. */
export type CreateRejection =
  | WatchRejection
  | { readonly type: 'tooMany' }
  | { readonly type: 'duplicateId' | 'negativeStart' }
  | { readonly type: 'denied'; readonly reason: string };

/** The `cancel_reason`; undefined for `compacted`, where the watcher is created and then canceled. */
export function toCancelReason(rejection: CreateRejection): string | undefined {
  switch (rejection.type) {
    case 'compacted':
      return undefined;
    case 'emptyRange':
      return emptyRangeText;
    case 'duplicateId':
      return duplicateIdText;
    case 'negativeStart':
      return errorText('compacted');
    case 'denied':
      return rejection.reason;
    case 'tooMany':
      return errorText('tooManyWatchers');
    default:
      return unreachable(rejection);
  }
}

/** Converts watch requests for the `WatchHub` (state/watch/hub.ts). */
import { toBytes as bytesOfText, longLivedCopy } from '../../base/bytes.ts';
import type { WatchSpec } from '../../state/watch/watcher.ts';
import { toNumber } from './int64.ts';
import type { WatchCreateRequest } from './messages.ts';

const firstKey = bytesOfText('\0');
const filterNoPut = 0;
const filterNoDelete = 1;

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

/** Converts watch requests for the hub, and refused watches into texts. `watch-encode.ts` encodes answers. */
import { unreachable } from '../base/assert.ts';
import { bytesOf as bytesOfText, longLivedCopy } from '../base/bytes.ts';
import type { WatchRefusal } from '../watch/hub.ts';
import type { WatchSpec } from '../watch/watcher.ts';
import { errorText } from './errors.ts';
import { numberOf } from './int64.ts';
import type { WatchCreateRequest } from './messages.ts';

const firstKey = bytesOfText('\0');
const filterNoPut = 0;
const filterNoDelete = 1;
/** etcd's texts (mvcc/watcher.go), sent in `cancel_reason` without a code. */
const emptyRangeText = 'mvcc: watcher range is empty';
const duplicateIdText = 'mvcc: duplicate watch ID provided on the WatchStream';

/** An empty key means the smallest one, so that ("", "\0") is everything, as in etcd. Keeps no memory of the request. */
export function watchSpecOf(message: WatchCreateRequest): WatchSpec {
  return {
    key: message.key.length === 0 ? firstKey : longLivedCopy(message.key),
    rangeEnd: longLivedCopy(message.rangeEnd),
    startRevision: numberOf(message.startRevision),
    noPut: message.filters.includes(filterNoPut),
    noDelete: message.filters.includes(filterNoDelete),
    prevKv: message.prevKv,
  };
}

/** Why there is no watcher. All but `compacted` are reported in one response that is both created and canceled. */
export type Refused =
  | WatchRefusal
  | { readonly type: 'tooMany' }
  | { readonly type: 'duplicateId' | 'negativeStart' }
  /** The caller may not. */
  | { readonly type: 'denied'; readonly reason: string };

/** The `cancel_reason`; undefined for `compacted`, where the watcher is created and then canceled. */
export function refusalText(refused: Refused): string | undefined {
  switch (refused.type) {
    case 'compacted':
      return undefined;
    case 'emptyRange':
      return emptyRangeText;
    case 'duplicateId':
      return duplicateIdText;
    case 'negativeStart':
      return errorText('compacted');
    case 'denied':
      return refused.reason;
    case 'tooMany':
      return errorText('tooManyWatchers');
    default:
      return unreachable(refused);
  }
}

/**
 * etcd 3.7's KV.RangeStream: sends a range in messages of moderate size. The result refers to immutable versions, so
 * all messages show the starting revision despite later writes and compactions. Each message is encoded only when the
 * stream is writable, and its key count is adapted to the size of the previous one.
 */

import type { Sequence } from '../../../base/collections/paged-list.ts';
import { responseStallMsMax } from '../../../base/limits.ts';
import type { RangeResult } from '../../../core/store/commands/outcome.ts';
import type { KeyVersion } from '../../../core/store/mvcc/memory/key-version.ts';
import { createDetachedVersion } from '../../../core/store/mvcc/memory/version-writer.ts';
import type { Outgoing } from '../../../transport/rpc/service.ts';
import type { CallContext } from '../call-context.ts';
import { resolvesWithin } from '../host-clock.ts';
import type { Api } from '../method.ts';
import { toRange } from '../wire/convert.ts';
import { encodeRangeStreamResponse } from '../wire/encode/large-kv-responses.ts';
import { rpcError } from '../wire/errors.ts';
import type { RangeRequest } from '../wire/messages.ts';
import { readRange, whenReadable } from './read.ts';
import { checkRange } from './validate.ts';

const initialKeyCount = 10;

export async function streamRange(
  api: Api,
  message: RangeRequest,
  outgoing: Outgoing,
  ctx: CallContext,
): Promise<void> {
  const { member, headers } = api;
  checkRange(message);
  const range = toRange(message);
  if (range.sortOrder !== 'none' && (range.sortOrder !== 'ascend' || range.sortTarget !== 'key')) {
    throw rpcError('sortedStream');
  }
  if (range.minModRevision || range.maxModRevision || range.minCreateRevision || range.maxCreateRevision) {
    throw rpcError('filteredStream');
  }
  const { result, revision } = await whenReadable(member, ctx, message.serializable, () => readRange(api, ctx, range));
  const header = headers.field(revision).bytes;
  const versions = getVersions(result);
  const targetBytes = member.options.maxRequestBytes;
  let from = 0;
  for (let keyCount = initialKeyCount; ;) {
    const to = Math.min(from + keyCount, versions.length);
    const found = {
      versions: Array.from({ length: to - from }, (_, at) => versions.at(from + at) as KeyVersion),
      withValues: !range.keysOnly,
    };
    const isLast = to === versions.length;
    const summary = isLast ? { header, more: result.more, count: result.count } : undefined;
    const bytes = await member.scheduler.run('bulk', () => encodeRangeStreamResponse(found, summary), ctx.peer);
    if (!outgoing.write(bytes)) {
      // Stop counting as a large read. The client may wait for its other reads before it consumes this stream, and
      // those would deadlock if they were queued behind the stream.
      ctx.permit?.release('succeeded');
      const isRead = await resolvesWithin(member.clock, outgoing.whenWritable(), responseStallMsMax);
      if (!isRead) throw rpcError('responseStalled');
    }
    if (isLast || ctx.signal.aborted) return;
    if (bytes.length < targetBytes / 2) keyCount *= 2;
    else if (bytes.length > targetBytes * 2) keyCount = Math.max(1, keyCount >> 1);
    from = to;
  }
}

/** A large result refers to the stored versions (`found`). Reading its `kvs` would copy all keys and values. */
function getVersions(result: RangeResult): Sequence<KeyVersion> {
  return result.found?.versions ?? result.kvs.map((kv) => createDetachedVersion({ ...kv, sub: 0 }));
}

/**
 * etcd 3.7's KV.RangeStream: sends a list in messages of moderate size, all of the revision at which it began, despite later writes and
 * compactions. The list holds versions, which never change. A message is encoded when the client has taken those before, and its number of
 * keys follows from the size of the last.
 */

import { answerStallMsMax } from '../base/limits.ts';
import type { Sequence } from '../base/pages.ts';
import type { KeyVersion } from '../state/key-version.ts';
import type { RangeResult } from '../state/outcome.ts';
import { loneVersion } from '../state/version-writer.ts';
import { rangeOf } from '../wire/convert.ts';
import { refusalError, rpcError, toRpcError } from '../wire/errors.ts';
import { listMessage } from '../wire/long-kv-answers.ts';
import { type RangeRequest, wire } from '../wire/messages.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext, Method, Outgoing } from '../wire/transport.ts';
import type { Admission } from './admission/admission.ts';
import type { Headers } from './header.ts';
import { within } from './host-clock.ts';
import { mayRead } from './may-read.ts';
import type { Member } from './member.ts';
import { openFor, steppedRead } from './stepped-reads.ts';
import { checkRange } from './validate.ts';

const firstKeys = 10;

/** `onBug`: see `toRpcError`. */
export function rangeStreamMethod(
  member: Member,
  admission: Admission,
  headers: Headers,
  onBug: (error: unknown) => void,
): Method {
  return {
    kind: 'serverStream',
    call: (request, outgoing, ctx) => {
      streamed(member, admission, headers, wire.RangeRequest.decode(request), outgoing, ctx).then(
        () => outgoing.end(),
        (error: unknown) => outgoing.fail(toRpcError(error, onBug)),
      );
    },
  };
}

async function streamed(
  member: Member,
  admission: Admission,
  headers: Headers,
  message: RangeRequest,
  outgoing: Outgoing,
  ctx: CallContext,
): Promise<void> {
  checkRange(message);
  const range = rangeOf(message);
  if (range.sortOrder !== 'none' && (range.sortOrder !== 'ascend' || range.sortTarget !== 'key'))
    throw rpcError('sortedStream');
  if (range.minModRevision || range.maxModRevision || range.minCreateRevision || range.maxCreateRevision)
    throw rpcError('filteredStream');
  await mayRead(member, ctx, message.serializable);
  const { result, revision } = await steppedRead(member, admission, ctx, (state) => openFor(state, ctx, range));
  // The client may consume this stream only after other reads have finished.
  ctx.ticket?.release(true);
  if (result.type === 'refused') throw refusalError(result.refusal);
  const header = headers.field(revision).bytes;
  const versions = versionsOf(result);
  const bytesWanted = member.options.maxRequestBytes;
  let from = 0;
  for (let keys = firstKeys; ; ) {
    const to = Math.min(from + keys, versions.length);
    const found = {
      versions: Array.from({ length: to - from }, (_, at) => versions.at(from + at) as KeyVersion),
      withValues: !range.keysOnly,
    };
    const isLast = to === versions.length;
    const bytes = listMessage(found, isLast ? { header, more: result.more, count: result.count } : undefined);
    readTurns.spent(bytes.length);
    if (!outgoing.write(bytes) && !(await within(member.clock, outgoing.whenWritable(), answerStallMsMax)))
      throw rpcError('answerNotTaken');
    if (isLast || ctx.signal.aborted) return;
    if (bytes.length < bytesWanted / 2) keys *= 2;
    else if (bytes.length > bytesWanted * 2) keys = Math.max(1, keys >> 1);
    from = to;
    await readTurns.goOn(ctx.peer);
  }
}

/** A large result copies all its keys and values if `kvs` is read. */
function versionsOf(result: RangeResult): Sequence<KeyVersion> {
  return result.found?.versions ?? result.kvs.map((kv) => loneVersion({ ...kv, sub: 0 }));
}

/**
 * `leasectl why` queries all members to explain why a lease or lock was lost, or to show its holder. Each member
 * returns its own records of the lease through leasehold's `Explain` RPC, and tools/diagnosis/explain.ts combines them.
 */

import { LeaseError } from '../../../client/errors.ts';
import { escapeControls } from '../../../client/listing/escape.ts';
import { WatchStreamPool } from '../../../client/watch/stream-pool.ts';
import { getHeader, type ResponseOf } from '../../../client/wire/codec.ts';
import { SortOrder, SortTarget } from '../../../proto/generated/enums.ts';
import { explain, type LeaseExplanation } from '../../diagnosis/explain.ts';
import { type HolderHistory, HolderTracker } from '../../diagnosis/holders.ts';
import type { Row } from '../../diagnosis/rows.ts';
import type { MemberReport } from '../../diagnosis/timeline.ts';
import { type Command, type Context, requireOneArgument } from '../context.ts';
import { formatError, generalError } from '../exit.ts';
import { listMemberEndpoints, type MemberEndpoint } from '../member-endpoints.ts';
import { hex16, type JsonValue, withTextIds } from '../output/go-format.ts';
import { messageJson } from '../output/message.ts';
import { columnWidth, formatTable } from '../output/table.ts';
import { isProgress, RawWatcher } from '../raw-watcher.ts';

const progressIntervalMs = 50;

/** Keeps the complete response, for JSON output. */
interface WireReport extends MemberReport {
  readonly response?: ResponseOf<'explain'>;
}

export const why: Command = {
  name: 'why',
  usage: '<leaseID or key>',
  summary: 'Explain why a lease or lock was lost, or show its holder',
  about: `Combines what each member has recorded since its start: ended leases, last renewals, leader changes and freezes.
For a key or lock, lists the most recent holders since the last compaction.`,
  examples: ['why lock/invoice', 'why 694d81417acd4c0a  # as lease list prints it'],
  prints: 'rows',
  noAbbreviation: true,
  async run(context) {
    const name = requireOneArgument(context, 'why needs a lease ID or a key as argument');
    const members = await listMemberEndpoints(context);
    const result = await explain(name, {
      fetchReports: (lease) => Promise.all(members.map((member) => fetchReport(context, member, lease))),
      readHolderHistory: (key, pastMax) => readHolderHistory(context, key, pastMax),
    });
    if (result.type === 'lease') return show(context, result.rows, toJson(result.explanation));
    if (result.type === 'nothing') {
      show(context, result.rows, { key: name });
      throw generalError();
    }
    const { rows, holders, waiting } = result;
    show(context, rows, {
      key: name,
      holders: holders.map(({ holder: { key, from, to, token, identity }, explanation }) => ({
        key,
        from,
        to: to ?? 0n,
        ...(explanation && toJson(explanation)),
        token,
        ...identity,
      })),
      waiting,
    });
  },
};

function show({ output }: Context, rows: readonly Row[], json: JsonValue): void {
  const escaped = rows.map(([label, text]): Row => [escapeControls(label), escapeControls(text)]);
  const width = columnWidth(escaped.map(([label]) => label));
  output.rows({
    simple: () => escaped.map(([label, text]) => `${label.padEnd(width)}  ${text}\n`),
    table: () => formatTable(['SUBJECT', 'DETAILS'], rows),
    json: () => withTextIds(json),
    fields: (lines) => {
      // The `fields` and JSON formats name the cause `so`, and scripts depend on that name.
      for (const [label, text] of rows) lines.quoted(label === '  cause' ? 'so' : escapeControls(label.trim()), text);
    },
  });
}

/** Scripts depend on these keys. `lives`: the lease exists. `so`: the cause of its end. `told`: a member's response. */
function toJson({ lease, reports, timeline, conclusion }: LeaseExplanation<WireReport>) {
  return {
    lease: hex16(lease),
    lives: timeline.live !== undefined,
    so: conclusion,
    members: reports.map(({ name, response, failure }) => ({
      name,
      ...(response === undefined ? { error: failure ?? '' } : { told: messageJson('ExplainResponse', response) }),
    })),
  };
}

async function fetchReport(
  context: Context,
  { endpoint, ...member }: MemberEndpoint,
  lease: bigint,
): Promise<WireReport> {
  if (endpoint === '') return { ...member, failure: 'has not started yet' };
  try {
    const response = await context.readFrom(endpoint, 'explain', { id: lease });
    return { ...member, response, receivedAtMs: Date.now() };
  } catch (error) {
    if (!(error instanceof LeaseError)) throw error;
    if (error.code === 'permission_denied') {
      const remedy = '"leasectl locks NAME" shows a lock\'s holder without its lease';
      throw generalError(`${formatError(error)}; the lease has a key that the user may not read. ${remedy}`);
    }
    return { ...member, failure: error.code === 'unimplemented' ? 'does not support this query' : 'is not responding' };
  }
}

/** Replays the events of a key and its queue since the last compaction. Keeps the last `pastMax` former holders. */
async function readHolderHistory(context: Context, name: string, pastMax: number): Promise<HolderHistory> {
  // The range covers the key itself and its lock queue, because `0` is the character after `/`.
  const range = { key: Buffer.from(name), rangeEnd: Buffer.from(`${name}0`) };
  const currentRevision = getHeader(await context.call('range', { ...range, countOnly: true }, 'read')).revision;
  const streams = new WatchStreamPool((await context.client()).core);
  const tracker = new HolderTracker(name, pastMax);
  // A member responds to a progress request only after it has sent all pending events, so that response marks the end
  // of the history.
  const progressTimer = setInterval(() => streams.requestProgress(), progressIntervalMs);
  try {
    for (let startRevision = 1n; ;) {
      const watcher = new RawWatcher(streams, { ...range, startRevision });
      let compactRevision = 0n;
      try {
        for await (const response of watcher.responses()) {
          for (const event of response.events) tracker.apply(event);
          if (isProgress(response) && getHeader(response).revision >= currentRevision) return tracker.history;
          if (!response.canceled) continue;
          compactRevision = response.compactRevision;
          if (compactRevision === 0n) throw generalError(response.cancelReason);
        }
      } finally {
        watcher.close();
      }
      // Earlier events were compacted, so start from the keys that existed at the compaction revision.
      const oldestFirst = { sortTarget: SortTarget.CREATE, sortOrder: SortOrder.ASCEND };
      const { kvs } = await context.call('range', { ...range, ...oldestFirst, revision: compactRevision }, 'read');
      for (const kv of kvs) tracker.addExisting(kv);
      startRevision = compactRevision + 1n;
    }
  } finally {
    clearInterval(progressTimer);
  }
}

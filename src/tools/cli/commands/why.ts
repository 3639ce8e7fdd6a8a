/**
 * `leasectl why` queries all members to explain why a lease or lock was lost, or to show its holder. Each member
 * returns its own records of the lease through leasehold's `Explain` RPC, and tools/diagnosis/explain.ts combines them.
 */

import { escapeControls } from '../../../client/listing/escape.ts';
import { explain, type LeaseExplanation } from '../../diagnosis/explain.ts';
import type { Row } from '../../diagnosis/rows.ts';
import { afterNamespace, type Command, type Context, requireOneArgument } from '../context.ts';
import { generalError } from '../exit.ts';
import { valueFlag } from '../flags.ts';
import { hex16, type JsonValue, withTextIds } from '../output/go-format.ts';
import { messageJson } from '../output/message.ts';
import { columnWidth, formatTable } from '../output/table.ts';
import { openWhySources, type WireReport } from '../why-sources.ts';

export const why: Command = {
  name: 'why',
  usage: '<lock, job, key or leaseID>',
  summary: 'Explain why a lease or lock was lost, or show its holder',
  about: `Combines what each member has recorded since its start: ended leases, last renewals, leader changes and freezes.
For a key, lock or job, lists the holders with the command that ends each, the waiters, and the latest former holders.
Without a quorum, shows one member's local copy. See docs/operate/troubleshooting.md.`,
  examples: ['why lock/invoice', 'why nightly --namespace=shop/', 'why 694d81417acd4c0a  # as lease list prints it'],
  flags: [valueFlag('namespace', '', 'The namespace of the lock, job or key')],
  prints: 'rows',
  noAbbreviation: true,
  async run(context) {
    const name = requireOneArgument(context, 'why needs a lock, a job, a key or a lease ID as argument');
    const sources = await openWhySources(context, context.values.text('namespace'));
    let result = await explain(name, sources);
    // The name may include the namespace, as those in "leasectl jobs" do.
    const rest = afterNamespace(context, name);
    if (result.type === 'nothing' && rest) result = await explain(rest, sources);
    if (result.type === 'lease') return show(context, result.rows, toJson(result.explanation));
    if (result.type === 'nothing') {
      show(context, result.rows, { key: name });
      throw generalError();
    }
    const { rows, holders, waiting, isLocal } = result;
    show(context, rows, {
      key: name,
      ...(isLocal && { isLocal }),
      holders: holders.map(({ holder, explanation }) => ({
        key: holder.key,
        from: holder.fromRevision,
        to: holder.toRevision ?? 0n,
        ...(explanation && toJson(explanation)),
        token: holder.token,
        heldMs: holder.heldMs,
        isHeldLowerBound: holder.isHeldLowerBound,
        ...holder.identity,
      })),
      waiting: waiting.map(({ key }) => key),
      waiters: waiting.map(({ key, token, lease, identity }) => ({ key, token, lease: hex16(lease), ...identity })),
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

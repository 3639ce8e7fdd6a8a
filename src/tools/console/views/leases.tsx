/** The leases that expire next. */
import type { JSX } from 'preact';
import type { ExpiringLease } from '../api.ts';
import { formatCount, formatDuration, formatId, formatKey, formatTtl, truncate } from '../format.ts';
import { href } from '../route.ts';
import { describeFailure, isDenial, withoutNamespace } from '../scope.ts';
import { Section, Table, type ViewProps } from './parts.tsx';

const keysLengthMax = 80;

export function LeasesView({ leases: reading, survey }: ViewProps): JSX.Element {
  const { leases = [], count = '0', exact = false } = reading.data ?? {};
  const total = formatCount(Number(count));
  const selection = `${formatCount(leases.length)} of ${total}: ${exact ? 'the next to expire' : 'others may expire sooner'}`;
  const rows = leases.map((lease) => {
    const [leftMs, ttlMs, id] = [Number(lease.ttl_ms ?? 0), Number(lease.granted_ttl_ms), formatId(lease.id)];
    return {
      key: id,
      cells: [
        <a href={href('why', { name: id })}>{id}</a>,
        <span class="duration">
          <span>{leftMs <= 0 ? 'due' : formatDuration(leftMs)}</span>
          <span>
            <i class="good" style={{ width: `${Math.min(100, (100 * Math.max(0, leftMs)) / ttlMs)}%` }} />
          </span>
        </span>,
        formatTtl(ttlMs),
        formatKeys(lease),
      ],
    };
  });
  // A member leaves out the leases whose keys the user may not read, instead of refusing the request.
  const denial = isDenial(survey.error) && <p class="failure">{describeFailure(survey.error)}</p>;
  const none = reading.isStale ? 'Listing the leases needs a leader.' : 'There is no lease that your user may read.';
  const note = leases.length === 0 ? '' : Number(count) > leases.length ? selection : `${total} in total`;
  return (
    <Section isMain title="Leases that expire next" reading={reading} note={note}>
      {denial}
      {rows.length > 0 && <Table id="leases" titles={['Lease', 'Remaining', 'TTL', 'Keys']} rows={rows} />}
      {rows.length === 0 && <p class="empty">{none}</p>}
    </Section>
  );
}

/** Names only as many keys as fit a short row. A member may have truncated them, so their ends are not shown. */
function formatKeys({ keys = [], key_count = '0' }: ExpiringLease): string {
  const texts = keys.map((key) => truncate(withoutNamespace(formatKey(key)), keysLengthMax));
  while (texts.length > 1 && texts.join(', ').length > keysLengthMax) texts.pop();
  const more = Number(key_count) - texts.length;
  return texts.length === 0 ? '' : `${texts.join(', ')}${more > 0 ? ` and ${formatCount(more)} more` : ''}`;
}

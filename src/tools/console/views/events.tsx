/** Recent events, newest first. Those that had one cause are one entry. */
import type { JSX } from 'preact';
import type { ClusterStatus } from '../api.ts';
import { hasLogLines } from '../event-log.ts';
import type { EventGroup } from '../events.ts';
import { formatList, formatQuantity, formatTime, memberName } from '../format.ts';
import { Filter, Section, type ViewProps } from './parts.tsx';

export function EventsView({ route, status, events }: ViewProps): JSX.Element {
  const filter = route.filter.trim().toLowerCase();
  const matches = events.filter((group) =>
    [group, ...group.related].some(({ text, details }) => `${text} ${details}`.toLowerCase().includes(filter)),
  );
  const note = describeSources(status);
  const none = filter === '' ? 'Nothing has happened but routine work.' : 'Nothing matches the filter.';
  return (
    <Section isMain title="Events" note={note} controls={<Filter route={route} label="Filter the events" />}>
      {matches.length === 0 ? <p class="empty">{none}</p> : <EventList events={matches} />}
    </Section>
  );
}

/** A member keeps only its latest lines, and none across a restart, so older events are missing without a trace. */
function describeSources(status: ClusterStatus): string {
  if (!hasLogLines(status)) return "Only root may read the members' logs. These events were observed by this page.";
  const absent = status.members.filter(({ report }) => report === undefined).map(memberName);
  const sinceMs = Math.max(...status.members.map(({ report }) => Number(report?.lines?.[0]?.time_ms ?? 0)));
  const ofAbsent = absent.length === 0 ? '' : `, and those of ${formatList(absent)},`;
  return `Events before ${formatTime(sinceMs)}${ofAbsent} may be missing. The members' logs have them.`;
}

export function EventList({ events }: { readonly events: readonly EventGroup[] }): JSX.Element {
  return (
    <ol id="events" class="card">
      {events.map(({ atMs, level, text, details, href, related }) => (
        <li key={`${atMs} ${text} ${details}`} class={`level-${level}`}>
          <time dateTime={new Date(atMs).toISOString()}>{formatTime(atMs)}</time>
          <div>
            <p>{href === undefined ? text : <a href={href}>{text}</a>}</p>
            {details !== '' && <p class="note">{details}</p>}
            {related.length > 0 && (
              <details>
                <summary>{formatQuantity(related.length, 'related event')}</summary>
                {related.map((each) => (
                  <p class="note">{`${formatTime(each.atMs)} ${each.text} ${each.details}`}</p>
                ))}
              </details>
            )}
          </div>
        </li>
      ))}
    </ol>
  );
}

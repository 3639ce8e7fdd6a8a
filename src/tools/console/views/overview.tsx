/** The first view: whether anything is wrong, and the first few locks, jobs, groups and events. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { leasectl } from '../actions.ts';
import { href, type View } from '../route.ts';
import { commandName, currentScope } from '../scope.ts';
import type { Survey } from '../survey.ts';
import { EventList } from './events.tsx';
import { jobKind } from './jobs.tsx';
import { describeCount, incompleteText, type Kind, sortItems } from './listing.tsx';
import { lockKind } from './locks.tsx';
import { groupKind } from './partitions.tsx';
import { Command, Section, type ViewProps } from './parts.tsx';

const shownMax = 5;

export function Overview({ survey, events, isWell }: ViewProps): JSX.Element {
  const { data } = survey;
  const isEmpty = data?.isComplete === true && data.locks.length + data.jobs.length + data.groups.length === 0;
  return (
    <>
      <h1 class="unseen">Overview</h1>
      {isWell && data !== undefined && !survey.isStale && (
        <p id="all-well">
          <strong>Nothing is wrong.</strong> All members respond, and no lock, job or group of partitions needs
          attention.
        </p>
      )}
      {data?.isComplete === false && <p class="hint">{incompleteText}</p>}
      {data === undefined && <Section title="Locks, jobs and partitions" reading={survey} />}
      {isEmpty && (isWell ? <Welcome /> : <p class="empty">No lock, job or partition is in use.</p>)}
      <Excerpt kind={lockKind} view="locks" survey={survey} />
      <Excerpt kind={jobKind} view="jobs" survey={survey} />
      <Excerpt kind={groupKind} view="partitions" survey={survey} />
      {events.length > 0 && (
        <Section title="Recent events" controls={<a href={href('events')}>All events</a>}>
          <EventList events={events.slice(0, shownMax)} />
        </Section>
      )}
    </>
  );
}

interface ExcerptProps<Item> extends Pick<ViewProps, 'survey'> {
  readonly kind: Kind<Item>;
  readonly view: View;
}

function Excerpt<Item>({ kind, view, survey }: ExcerptProps<Item>): JSX.Element | null {
  const items = useMemo(
    () => (survey.data === undefined ? [] : sortItems(kind, kind.select(survey.data))),
    [survey.data],
  );
  if (items.length === 0) return null;
  const all = <a href={href(view)}>{`All ${view}`}</a>;
  return (
    <Section title={kind.title} reading={survey} note={describeCount(kind, items)} controls={all}>
      <kind.Table items={items.slice(0, shownMax)} nowMs={(survey.data as Survey).nowMs} />
    </Section>
  );
}

function Welcome(): JSX.Element {
  const name = commandName(`${currentScope().namespace}demo`);
  return (
    <section id="welcome" class="card">
      <h2>No lock, job or partition is in use yet</h2>
      <p>
        This page shows who holds and awaits each lock, how scheduled jobs have run, and which instance owns which
        partitions. If something is stuck, it says so at the top, and offers the remedy.
      </p>
      <p>
        To see a lock appear, run this in a terminal. Run it in a second one to get a waiter, and end it with Ctrl-C.
      </p>
      <Command text={leasectl('lock', { name })} />
    </section>
  );
}

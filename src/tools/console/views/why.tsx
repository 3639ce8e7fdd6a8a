/** Shows the lines of `leasectl why` for a lock, a job, a key or a lease, and keeps them current. */
import type { JSX } from 'preact';
import { jobLockName } from '../../../client/listing/jobs.ts';
import type { ClusterStatus } from '../api.ts';
import { withLocalOccurrence } from '../format.ts';
import { type Reading, useReading } from '../reading.ts';
import { href, type Route } from '../route.ts';
import { fullNames, shownName } from '../scope.ts';
import { type Explanation, fetchExplanation } from '../why.ts';
import { Section, type ViewProps } from './parts.tsx';
import { Timeline } from './timeline.tsx';

const intervalMs = 2_500;

/** Explains the first of these full names or lease IDs that exists. */
export function useExplanation(names: readonly string[], status: ClusterStatus, isLock: boolean): Reading<Explanation> {
  const read = async (): Promise<Explanation> => {
    const first = await fetchExplanation(names[0] ?? '', status, isLock);
    for (const name of first.type === 'nothing' ? names.slice(1) : []) {
      const other = await fetchExplanation(name, status, isLock).catch(() => first);
      if (other.type !== 'nothing') return other;
    }
    return first;
  };
  return useReading(read, { intervalMs });
}

export function WhyForm({ route }: { readonly route: Route }): JSX.Element {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const name = String(new FormData(event.currentTarget as HTMLFormElement).get('name'));
    if (name.trim() !== '') location.hash = href('why', { name });
  };
  return (
    <form id="why-form" onSubmit={submit}>
      <input
        id="why-name"
        name="name"
        type="search"
        aria-label="Name or lease ID to explain"
        placeholder="Name or lease ID"
        defaultValue={route.view === 'why' ? route.name : ''}
        maxLength={4096}
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
      />
      <button type="submit">Explain</button>
    </form>
  );
}

export function WhyView({ route: { name }, status, survey }: ViewProps): JSX.Element {
  // Spaces around a name are usually from pasting it, but can be part of it. A lease ID has no namespace.
  const trimmed = name.trim();
  const ids = /^(0x)?[0-9a-f]+$/i.test(trimmed) ? [trimmed] : [];
  const names = [...new Set([...fullNames(trimmed), ...fullNames(name), ...ids])];
  const reading = useExplanation(names, status, false);
  const group = survey.data?.groups.find(({ fullName }) => names.includes(fullName));
  const link = group === undefined ? findLink(reading.data) : <a href={href('group', group)}>Open the group</a>;
  const isOnlyGroup = group !== undefined && reading.data?.type === 'nothing';
  return (
    <>
      <Section isMain title={shownName(name)} note={group && 'A group of partitions'} controls={link} />
      <Timeline reading={reading} />
      {!isOnlyGroup && <Diagnosis reading={reading} />}
    </>
  );
}

function findLink(explanation: Explanation | undefined): JSX.Element | undefined {
  if (explanation?.type !== 'key') return undefined;
  const { name, job, holders } = explanation;
  if (job !== undefined && name === job.namespace + jobLockName(job.name)) {
    return <a href={href('job', job)}>Open the job</a>;
  }
  return holders.some(({ holder }) => holder.key !== name) ? (
    <a href={href('lock', { name })}>Open the lock</a>
  ) : undefined;
}

export function Diagnosis({ reading }: { readonly reading: Reading<Explanation> }): JSX.Element {
  return (
    <Section title="Diagnosis" reading={reading} note={'What "leasectl why" reports, from all members'}>
      <dl id="why" class="card">
        {reading.data?.rows.map(([label, text]) => [
          <dt class={label.startsWith(' ') ? 'indented' : undefined}>{shownName(label.trim())}</dt>,
          <dd>{['  run', '  status'].includes(label) ? withLocalOccurrence(text) : text}</dd>,
        ])}
      </dl>
    </Section>
  );
}

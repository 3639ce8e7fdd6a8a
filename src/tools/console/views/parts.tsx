/**
 * The components that several of the console's views share: sections, tables, badges, commands, filters and pages. A
 * `Reading` is data that is read repeatedly, with its time and the last error (`reading.ts`).
 */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterStatus, ExpiringLeases } from '../api.ts';
import { connection } from '../connection.ts';
import type { EventGroup } from '../events.ts';
import { capitalize, formatCount, formatTime } from '../format.ts';
import type { Reading } from '../reading.ts';
import { changeRoute, type Route } from '../route.ts';
import { describeFailure, shownName, withoutNamespace } from '../scope.ts';
import type { Survey } from '../survey.ts';

/** Data that is costly to read is refreshed less often. From this age on, its time is shown. */
const delayedMs = 8_000;

export interface ViewProps {
  readonly route: Route;
  readonly status: ClusterStatus;
  /** All locks, jobs and groups that the user may read. */
  readonly survey: Reading<Survey>;
  readonly leases: Reading<ExpiringLeases>;
  readonly events: readonly EventGroup[];
  /** True if the page shows no notice of a problem. */
  readonly isWell: boolean;
}

interface SectionProps {
  readonly title: ComponentChildren;
  /** Whether the title is that of the whole view. */
  readonly isMain?: boolean;
  /** The data from which the children are made. */
  readonly reading?: Reading<unknown>;
  readonly note?: ComponentChildren;
  readonly controls?: ComponentChildren;
  readonly children?: ComponentChildren;
}

/** A titled part of a view. It says if its data is still being read, could not be read, or is not current. */
export function Section({ title, isMain = false, reading, note, controls, children }: SectionProps): JSX.Element {
  const Heading = isMain ? 'h1' : 'h2';
  // Stale data cannot be refreshed, or is one member's own copy. Delayed data is being refreshed, but slowly.
  const isStale = reading?.isStale ?? (!connection.isConnected || connection.isPaused);
  const isMissing = reading !== undefined && reading.data === undefined;
  const isDelayed = reading !== undefined && !isMissing && !isStale && Date.now() - reading.atMs > delayedMs;
  const age = reading?.isLocal ? "one member's copy" : `as of ${formatTime(reading?.atMs ?? connection.polledAtMs)}`;
  const failure = reading?.error === undefined ? undefined : capitalize(describeFailure(reading.error));
  return (
    <section class={isStale ? 'stale' : undefined}>
      <div class="title">
        <Heading>{title}</Heading>
        {isStale && <span class="stale-mark">{`Not current: ${age}`}</span>}
        {isDelayed && <small>{`As of ${formatTime(reading.atMs)}`}</small>}
        <p class="note">{isMissing ? '' : note}</p>
        {controls}
      </div>
      {failure !== undefined && <p class="failure">{failure}</p>}
      {isMissing ? failure === undefined && <p class="empty">Reading …</p> : children}
    </section>
  );
}

export interface Row {
  readonly key: string;
  readonly cells: readonly ComponentChildren[];
}

interface TableProps {
  readonly id: string;
  readonly titles: readonly string[];
  readonly rows: readonly Row[];
}

/** On a narrow screen, each cell is shown beside its title, and an empty one is left out. */
export function Table({ id, titles, rows }: TableProps): JSX.Element {
  return (
    <table id={id}>
      <thead>
        <tr>
          {titles.map((title) => (
            <th key={title} scope="col">
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map(({ key, cells }) => (
          <tr key={key} onClick={openRow}>
            {cells.map((cell, column) => (
              <td key={titles[column]} data-title={titles[column]}>
                {cell ? <div>{cell}</div> : null}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** A click anywhere in a row follows the link of its name, unless it ends a selection of text, such as a token. */
function openRow({ currentTarget, target }: MouseEvent): void {
  if ((target as Element).closest('a, button') !== null || getSelection()?.isCollapsed === false) return;
  (currentTarget as Element).querySelector<HTMLElement>('a.name')?.click();
}

export function NameLink({ name, href }: { readonly name: string; readonly href: string }): JSX.Element {
  return (
    <a class="name" href={href} title={withoutNamespace(name)}>
      {shownName(name)}
    </a>
  );
}

const tones: Readonly<Record<string, string>> = {
  ok: 'good',
  succeeded: 'good',
  leader: 'good',
  running: 'busy',
  new: 'busy',
  paused: 'warning',
  'running long': 'warning',
  avoided: 'warning',
  missed: 'error',
  overdue: 'error',
  failed: 'error',
  lost: 'error',
  failing: 'error',
  unowned: 'error',
  unreachable: 'error',
  'no leader': 'error',
};

export const toneOf = (state: string): string => tones[state] ?? 'plain';

export function Badge({ state }: { readonly state: string }): JSX.Element {
  return <span class={`badge ${toneOf(state)}`}>{state}</span>;
}

export function Facts({ facts }: { readonly facts: Readonly<Record<string, ComponentChildren>> }): JSX.Element {
  return (
    <dl class="facts">
      {Object.entries(facts)
        .filter(([, value]) => value)
        .map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

export function Command({ text }: { readonly text: string }): JSX.Element {
  const [copied, setCopied] = useState('');
  const copy = (): Promise<void> => navigator.clipboard.writeText(text).then(() => setCopied(text));
  return (
    <div class="command">
      <code>{text}</code>
      {/* A browser offers the clipboard only over HTTPS and on loopback. */}
      {isSecureContext && (
        <button type="button" aria-label="Copy the command" onClick={copy}>
          {copied === text ? 'Copied' : 'Copy'}
        </button>
      )}
    </div>
  );
}

export function Filter({ route, label }: { readonly route: Route; readonly label: string }): JSX.Element {
  return (
    <input
      id="filter"
      type="search"
      aria-label={label}
      placeholder={label}
      value={route.filter}
      maxLength={4096}
      autocomplete="off"
      autocapitalize="none"
      spellcheck={false}
      onInput={({ currentTarget }) => changeRoute({ filter: currentTarget.value, page: '' })}
    />
  );
}

export interface Page<Item> {
  readonly items: readonly Item[];
  /** Null if all items fit. */
  readonly pager: JSX.Element | null;
}

/**
 * Returns the page with the number `wanted`, counted from 1. The pager calls `turn`, which by default changes the
 * address.
 */
export function paginate<Item>(
  all: readonly Item[],
  wanted: string,
  turn = (page: string): void => changeRoute({ page }),
): Page<Item> {
  // A row takes several lines on a narrow screen, as in tables.css.
  const length = matchMedia('(max-width: 760px)').matches ? 10 : 25;
  const last = Math.max(1, Math.ceil(all.length / length));
  const page = Math.min(last, Math.max(1, Math.floor(Number(wanted)) || 1));
  const [from, to] = [(page - 1) * length, Math.min(all.length, page * length)];
  // A button that is `disabled` would lose the focus.
  const button = (label: string, target: number): JSX.Element => {
    const isDisabled = target < 1 || target > last;
    return (
      <button type="button" aria-disabled={isDisabled} onClick={() => isDisabled || turn(String(target))}>
        {label}
      </button>
    );
  };
  const pager = (
    <div class="pager">
      <span role="status">{`${formatCount(from + 1)} to ${formatCount(to)} of ${formatCount(all.length)}`}</span>
      {button('Previous', page - 1)}
      {button('Next', page + 1)}
    </div>
  );
  return { items: all.slice(from, to), pager: last > 1 ? pager : null };
}

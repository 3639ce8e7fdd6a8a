/** Renders the result of a run as text and as an HTML page. */
import { escapeControls } from '../../../src/client/listing/escape.ts';
import { Chart, escapeHtml } from '../chart.ts';
import { renderPage } from '../page.ts';
import { formatClock } from '../timeline.ts';
import type { JournalEvent } from './journal.ts';
import type { Result } from './result.ts';

/** A longer run of output is collapsed, so that the faults and losses around it stay close together. */
const shownLinesMax = 8;

export function renderText(result: Result): readonly string[] {
  const { failure, warnings, repeat } = result;
  const figures = figuresOf(result).map(([label, value]) => `${label} ${value}`);
  return [
    failure === undefined ? verdictOf(result) : `FAILED: ${failure.text}`,
    ...(failure?.output.map((line) => `  | ${line}`) ?? []),
    ...(failure?.afterFault === undefined ? [] : [`  the last fault: ${failure.afterFault}`]),
    ...warnings.map((warning) => `  warning: ${warning}`),
    `  ${figures.join(', ')}`,
    `  repeat it with: ${repeat}`,
  ].map((line) => escapeControls(line, '\t'));
}

export function renderHtml(result: Result): string {
  const { failure, warnings, repeat } = result;
  const lastFault = failure?.afterFault === undefined ? [] : [`The last fault: ${failure.afterFault}`];
  return renderPage({
    title: `Chaos test: ${verdictOf(result)}`,
    heading: 'Your application under chaos',
    verdict: verdictOf(result),
    firstFailure:
      failure &&
      escapeControls(
        [`At ${formatClock(failure.atMs)}, ${failure.text}`, ...failure.output, ...lastFault].join('\n'),
        '\n\t',
      ),
    notes: warnings,
    repeat,
    figures: figuresOf(result),
    legend: ['Copies', { holds: 'holds a lock or leads', lost: 'lost it', affected: 'has a fault' }],
    chart: (width) => renderChart(result, width),
    details: `<h2>Faults, lost locks and output</h2>\n${renderEvents(result.events)}`,
  });
}

function verdictOf({ passed, interrupted }: Result): string {
  return passed ? (interrupted ? 'INTERRUPTED, without a failure so far' : 'PASSED') : 'FAILED';
}

function figuresOf(result: Result): readonly (readonly [string, string])[] {
  const { faults, acquisitions, lostLockCount, checksPassed } = result;
  const counts = {
    faults: faults.length,
    'locks acquired': acquisitions,
    'locks lost': lostLockCount,
    'checks passed': checksPassed,
  };
  return [
    ['time', formatClock(result.durationMs)],
    ...Object.entries(counts).map(([label, count]) => [label, String(count)] as const),
  ];
}

function renderChart({ members, faults, holds, lostLocks, instances, failure }: Result, width: number): string {
  const chart = new Chart(members, width, 96);
  chart.addFaults(faults);
  chart.addHeading('Copies');
  for (let number = 1; number <= instances; number++) {
    const isOwn = ({ copy }: { readonly copy: number | undefined }): boolean => copy === number;
    chart.addRow(`copy ${number}`, [
      ...holds.filter(isOwn).map((hold) => ({ ...hold, kind: 'holds', text: `holds ${escapeControls(hold.lock)}` })),
      ...lostLocks.filter(isOwn).map(({ atMs, lock, cause }) => {
        return { fromMs: atMs, toMs: atMs, kind: 'lost', text: escapeControls(`lost ${lock}: ${cause}`) };
      }),
    ]);
    const own = faults.filter(isOwn).map((fault) => ({ ...fault, kind: 'affected' }));
    if (own.length > 0) chart.addRow('its faults', own);
  }
  chart.addMembers();
  return chart.render(failure === undefined ? [] : [failure]);
}

function renderEvents(events: readonly JournalEvent[]): string {
  const groups: JournalEvent[][] = [];
  for (const event of events) {
    const last = groups.at(-1);
    if (last !== undefined && (last[0]?.type === 'output') === (event.type === 'output')) last.push(event);
    else groups.push([event]);
  }
  const renderGroup = (group: readonly JournalEvent[]): string => {
    if (group[0]?.type !== 'output' || group.length <= shownLinesMax) return renderTable(group);
    const [first, middle, last] = [group.slice(0, 3), group.slice(3, -3), group.slice(-3)].map(renderTable);
    return `${first}<details><summary>${group.length - 6} more lines</summary>${middle}</details>${last}`;
  };
  return groups.map(renderGroup).join('\n');
}

function renderTable(events: readonly JournalEvent[]): string {
  const rows = events.map(({ atMs, type, text, source }) => {
    const content = escapeHtml(source === undefined ? text : `${source}: ${text}`);
    return `<tr class="${type}"><td>${formatClock(atMs)}</td><td>${content}</td></tr>`;
  });
  return `<table class="events">${rows.join('')}</table>`;
}

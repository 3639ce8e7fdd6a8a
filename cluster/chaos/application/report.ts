/** Renders the result of a run as text and as an HTML page. */
import { escapeControls } from '../../../src/client/listing/escape.ts';
import { Chart, escapeHtml } from '../chart.ts';
import { renderPage } from '../page.ts';
import { formatClock } from '../timeline.ts';
import type { JournalEvent } from './journal.ts';
import { describeKind, type Kind } from './kinds.ts';
import { describeGroup, groupLosses } from './losses.ts';
import { describeUse } from './plan.ts';
import type { Result } from './result.ts';

/** A longer run of output is collapsed, so that the faults and losses around it stay close together. */
const shownLinesMax = 8;
const printedKindsMax = 20;

export function renderText(result: Result): readonly string[] {
  const { failure, warnings, repeat } = result;
  const figures = figuresOf(result).map(([label, value]) => `${label} ${value}`);
  return [
    failure === undefined ? verdictOf(result) : `FAILED: ${failure.text}`,
    ...(failure?.output.map((line) => `  | ${line}`) ?? []),
    ...(failure?.afterFault === undefined ? [] : [`  the last fault: ${failure.afterFault}`]),
    ...(failure?.advice === undefined ? [] : [`  what to change: ${failure.advice.text}`]),
    ...(failure?.advice?.guide === undefined ? [] : [`  the guide: ${failure.advice.guide}`]),
    ...warnings.map((warning) => `  warning: ${warning}`),
    ...result.kinds
      .slice(0, printedKindsMax)
      .flatMap((kind) => [`  ${describeHits(kind)}`, ...describePoints(kind).map((line) => `    ${line}`)]),
    `  ${figures.join(', ')}`,
    `  repeat it with: ${repeat}`,
  ].map((line) => escapeControls(line, '\t'));
}

export function renderHtml(result: Result): string {
  const { failure, warnings, repeat } = result;
  const lastFault = failure?.afterFault === undefined ? [] : [`The last fault: ${failure.afterFault}`];
  const hasMergedHolds = result.holds.some(({ count }) => count > 1);
  const item = (text: string, rest = ''): string => `<li>${escapeHtml(escapeControls(text))}${rest}</li>`;
  const kinds = result.kinds.map((kind) => {
    const points = describePoints(kind).map((line) => item(line));
    return item(describeHits(kind), points.length > 0 ? `<ul>${points.join('')}</ul>` : '');
  });
  const kindList = `<h2>Kinds of lock</h2>\n<ul class="kinds" style="overflow-wrap: anywhere">${kinds.join('')}</ul>\n`;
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
    advice: failure?.advice,
    notes: warnings.map((warning) => escapeControls(warning)),
    repeat,
    figures: figuresOf(result),
    legend: [
      'Copies',
      {
        holds: 'holds a lock or leads',
        ...(hasMergedHolds && { follows: 'many short holds' }),
        lost: 'lost it',
        affected: 'has a fault',
      },
    ],
    chart: (width) => renderChart(result, width),
    details: `${kinds.length > 0 ? kindList : ''}<h2>Faults, lost locks and output</h2>\n${renderEvents(result.events)}`,
  });
}

function verdictOf({ failure, interrupted }: Result): string {
  return failure === undefined ? (interrupted ? 'INTERRUPTED, without a failure so far' : 'PASSED') : 'FAILED';
}

function describeHits(kind: Kind): string {
  const hits = Object.entries(kind.hits).map(([fault, count]) => (count > 1 ? `${fault} (${count})` : fault));
  return `${describeKind(kind)}: ${describeUse(kind)}, ${hits.length > 0 ? `hit by ${hits.join(', ')}` : 'not hit'}`;
}

/** Says nothing about the points that the run has not tried. */
function describePoints({ points }: Kind): readonly string[] {
  return points
    .filter(({ isHit, missed }) => isHit || missed !== undefined)
    .map(({ isHit, place }) => `${isHit ? 'hit at' : 'not reached again:'} ${place}`);
}

function figuresOf(result: Result): readonly (readonly [string, string])[] {
  const { faults, acquisitions, lostLockCount, lostLeadershipCount, checksPassed } = result;
  const counts = {
    faults: faults.length,
    'locks acquired': acquisitions,
    'locks lost': lostLockCount - lostLeadershipCount,
    'leaderships lost': lostLeadershipCount,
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
      // The bars of single holds are drawn over those of merged ones.
      ...holds
        .filter(isOwn)
        .toSorted((a, b) => b.count - a.count)
        .map((hold) => {
          const text = escapeControls(hold.count > 1 ? `${hold.count} holds of ${hold.lock}` : `holds ${hold.lock}`);
          return { ...hold, kind: hold.count > 1 ? 'follows' : 'holds', text };
        }),
      ...groupLosses(lostLocks.filter(isOwn)).map((group) => {
        return { fromMs: group[0].atMs, toMs: group[0].atMs, kind: 'lost', text: escapeControls(describeGroup(group)) };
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

/** Prints results as text, as Markdown or as JSON. */
import type { Result } from './run.ts';
import type { Score } from './verdict.ts';

export const outputFormats = ['simple', 'markdown', 'json'] as const;
export type OutputFormat = (typeof outputFormats)[number];

const titles = ['client', 'version', 'what it did', 'leasehold', 'etcd'] as const;

export function formatResults(results: readonly Result[], format: OutputFormat): string {
  if (format === 'json') return results.map((result) => `${JSON.stringify(result)}\n`).join('');
  const rows = results.map(formatCells);
  const notes = results.flatMap(formatNotes);
  if (format === 'markdown') {
    const line = (cells: readonly string[]): string =>
      `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |\n`;
    const table = [titles, titles.map(() => '---'), ...rows].map(line).join('');
    return `${table}${notes.length === 0 ? '' : `\n${notes.map((note) => `- ${note}\n`).join('')}`}`;
  }
  const widths = titles.map((title, i) =>
    Math.max(...[title, ...rows.map((row) => row[i] ?? '')].map((cell) => cell.length)),
  );
  const line = (cells: readonly string[]): string =>
    `${cells
      .map((cell, i) => cell.padEnd(widths[i] ?? 0))
      .join('  ')
      .trimEnd()}\n`;
  return `${[titles, ...rows].map(line).join('')}${notes.map((note) => `${note}\n`).join('')}`;
}

/** Counts the checks that fail only on leasehold and are not known gaps. */
export function countNewFailures(results: readonly Result[]): number {
  return results.flatMap(({ verdict }) => verdict?.failures ?? []).filter(({ known }) => known === undefined).length;
}

function formatCells({ client, version, what, verdict, checks, skipped }: Result): readonly string[] {
  if (verdict === undefined) return [client, version, what, skipped === undefined ? '' : 'skipped', ''];
  return [
    client,
    version,
    what,
    formatRatio(verdict.ours),
    checks === undefined ? formatRatio(verdict.etcd) : 'not run',
  ];
}

function formatRatio({ passed, of }: Score): string {
  return `${passed} of ${of}`;
}

function formatNotes({ client, verdict, checks, skipped, outputs }: Result): readonly string[] {
  if (skipped !== undefined) return [`skipped ${client}: ${skipped}`];
  const failures = verdict?.failures ?? [];
  const reasons = new Map<string, number>();
  for (const { known } of failures) if (known !== undefined) reasons.set(known, (reasons.get(known) ?? 0) + 1);
  const etcdFailures = verdict === undefined || checks !== undefined ? 0 : verdict.etcd.of - verdict.etcd.passed;
  return [
    ...(checks ?? []).flatMap(({ name, observed }) =>
      observed === undefined ? [] : [`${client}: ${name}: ${observed}`],
    ),
    ...(etcdFailures === 0 ? [] : [`${client}: ${etcdFailures} fail on etcd and are ignored (outputs: ${outputs})`]),
    ...failures
      .filter(({ known }) => known === undefined)
      .map(({ check, why }) => `FAIL ${client}: ${check}: ${why} (outputs: ${outputs})`),
    ...[...reasons].map(([reason, count]) => `known gap in ${client}: ${count} fail because ${reason}`),
  ];
}

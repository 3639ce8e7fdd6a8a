/**
 * Formats tables. The `table` format matches the tablewriter library of etcdctl up to 3.5: framed rows, centred
 * headers, right-aligned cells, and long cells wrapped at spaces.
 */

import { escapeControls } from '../../../client/listing/escape.ts';

const cellWidthMax = 30;
/** A longer text does not widen its column, so that it shifts only its own row. */
const columnWidthMax = 120;

export function columnWidth(texts: readonly string[]): number {
  return texts.reduce((max, { length }) => (length > columnWidthMax ? max : Math.max(max, length)), 0);
}

/** Draws rows under headers; without rows, only the headers. */
export function formatTable(headers: readonly string[], rows: readonly (readonly string[])[]): string {
  const cells = rows.map((row) => row.map((cell) => wrap(escapeControls(cell))));
  const widths = headers.map((header, column) => columnWidth([header, ...cells.flatMap((row) => row[column] ?? [])]));
  const rule = `+${widths.map((width) => '-'.repeat(width + 2)).join('+')}+\n`;
  const headerLine = `|${headers.map((header, i) => ` ${centre(header, widths[i] ?? 0)} `).join('|')}|\n`;
  const body = cells.map((row) => {
    const height = Math.max(...row.map((lines) => lines.length));
    return Array.from({ length: height }, (_, line) => {
      const texts = row.map((lines, i) => ` ${(lines[line] ?? '').padStart(widths[i] ?? 0)} `);
      return `|${texts.join('|')}|\n`;
    }).join('');
  });
  return `${rule}${headerLine}${rule}${body.join('')}${body.length > 0 ? rule : ''}`;
}

/** If the padding is odd, the extra space goes to the right, as in tablewriter. */
function centre(text: string, width: number): string {
  return text.padStart(Math.floor((width + text.length) / 2)).padEnd(width);
}

/** Wraps a long cell at spaces into lines of at most `cellWidthMax` characters, or the length of its longest word. */
function wrap(text: string): readonly string[] {
  if (text.length <= cellWidthMax) return [text];
  const words = text.split(' ');
  const limit = Math.max(cellWidthMax, ...words.map((word) => word.length));
  const lines: string[] = [];
  let line = '';
  for (const word of words) {
    const longer = line === '' ? word : `${line} ${word}`;
    if (longer.length > limit) {
      lines.push(line);
      line = word;
    } else line = longer;
  }
  return [...lines, line];
}

/** Aligns rows without a frame. The first `leftAligned` columns and the last one are left-aligned, the others right. */
export function alignColumns(
  rows: readonly (readonly string[])[],
  { leftAligned }: { readonly leftAligned: number },
): readonly string[] {
  const widths = (rows[0] ?? []).map((_, i) => columnWidth(rows.map((row) => row[i] ?? '')));
  return rows.map((row) =>
    row
      .map((cell, i) =>
        i < leftAligned || i === row.length - 1 ? cell.padEnd(widths[i] ?? 0) : cell.padStart(widths[i] ?? 0),
      )
      .join('  ')
      .trimEnd(),
  );
}

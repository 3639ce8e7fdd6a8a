/**
 * The text format of a data directory's small files, such as IDENTITY: a title with a format number, lines of
 * `name value`, and a CRC. Operators can read it, and any changed byte is detected. Only the canonical encoding is
 * accepted, because the CRC cannot detect a change of case in its own digits. Invariants: S2 (corrupt data is never
 * used).
 */
import { crc32 } from '../../base/binary/crc.ts';

/** The name must not contain spaces. */
export type TextLine = readonly [name: string, value: string];

/** The parsed lines, or why the text is damaged. The type `format` means that the format number is unknown. */
export type ParsedText =
  | { readonly type: 'lines' | 'format'; readonly format: number; readonly lines: readonly TextLine[] }
  | { readonly type: 'damaged'; readonly reason: string };

/** Encodes `lines` under a one-word title and a format number. */
export function formatChecksummed(title: string, format: number, lines: readonly TextLine[]): string {
  const body = `leasehold ${title} format ${format}\n${lines.map(([name, value]) => `${name} ${value}\n`).join('')}`;
  return `${body}crc ${checksum(body)}\n`;
}

/**
 * Parses a text in a format up to `newest`. An intact text in an unknown format is not damage. Its lines are returned
 * too, because they may name the release that wrote it.
 */
export function parseChecksummed(title: string, newest: number, bytes: Buffer): ParsedText {
  if (bytes.length === 0) return { type: 'damaged', reason: 'the file is empty' };
  const text = bytes.toString('latin1');
  const end = text.lastIndexOf('crc ');
  if (end <= 0 || text !== `${text.slice(0, end)}crc ${checksum(text.slice(0, end))}\n`) {
    return { type: 'damaged', reason: 'its checksum does not match' };
  }
  const rows = text.slice(0, end).split('\n').slice(0, -1);
  const header = /^leasehold (\S+) format (\d{1,9})$/.exec(rows[0] ?? '');
  if (header === null || header[1] !== title) {
    return { type: 'damaged', reason: `it is not a file of the kind "${title}"` };
  }
  const format = Number(header[2]);
  const lines = rows.slice(1).map((row): TextLine => {
    const space = row.indexOf(' ');
    return space < 0 ? [row, ''] : [row.slice(0, space), row.slice(space + 1)];
  });
  if (formatChecksummed(title, format, lines) !== text) {
    return { type: 'damaged', reason: 'it is not in canonical form' };
  }
  return { type: format >= 1 && format <= newest ? 'lines' : 'format', format, lines };
}

export function formatId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}

export function parseId(text: string | undefined): bigint | undefined {
  return text !== undefined && /^[0-9a-f]{16}$/.test(text) ? BigInt(`0x${text}`) : undefined;
}

/** Parses a safe decimal integer without a sign or leading zeros, or returns undefined. */
export function parseCount(text: string | undefined): number | undefined {
  if (text === undefined || !/^(0|[1-9]\d{0,15})$/.test(text)) return undefined;
  const count = Number(text);
  return Number.isSafeInteger(count) ? count : undefined;
}

function checksum(body: string): string {
  return crc32(Buffer.from(body, 'latin1')).toString(16).padStart(8, '0');
}

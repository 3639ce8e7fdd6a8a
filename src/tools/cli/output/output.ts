/**
 * Prints a command's result in the format of `--write-out`. The command describes its result in every format, as a
 * `ResponseView` or as `Rows`, and `Output` evaluates the one that the user chose.
 *
 * The formats equal etcdctl 3.7's byte for byte, with one exception: for `endpoint status` and `endpoint hashkv`,
 * `simple` and `table` keep the columns and frames of etcdctl 3.4. Later versions insert columns and draw other frames,
 * which breaks scripts that count columns. `json` and `fields` have the new values by name.
 */

import { escapeControls } from '../../../client/listing/escape.ts';
import type { Messages } from '../../../client/wire/codec.ts';
import type { MessageName } from '../../../proto/declarations.ts';
import { badArgs, badFeature } from '../exit.ts';
import { formatJson, type JsonObject, type JsonValue } from './go-format.ts';
import { messageBytes, messageJson } from './message.ts';
import { formatTable } from './table.ts';
import { FieldLines, type Piece } from './text.ts';

export interface Sink {
  out(text: string | Uint8Array): void;
  err(text: string): void;
  /** Resolves when everything so far has been written. */
  flush?(): Promise<void>;
}

/** All responses with only a header are encoded alike, so this type represents any of them. */
type HeaderOnly = Messages['LeaseRevokeResponse'];

/** A response and how to print it in each format. */
export interface ResponseView<N extends MessageName> {
  readonly type: N;
  readonly message: Messages[N];
  /** Lines of the simple format. */
  readonly simple: (style: SimpleStyle) => readonly Piece[];
  /** Adds the fields that follow the response header. */
  readonly fields?: (lines: FieldLines) => void;
  /** Defaults to the whole message. `hex` is the value of `--hex`. */
  readonly json?: (hex: boolean) => JsonObject;
  /** Defaults to the whole message. */
  readonly protobuf?: () => Uint8Array;
  readonly table?: () => string;
}

/** Tabular output that is not a single message, such as the results from several endpoints. */
export interface Rows {
  readonly simple: () => readonly Piece[];
  readonly fields: (lines: FieldLines) => void;
  readonly json: () => JsonValue;
  readonly table: () => string;
}

/** How the simple format prints keys and values. */
export interface KeyStyle {
  readonly hex: boolean;
  readonly valueOnly: boolean;
}

export interface SimpleStyle extends KeyStyle {
  /** Prepares a key, or the name of a user or role. On a terminal, only a value may span lines. */
  readonly showName: <T extends Piece>(name: T) => T | string;
}

export const formats = ['simple', 'json', 'fields', 'table', 'protobuf'] as const;
type Format = (typeof formats)[number];

/** `responses` cannot be printed as a table, and `rows` cannot be printed as protobuf. `anything` has no limit. */
export type OutputKind = 'responses' | 'rows' | 'anything';

/** Prints the output of one command. */
export class Output {
  readonly #sink: Sink;
  readonly #format: Format;
  readonly #style: SimpleStyle;
  readonly #isTerminal: boolean;

  /** Throws if the format is unknown or does not support this `kind` of output. */
  constructor(sink: Sink, formatName: string, style: KeyStyle, kind: OutputKind, isTerminal: boolean) {
    this.#isTerminal = isTerminal;
    this.#sink = sink;
    this.#style = { ...style, showName: (name) => (isTerminal ? escapeControls(name) : name) };
    const format = formats.find((each) => each === formatName);
    if (format === undefined) throw badFeature('unsupported output format');
    const isUnsupported = (kind === 'responses' && format === 'table') || (kind === 'rows' && format === 'protobuf');
    if (isUnsupported) throw badFeature(`${format} not supported as output format`);
    if (style.valueOnly && format !== 'simple') throw badArgs('print-value-only is only for `--write-out=simple`');
    this.#format = format;
  }

  get isSimple(): boolean {
    return this.#format === 'simple';
  }

  show<N extends MessageName>({ type, message, simple, fields, json, protobuf, table }: ResponseView<N>): void {
    if (this.#format === 'protobuf') {
      this.#write([protobuf?.() ?? messageBytes(type, message as never)]);
    } else {
      this.rows({
        simple: () => this.#escapeForTerminal(simple(this.#style)),
        json: () => json?.(this.#style.hex) ?? messageJson(type, message),
        table: () => table?.() ?? '',
        fields: (lines) => {
          lines.header((message as HeaderOnly).header);
          fields?.(lines);
        },
      });
    }
  }

  /** Prints a lease response. As in etcdctl, JSON inlines the header's fields, and protobuf prints only the header. */
  showLease<N extends MessageName>(view: ResponseView<N>): void {
    const { header } = view.message as HeaderOnly;
    this.show({
      ...view,
      json: (hex) => ({ ...(header && messageJson('ResponseHeader', header)), ...view.json?.(hex) }),
      protobuf: () => messageBytes('ResponseHeader', header ?? {}),
    });
  }

  /** Prints a response that has only a header. The simple format prints the line `text` instead. */
  confirm(message: HeaderOnly, text: string): void {
    this.show({ type: 'LeaseRevokeResponse', message, simple: ({ showName }) => [`${showName(text)}\n`] });
  }

  /** Prints in the selected format. Unlike `show`, it leaves escaping the simple format to its caller. */
  rows({ simple, fields, json, table }: Rows): void {
    if (this.#format === 'json') this.#write(this.#escapeForTerminal([formatJson(json()), '\n']));
    else if (this.#format === 'table') this.#write([table()]);
    else if (this.#format === 'simple') this.#write(simple());
    else {
      const lines = new FieldLines(this.#style.hex);
      fields(lines);
      this.#write([lines.text]);
    }
  }

  /**
   * A terminal would interpret control characters in users' data, so they are escaped there. A pipe gets the exact
   * bytes.
   */
  #escapeForTerminal(pieces: readonly Piece[]): readonly Piece[] {
    return this.#isTerminal ? pieces.map((piece) => escapeControls(piece, '\n\t')) : pieces;
  }

  #write(pieces: readonly Piece[]): void {
    const bytes = Buffer.concat(pieces.map((piece) => (typeof piece === 'string' ? Buffer.from(piece) : piece)));
    if (bytes.length > 0) this.#sink.out(bytes);
  }
}

/** The simple format prints the rows of the table without its headers, with commas between the cells. */
export function tableView(
  headers: readonly string[],
  rows: readonly (readonly string[])[],
): Pick<Rows, 'simple' | 'table'> {
  return {
    simple: () => rows.map((row) => `${escapeControls(row.join(', '))}\n`),
    table: () => formatTable(headers, rows),
  };
}

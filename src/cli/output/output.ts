/**
 * Output in the user's format. `simple`, `json`, `fields`, `table` and `protobuf` equal etcdctl 3.7's byte for byte, with one exception:
 * for `endpoint status` and `endpoint hashkv`, **`simple` and `table` keep the columns and frames of leasectl 0.1 (etcdctl 3.4's)**. Later
 * etcdctl versions insert columns and draw other frames, which breaks scripts that count columns. `json` and `fields` have the new values
 * by name.
 */
import type { Messages } from '../../client/wire/codec.ts';
import type { ResponseHeader } from '../../client/wire/messages.ts';
import type { MessageName } from '../../client/wire/schema.ts';
import { badArgs, Exit, exitCodes } from '../exit.ts';
import { formatJson, type JsonValue } from './go-format.ts';
import { messageBytes, messageJson } from './message.ts';
import { concatPieces, FieldLines, type Piece } from './text.ts';

export interface Sink {
  out(text: string | Uint8Array): void;
  err(text: string): void;
}

/** A response and how to print it in each format. */
export interface ResponseView<N extends MessageName> {
  readonly type: N;
  readonly message: Messages[N];
  /** Lines of the simple format. `style` applies to keys and values. */
  readonly simple: (style: KeyStyle) => readonly Piece[];
  /** Defaults to the response header. */
  readonly fields?: (lines: FieldLines) => void;
  /** Defaults to the whole message. */
  readonly json?: (hex: boolean) => JsonValue;
  /** Defaults to the whole message. */
  readonly protobuf?: () => Uint8Array;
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

export const formats = ['simple', 'json', 'fields', 'table', 'protobuf'] as const;
type Format = (typeof formats)[number];

/** Prints the output of one command. */
export class Output {
  readonly #sink: Sink;
  readonly #format: Format;
  readonly #style: KeyStyle;

  /** Throws if the format is unknown or does not support this `kind` of output. */
  constructor(sink: Sink, format: string, style: KeyStyle, kind: 'responses' | 'rows' | 'anything') {
    this.#sink = sink;
    this.#style = style;
    if (!isFormat(format)) throw new Exit(exitCodes.badFeature, 'unsupported output format');
    const isUnsupported = format === 'table' ? kind === 'responses' : format === 'protobuf' && kind === 'rows';
    if (isUnsupported) throw new Exit(exitCodes.badFeature, `${format} not supported as output format`);
    if (style.valueOnly && format !== 'simple') throw badArgs('print-value-only is only for `--write-out=simple`');
    this.#format = format;
  }

  get isSimple(): boolean {
    return this.#format === 'simple';
  }

  show<N extends MessageName>(view: ResponseView<N> & { readonly table?: () => string }): void {
    this.#write(this.#render(view));
  }

  #render<N extends MessageName>(view: ResponseView<N> & { readonly table?: () => string }): readonly Piece[] {
    const { type, message, simple, fields, json, protobuf, table } = view;
    const { hex } = this.#style;
    switch (this.#format) {
      case 'simple':
        return simple(this.#style);
      case 'json':
        return [formatJson(json?.(hex) ?? messageJson(type, message)), '\n'];
      case 'protobuf':
        return [protobuf?.() ?? messageBytes(type, message as never)];
      case 'fields': {
        const lines = new FieldLines(hex);
        if (fields !== undefined) fields(lines);
        else lines.header((message as { header?: Parameters<FieldLines['header']>[0] }).header);
        return [lines.text];
      }
      case 'table':
        return [table?.() ?? ''];
    }
  }

  rows({ simple, fields, json, table }: Rows): void {
    const lines = new FieldLines(this.#style.hex);
    if (this.#format === 'json') this.#write([formatJson(json()), '\n']);
    else if (this.#format === 'table') this.#write([table()]);
    else if (this.#format === 'simple') this.#write(simple());
    else {
      fields(lines);
      this.#write([lines.text]);
    }
  }

  #write(pieces: readonly Piece[]): void {
    const bytes = concatPieces(pieces);
    if (bytes.length > 0) this.#sink.out(bytes);
  }
}

function isFormat(text: string): text is Format {
  return (formats as readonly string[]).includes(text);
}

/** A view of a header-only response, which the simple format prints as one line of text. */
export function confirmationView(
  message: { readonly header?: ResponseHeader | null | undefined },
  text: string,
): ResponseView<'LeaseRevokeResponse'> {
  return { type: 'LeaseRevokeResponse', message, simple: () => [`${text}\n`] };
}

type LeaseMessage = 'LeaseGrantResponse' | 'LeaseKeepAliveResponse' | 'LeaseTimeToLiveResponse' | 'LeaseLeasesResponse';

/** A view of a lease response. As in etcdctl, JSON inlines the header's fields, and protobuf prints only the header. */
export function leaseView<N extends LeaseMessage>(view: Omit<ResponseView<N>, 'protobuf'>): ResponseView<N> {
  const header = view.message.header ?? {};
  return { ...view, protobuf: () => messageBytes('ResponseHeader', header) };
}

export function headerJson({ header }: ResponseView<LeaseMessage>['message']): ReturnType<typeof messageJson> {
  return header ? messageJson('ResponseHeader', header) : {};
}

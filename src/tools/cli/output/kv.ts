/** Formats the responses of the KV and Watch services. */

import { emptyBytes } from '../../../base/bytes.ts';
import type { EventWithCause } from '../../../client/watch/causes.ts';
import { decode } from '../../../client/wire/codec.ts';
import { EventType } from '../../../proto/generated/enums.ts';
import type {
  DeleteRangeResponse,
  Event,
  KeyValue,
  PutResponse,
  RangeResponse,
  ResponseOp,
  TxnResponse,
  WatchResponse,
} from '../../../proto/generated/messages.ts';
import { escapeBytes } from './go-format.ts';
import { messageBytes, messageJson } from './message.ts';
import type { ResponseView, SimpleStyle } from './output.ts';
import { type FieldLines, formatId, type Piece } from './text.ts';

function keyLines({ key, value }: KeyValue, { hex, valueOnly, showName }: SimpleStyle): readonly Piece[] {
  const format = (bytes: Uint8Array): Piece => (hex ? escapeBytes(bytes) : bytes);
  return valueOnly ? [format(value), '\n'] : [showName(format(key)), '\n', format(value), '\n'];
}

export function rangeView(message: RangeResponse): ResponseView<'RangeResponse'> {
  return {
    type: 'RangeResponse',
    message,
    simple: (style) => message.kvs.flatMap((kv) => keyLines(kv, style)),
    fields: (lines) => {
      for (const kv of message.kvs) lines.keyValue('', kv);
      lines.plain('More', message.more).plain('Count', message.count);
    },
  };
}

export function putView(message: PutResponse): ResponseView<'PutResponse'> {
  const { prevKv } = message;
  return {
    type: 'PutResponse',
    message,
    simple: (style) => ['OK\n', ...(prevKv ? keyLines(prevKv, style) : [])],
    fields: (lines) => {
      if (prevKv) lines.keyValue('Prev', prevKv);
    },
  };
}

export function deleteView(message: DeleteRangeResponse): ResponseView<'DeleteRangeResponse'> {
  return {
    type: 'DeleteRangeResponse',
    message,
    simple: (style) => [`${message.deleted}\n`, ...message.prevKvs.flatMap((kv) => keyLines(kv, style))],
    fields: (lines) => {
      lines.plain('Deleted', message.deleted);
      for (const kv of message.prevKvs) lines.keyValue('Prev', kv);
    },
  };
}

export function txnView(message: TxnResponse): ResponseView<'TxnResponse'> {
  const views = message.responses.map(operationView);
  return {
    type: 'TxnResponse',
    message,
    simple: (style) => [
      message.succeeded ? 'SUCCESS\n' : 'FAILURE\n',
      ...views.flatMap((view) => ['\n', ...(view?.simple(style) ?? [])]),
    ],
    fields: (lines) => {
      lines.plain('Succeeded', message.succeeded);
      for (const view of views.filter((each) => each !== undefined)) {
        lines.header(view.message.header);
        view.fields?.(lines);
      }
    },
  };
}

type OperationView = ResponseView<'RangeResponse' | 'PutResponse' | 'DeleteRangeResponse' | 'TxnResponse'>;

function operationView(operation: ResponseOp): OperationView | undefined {
  const { responseRange, responsePut, responseDeleteRange, responseTxn } = operation;
  if (responseRange) return rangeView(responseRange);
  if (responsePut) return putView(responsePut);
  if (responseDeleteRange) return deleteView(responseDeleteRange);
  return responseTxn ? txnView(responseTxn) : undefined;
}

/** `withCause` adds why each key was deleted, such as lease expiry. Only leasehold reports that. */
export function watchView(
  message: WatchResponse,
  { withCause }: { readonly withCause: boolean },
): ResponseView<'WatchResponse'> {
  const { header, events, compactRevision, canceled, created } = message;
  const deletionOf = (event: Event): Deletion => (withCause ? describeDeletion(event) : {});
  return {
    type: 'WatchResponse',
    message,
    simple: (style) => events.flatMap((event) => eventLines(event, deletionOf(event), style)),
    fields: (lines) => {
      for (const event of events) addEventFields(lines, event, deletionOf(event));
    },
    json: () => ({
      Header: header ? messageJson('ResponseHeader', header) : null,
      Events: events.map((event) => ({ ...messageJson('Event', event), ...deletionOf(event) })),
      CompactRevision: compactRevision,
      Canceled: canceled,
      Created: created,
      CancelReason: message.cancelReason,
    }),
    protobuf: () => messageBytes('WatchResponse', { header, events, compactRevision, canceled, created }),
  };
}

export function eventTypeName({ type }: Event): 'PUT' | 'DELETE' {
  return type === EventType.PUT ? 'PUT' : 'DELETE';
}

/** Why a key was deleted, and the lease whose end deleted it, with the JSON field names. Empty for a put. */
type Deletion = { readonly cause?: string; readonly ended_lease?: bigint | undefined };

function describeDeletion(event: EventWithCause): Deletion {
  return eventTypeName(event) === 'PUT' ? {} : { cause: event.cause ?? 'unknown', ended_lease: event.endedLease };
}

/** An event without a `kv` is printed with default values. */
const keyValueOf = ({ kv }: Event): KeyValue => kv ?? decode('KeyValue', emptyBytes);

function eventLines(event: Event, { cause, ended_lease: lease }: Deletion, style: SimpleStyle): readonly Piece[] {
  const leaseText = lease === undefined ? '' : ` with lease ${formatId(lease)}`;
  const title = `${eventTypeName(event)}${cause === undefined ? '' : ` ${cause}${leaseText}`}\n`;
  return [title, ...(event.prevKv ? keyLines(event.prevKv, style) : []), ...keyLines(keyValueOf(event), style)];
}

function addEventFields(lines: FieldLines, event: Event, { cause, ended_lease: lease }: Deletion): void {
  lines.plain('Type', eventTypeName(event));
  if (cause !== undefined) lines.plain('Cause', cause);
  if (lease !== undefined) lines.plain('EndedLease', formatId(lease));
  if (event.prevKv) lines.keyValue('Prev', event.prevKv);
  lines.keyValue('', keyValueOf(event));
}

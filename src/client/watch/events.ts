/** Events of a watch. Values are decoded on first access, so an invalid value does not end the watch. */

import { EventType } from '../../proto/generated/enums.ts';
import { type DecodeOptions, KeyValue } from '../kv/results.ts';
import { decodeUtf8 } from '../listing/text.ts';
import type { DeletionCause, EventWithCause } from './causes.ts';

/** An event of a watch; `type` distinguishes them. */
export type WatchEvent<T = Uint8Array> = PutEvent<T> | DeleteEvent<T> | ResyncEvent<T> | ProgressEvent;

/** A key was put. */
export class PutEvent<T = Uint8Array> {
  readonly type = 'put';
  readonly kv: KeyValue<T>;
  /** The previous key and value, if requested with `prevKv` and not compacted. */
  readonly prev: KeyValue<T> | undefined;

  /** @internal */
  constructor(kv: KeyValue<T>, prev: KeyValue<T> | undefined) {
    this.kv = kv;
    this.prev = prev;
  }

  get key(): Uint8Array {
    return this.kv.key;
  }

  get keyText(): string {
    return this.kv.keyText;
  }

  /** The decoded value. Throws whatever the codec throws. */
  get value(): T {
    return this.kv.value;
  }

  get revision(): bigint {
    return this.kv.modRevision;
  }

  /** True if the key did not exist before. */
  get created(): boolean {
    return this.kv.version === 1n;
  }
}

/** A key was deleted, by a client or because its lease expired or was revoked. */
export class DeleteEvent<T = Uint8Array> {
  readonly type = 'delete';
  readonly key: Uint8Array;
  /** The deleted key and value, if requested with `prevKv` and not compacted. */
  readonly prev: KeyValue<T> | undefined;
  readonly revision: bigint;
  /** Why it was deleted. Undefined means unknown: the cluster does not report causes, as with etcd. */
  readonly cause: DeletionCause | undefined;
  /** The lease whose expiry or revocation deleted the key, if any. */
  readonly endedLease: bigint | undefined;

  /** @internal */
  constructor(
    key: Uint8Array,
    prev: KeyValue<T> | undefined,
    revision: bigint,
    { cause, endedLease }: Pick<EventWithCause, 'cause' | 'endedLease'> = {},
  ) {
    this.key = key;
    this.prev = prev;
    this.revision = revision;
    this.cause = cause;
    this.endedLease = endedLease;
  }

  get keyText(): string {
    return decodeUtf8(this.key);
  }
}

/**
 * Events were compacted before they could be read. Replace your state by `items`: keys that are not among them are
 * gone. Later events continue after `revision`.
 */
export interface ResyncEvent<T = Uint8Array> {
  readonly type: 'resync';
  readonly items: readonly KeyValue<T>[];
  /** The revision of the items. */
  readonly revision: bigint;
}

/** All events up to this revision have been delivered. */
export interface ProgressEvent {
  readonly type: 'progress';
  readonly revision: bigint;
}

/** Converts a wire event. Returns undefined if it has no key, which no server sends. */
export function toWatchEvent<T>(
  event: EventWithCause,
  decoding: DecodeOptions<T>,
): PutEvent<T> | DeleteEvent<T> | undefined {
  const { type, kv, prevKv } = event;
  if (kv === null || kv === undefined) return undefined;
  const decoded = new KeyValue(kv, decoding);
  const prev = prevKv ? new KeyValue(prevKv, decoding) : undefined;
  return type === EventType.DELETE
    ? new DeleteEvent(decoded.key, prev, decoded.modRevision, event)
    : new PutEvent(decoded, prev);
}

/** Estimates the memory of an event in bytes, including object overhead. */
export function estimateBytes(event: WatchEvent<unknown>): number {
  switch (event.type) {
    case 'put':
      return kvBytes(event.kv) + kvBytes(event.prev);
    case 'delete':
      return overheadBytes + event.key.length + kvBytes(event.prev);
    case 'resync':
      return event.items.reduce((sum, kv) => sum + kvBytes(kv), overheadBytes);
    case 'progress':
      return overheadBytes;
  }
}

const overheadBytes = 200;

function kvBytes(kv: KeyValue<unknown> | undefined): number {
  return kv === undefined ? 0 : overheadBytes + kv.key.length + kv.bytes.length;
}

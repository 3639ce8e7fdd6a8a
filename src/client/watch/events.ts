/** Events of a watch. Values are decoded on first access, so an invalid one does not end the watch. */
import { KeyValue, type Reading } from '../kv/views.ts';
import { textOf } from '../values.ts';
import type { DeletionCause, EndingEvent } from './causes.ts';

/** An event of a watch; `type` distinguishes them. */
export type WatchEvent<T = Uint8Array> = PutEvent<T> | DeleteEvent<T> | ResyncEvent<T> | ProgressEvent;

/** A key was put. */
export class PutEvent<T = Uint8Array> {
  readonly type = 'put';
  readonly kv: KeyValue<T>;
  /** The previous key and value, if requested with `prevKv` and not compacted. */
  readonly prev: KeyValue<T> | undefined;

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

/** A key was deleted, by a client or by the end of its lease. */
export class DeleteEvent<T = Uint8Array> {
  readonly type = 'delete';
  readonly key: Uint8Array;
  /** The deleted key and value, if requested with `prevKv` and not compacted. */
  readonly prev: KeyValue<T> | undefined;
  readonly revision: bigint;
  /** Why it was deleted. Undefined if the cluster does not report causes, as with etcd; that does not indicate a crash. */
  readonly cause: DeletionCause | undefined;
  /** The lease whose end deleted the key, if any. */
  readonly endedLease: bigint | undefined;

  constructor(
    key: Uint8Array,
    prev: KeyValue<T> | undefined,
    revision: bigint,
    { cause, endedLease }: Pick<EndingEvent, 'cause' | 'endedLease'> = {},
  ) {
    this.key = key;
    this.prev = prev;
    this.revision = revision;
    this.cause = cause;
    this.endedLease = endedLease;
  }

  get keyText(): string {
    return textOf(this.key);
  }
}

/**
 * Events were compacted before they could be read. Replace your state by `items`: keys that are not among them are gone. Later events
 * continue after `revision`.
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

/** Converts an event of the wire; undefined if it has no key, which no server sends. */
export function eventOf<T>(event: EndingEvent, reading: Reading<T>): PutEvent<T> | DeleteEvent<T> | undefined {
  const { type, kv, prevKv } = event;
  if (kv === null || kv === undefined) return undefined;
  const view = new KeyValue(kv, reading);
  const prev = prevKv ? new KeyValue(prevKv, reading) : undefined;
  return type === 1 ? new DeleteEvent(view.key, prev, view.modRevision, event) : new PutEvent(view, prev);
}

/** Approximate memory of an event in bytes: its content and the objects around it. */
export function weightOf(event: WatchEvent<unknown>): number {
  switch (event.type) {
    case 'put':
      return kvWeight(event.kv) + (event.prev === undefined ? 0 : kvWeight(event.prev));
    case 'delete':
      return around + event.key.length + (event.prev === undefined ? 0 : kvWeight(event.prev));
    case 'resync':
      return event.items.reduce((sum, kv) => sum + kvWeight(kv), around);
    case 'progress':
      return around;
  }
}

const around = 200;

function kvWeight({ key, bytes }: KeyValue<unknown>): number {
  return around + key.length + bytes.length;
}

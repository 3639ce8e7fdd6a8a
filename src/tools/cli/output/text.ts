/** Builds lines of output from text and from the bytes of keys and values, which stay unchanged. */

import type { KeyValue, ResponseHeader } from '../../../proto/generated/messages.ts';
import { escapeGo, hex16, quoteGo } from './go-format.ts';

export type Piece = string | Uint8Array;

/** An id in the format of etcd's `types.ID`. */
export function formatId(id: bigint): string {
  return id.toString(16);
}

/** Formats an integer with thousands separators. */
export function formatCount(number: bigint | number): string {
  return String(number).replace(/\B(?=(\d{3})+$)/g, ',');
}

export function formatRemaining(ttlMs: number): string {
  return ttlMs > 0 ? `${(ttlMs / 1_000).toFixed(1)} s` : 'due';
}

/** Lists some of the `keyCount` keys of a lease. */
export function formatKeyList(keys: readonly Uint8Array[], keyCount: number): string {
  const more = keyCount > keys.length ? `and ${formatCount(keyCount - keys.length)} more` : '';
  return [...keys.map(escapeGo), more].filter(Boolean).join('  ');
}

/** The `fields` format: one `"Name" : value` per line. `hex` prints ids in hexadecimal. */
export class FieldLines {
  readonly #hex: boolean;
  text = '';

  constructor(hex: boolean) {
    this.#hex = hex;
  }

  plain(name: string, value: bigint | number | boolean | string): this {
    this.text += `"${name}" : ${value}\n`;
    return this;
  }

  quoted(name: string, value: string | Uint8Array): this {
    return this.plain(name, quoteGo(value));
  }

  /** Quoted texts on one line. */
  list(name: string, texts: readonly string[]): this {
    this.text += `"${name}" :${texts.map((text) => ` ${quoteGo(text)}`).join('')}\n`;
    return this;
  }

  /** A member or cluster id. */
  id(name: string, id: bigint): this {
    return this.plain(name, this.#hex ? formatId(id) : id);
  }

  lease(name: string, id: bigint): this {
    return this.plain(name, this.#hex ? hex16(id) : id);
  }

  /** Only KV and lease responses have a revision. */
  header(header: ResponseHeader | null | undefined): this {
    const { clusterId = 0n, memberId = 0n, revision = 0n, raftTerm = 0n } = header ?? {};
    this.id('ClusterID', clusterId).id('MemberID', memberId);
    if (revision > 0n) this.plain('Revision', revision);
    return this.plain('RaftTerm', raftTerm);
  }

  keyValue(prefix: string, kv: KeyValue): this {
    return this.quoted(`${prefix}Key`, kv.key)
      .plain(`${prefix}CreateRevision`, kv.createRevision)
      .plain(`${prefix}ModRevision`, kv.modRevision)
      .plain(`${prefix}Version`, kv.version)
      .quoted(`${prefix}Value`, kv.value)
      .lease(`${prefix}Lease`, kv.lease);
  }

  /** An empty line between list items. */
  blankLine(): this {
    this.text += '\n';
    return this;
  }
}

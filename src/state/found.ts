/** Builds results: small ones hold copies of keys and values, large ones the versions, copied on demand. */
import { emptyBytes } from '../base/bytes.ts';
import { answerBytesOf } from './growth.ts';
import type { KeyVersion } from './key-version.ts';
import type { Found, KeyValue } from './outcome.ts';

/** Results up to this size are copied at once, which costs less than deferring it. */
const smallAnswerBytes = 4096;

export function isSmall(versions: Iterable<KeyVersion>): boolean {
  let bytes = 0;
  for (const version of versions) {
    bytes += answerBytesOf(version);
    if (bytes > smallAnswerBytes) return false;
  }
  return true;
}

/** A version as returned to clients. Copies key and value, which would otherwise keep their whole block. */
export function keyValueOf(version: KeyVersion, withValue = true): KeyValue {
  const key = Buffer.allocUnsafe(version.keyLength);
  version.copyKey(key, 0);
  const value = withValue ? Buffer.allocUnsafe(version.valueLength) : emptyBytes;
  if (withValue) version.copyValue(value as Buffer, 0);
  const { createRevision, modRevision, lease } = version;
  return { key, createRevision, modRevision, version: version.version, value, lease };
}

export function copiesOf({ versions, withValues }: Found): KeyValue[] {
  const copies = new Array<KeyValue>(versions.length);
  for (let at = 0; at < copies.length; at++) copies[at] = keyValueOf(versions.at(at) as KeyVersion, withValues);
  return copies;
}

interface Copies {
  readonly kvs: KeyValue[];
  readonly prevKvs: KeyValue[];
  readonly prevKv: KeyValue;
}

/** Shared by all results: V8 makes a hidden class for each getter, which only a full collection frees. */
const getters: { readonly [Name in keyof Copies]: (this: { readonly found: Found }) => Copies[Name] } = {
  kvs() {
    return copiesOf(this.found);
  },
  prevKvs() {
    return copiesOf(this.found);
  },
  prevKv() {
    return copiesOf(this.found)[0] as KeyValue;
  },
};

/** Adds the versions behind a result, and their copies under `name`. Only the copies are enumerable, so that listings have each once. */
export function madeOf<const Result extends object, Name extends keyof Copies>(
  result: Result,
  name: Name,
  found: Found,
): Result & Pick<Copies, Name> & { readonly found: Found } {
  Object.defineProperty(result, name, { get: getters[name], enumerable: true });
  return Object.defineProperty(result, 'found', { value: found }) as Result & Copies & { readonly found: Found };
}

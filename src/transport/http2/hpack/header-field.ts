/**
 * A request header field. It is validated (RFC 9113 §8.2, §8.3) on construction, so fields from the HPACK tables are
 * not validated again for each request.
 */

/** Fields that the server reads, all others, and invalid ones. */
export const fieldKinds = {
  other: 0,
  method: 1,
  scheme: 2,
  path: 3,
  authority: 4,
  contentType: 5,
  contentLength: 6,
  te: 7,
  grpcTimeout: 8,
  grpcEncoding: 9,
  /** Not allowed in a request. */
  malformed: 10,
} as const;

type FieldKind = (typeof fieldKinds)[keyof typeof fieldKinds];

const kindsByName: ReadonlyMap<string, FieldKind> = new Map<string, FieldKind>([
  [':method', fieldKinds.method],
  [':scheme', fieldKinds.scheme],
  [':path', fieldKinds.path],
  [':authority', fieldKinds.authority],
  ['content-type', fieldKinds.contentType],
  ['content-length', fieldKinds.contentLength],
  ['te', fieldKinds.te],
  ['grpc-timeout', fieldKinds.grpcTimeout],
  ['grpc-encoding', fieldKinds.grpcEncoding],
  ['connection', fieldKinds.malformed],
  ['proxy-connection', fieldKinds.malformed],
  ['keep-alive', fieldKinds.malformed],
  ['transfer-encoding', fieldKinds.malformed],
  ['upgrade', fieldKinds.malformed],
]);

/** Added to the lengths of name and value (RFC 7541 §4.1). */
const fieldOverheadBytes = 32;
/** A lower-case token (RFC 9110 §5.6.2). Pseudo-header fields are matched by name. */
const fieldName = /^[!#$%&'*+\-.^_`|~0-9a-z]+$/;
/** RFC 9113 §8.2.1 also forbids surrounding whitespace, but gRPC clients send it in metadata, and servers strip it. */
const badValue = /[\0\n\r]/;

export class HeaderField {
  readonly name: string;
  /** Latin-1, without surrounding whitespace. */
  readonly value: string;
  readonly kind: FieldKind;
  /** The HPACK entry size. */
  readonly bytes: number;

  constructor(name: string, value: string) {
    this.name = name;
    this.value = trimWhitespace(value);
    this.bytes = name.length + value.length + fieldOverheadBytes;
    const isAcceptable = this.value.length === value.length || !name.startsWith(':');
    this.kind = isAcceptable ? classifyField(name, this.value) : fieldKinds.malformed;
  }
}

function trimWhitespace(value: string): string {
  let [from, to] = [0, value.length];
  while (from < to && isWhitespace(value.charCodeAt(from))) from++;
  while (from < to && isWhitespace(value.charCodeAt(to - 1))) to--;
  return to - from === value.length ? value : value.slice(from, to);
}

function isWhitespace(code: number): boolean {
  return code === 0x20 || code === 0x09;
}

function classifyField(name: string, value: string): FieldKind {
  const known = kindsByName.get(name);
  if (badValue.test(value) || (known === fieldKinds.te && value !== 'trailers')) return fieldKinds.malformed;
  if (known !== undefined) return known;
  return fieldName.test(name) ? fieldKinds.other : fieldKinds.malformed;
}

/**
 * Fuzz target for the JSON gateway. The first record is a method, a path and optional header lines; the others are the
 * chunks of the body. No input may crash a member, and the JSON scanner must agree with `JSON.parse` however the body
 * is split.
 */
import assert from 'node:assert/strict';
import { JsonBody } from '../../src/server/api/gateway/json/body.ts';
import { declaredMethods, httpPaths, lookupType, methodTypes } from '../../src/server/api/wire/codec.ts';
import { runConnection } from './client-port.ts';
import { joinRecords, splitRecords } from './records.ts';

export async function fuzz(input: Buffer): Promise<void> {
  const [headerRecord, ...records] = splitRecords(input);
  const chunks = records.filter(({ length }) => length > 0);
  checkScanner(chunks);
  const [start, ...headers] = headerRecord.toString('latin1').split('\n');
  const body = chunks.flatMap((chunk) => [chunk.length.toString(16), chunk.toString('latin1')]);
  const lines = [
    `${start} HTTP/1.1`,
    'Host: member',
    'Transfer-Encoding: chunked',
    ...headers,
    '',
    ...body,
    '0',
    '',
    '',
  ];
  await runConnection('http1', [Buffer.from(lines.join('\r\n'), 'latin1')]);
}

function checkScanner(chunks: readonly Buffer[]): void {
  const whole = Buffer.concat(chunks);
  const value = firstValue([whole]);
  assert.equal(firstValue(chunks), value, 'the result depends on how the body is split');
  if (value !== undefined) JSON.parse(value);
  else assert.throws(() => JSON.parse(whole.toString()), 'valid JSON was rejected');
}

function firstValue(chunks: readonly Buffer[]): string | undefined {
  const body = new JsonBody(2 ** 20);
  for (const [i, chunk] of chunks.entries()) {
    body.push(chunk);
    const found = body.next(i === chunks.length - 1);
    if (found.type === 'value') return found.json.toString().trim();
  }
  return undefined;
}

/** A request with every field set, so that the fuzzer knows all field names. */
function sampleRequest(type, depth = 0) {
  const sample = ({ resolvedType, type: scalar }) => {
    if (resolvedType?.values !== undefined) return Object.keys(resolvedType.values)[0];
    if (resolvedType) return depth < 2 ? sampleRequest(resolvedType, depth + 1) : {};
    return { bytes: 'YQ==', string: 'a', bool: false }[scalar] ?? 1;
  };
  return Object.fromEntries(
    type.fieldsArray.map((field) => [field.resolve().name, field.repeated ? [sample(field)] : sample(field)]),
  );
}

export function seeds(): Buffer[] {
  const calls = [...declaredMethods().keys()].flatMap((name) =>
    httpPaths(name).map((path) =>
      joinRecords(`POST ${path}`, JSON.stringify(sampleRequest(lookupType(methodTypes(name).request)))),
    ),
  );
  const pages =
    'version health?serializable=true readyz?verbose livez/serializable_read state debug/vars console/page.css metrics';
  return [
    ...calls,
    ...pages.split(' ').map((page) => joinRecords(`GET /${page}\nAccept-Encoding: gzip;q=1`)),
    joinRecords(
      'POST /v3beta/kv/put\nGrpc-Timeout: 5S\nAuthorization: a.1',
      '{"key":[97],"x":"\\u00e9\\n",',
      '"lease":"-0.0e+1","y":[null,true]}',
    ),
    joinRecords('POST /v3/watch', '{"create_request":{"key":"YQ==","start_revision":1}}', '{"cancel_request":{}}'),
    joinRecords('POST /v3/lease/keepalive', '{"ID":1}'.repeat(5)),
    joinRecords('OPTIONS /v3/kv/range'),
  ];
}

/**
 * Tests the JSON codec against JSON.parse and Go's error texts, by round trips, and with split input. Set SEED and
 * COUNT to vary the run.
 */
import { describe, expect, test } from 'vitest';
import { Prng } from '../../../../../src/base/prng.ts';
import { JsonBody } from '../../../../../src/server/api/gateway/json/body.ts';
import { decodeBase64, JsonError, jsonToProtobuf } from '../../../../../src/server/api/gateway/json/decode.ts';
import { protobufToJson } from '../../../../../src/server/api/gateway/json/encode.ts';
import { jsonString, quoteGoByte } from '../../../../../src/server/api/gateway/json/go-quote.ts';
import { JsonScanner } from '../../../../../src/server/api/gateway/json/scanner.ts';
import { JsonTypes } from '../../../../../src/server/api/gateway/json/schema.ts';
import { declaredMethods, lookupType, methodTypes } from '../../../../../src/server/api/wire/codec.ts';
import { RpcError } from '../../../../../src/transport/rpc/status.ts';
import { randomRequest } from '../../random-requests.ts';
import { mutateText, randomJson } from '../random-json.ts';

const seed = Number(process.env['SEED'] ?? 20_261_125);
const count = Number(process.env['COUNT'] ?? 10_000);
const types = new JsonTypes();
const names = [...declaredMethods().keys()].flatMap((name) => Object.values(methodTypes(name)));

describe('the scanner', () => {
  test(`agrees with JSON.parse on ${count} random texts`, { tags: ['slow'] }, () => {
    const random = new Prng(seed, 'scan');
    for (let i = 0; i < count; i++) {
      const whole = randomJson(random, 4);
      const text = random.chance(0.5) ? whole : mutateText(whole, random);
      let parsed = true;
      try {
        JSON.parse(text);
      } catch {
        parsed = false;
      }
      expect(findSyntaxError(Buffer.from(text)) === undefined, `seed ${seed}, ${i}: ${JSON.stringify(text)}`).toBe(
        parsed,
      );
    }
  });

  test.each([
    ['', 'unexpected end of JSON input'],
    ['[1', 'unexpected end of JSON input'],
    ['-', "invalid character ' ' in numeric literal"],
    ['1 2', "invalid character '2' after top-level value"],
    ['{"a":1 2', "invalid character '2' after object key:value pair"],
    ['[1 2', "invalid character '2' after array element"],
    ['{"a" 2', "invalid character '2' after object key"],
    ['{a', "invalid character 'a' looking for beginning of object key string"],
    ["'", "invalid character '\\'' looking for beginning of value"],
    ['{"a":"\n', "invalid character '\\n' in string literal"],
    ['"\\x', "invalid character 'x' in string escape code"],
    ['"\\u12g', "invalid character 'g' in \\u hexadecimal character escape"],
    ['1.x', "invalid character 'x' after decimal point in numeric literal"],
    ['1e+x', "invalid character 'x' in exponent of numeric literal"],
    ['folse', "invalid character 'o' in literal false (expecting 'a')"],
    ['é', "invalid character 'Ã' looking for beginning of value"],
  ])('reports the Go error for %j', (text, reason) => {
    expect(findSyntaxError(Buffer.from(text))).toBe(reason);
  });
});

describe('bodies', () => {
  const readValues = (pieces: readonly Buffer[], valueBytesMax = 1e6): unknown[] => {
    const body = new JsonBody(valueBytesMax);
    const found: unknown[] = [];
    const take = (ended: boolean): void => {
      for (let next = body.next(ended); next.type !== 'more'; next = body.next(ended)) {
        found.push(next.type === 'value' ? next.json.toString().trim() : next);
        if (next.type !== 'value') return;
      }
    };
    for (const piece of pieces) {
      body.push(piece);
      take(false);
    }
    take(true);
    body.close();
    return found;
  };

  test('yield the same values however they are split, and release all bytes', () => {
    const random = new Prng(seed, 'pieces');
    for (let i = 0; i < count / 20; i++) {
      const text = Array.from({ length: random.below(5) }, () => randomJson(random, 3)).join(
        random.pick(['', ' ', '\n']),
      );
      const bytes = Buffer.from(random.chance(0.8) ? text : mutateText(text, random));
      const pieces: Buffer[] = [];
      for (let from = 0; from < bytes.length;) {
        const to = from + random.between(1, 12);
        pieces.push(bytes.subarray(from, to));
        from = to;
      }
      // The final result repeats on every later call, so duplicates are removed.
      const distinct = (values: unknown[]): unknown[] =>
        values.filter((value, index) => index === 0 || typeof value === 'string' || value !== values[index - 1]);
      expect(distinct(readValues(pieces)), `seed ${seed}, ${i}: ${text}`).toEqual(distinct(readValues([bytes])));
    }
  });

  test('are rejected above the size limit', () => {
    const pieces = Array.from({ length: 20 }, () => Buffer.from('[[[[['));
    expect(readValues(pieces, 50)[0]).toEqual({ type: 'tooLong' });
  });
});

describe('messages', () => {
  test(`${count} random messages round-trip exactly`, { tags: ['slow'] }, () => {
    const random = new Prng(seed, 'back');
    for (let i = 0; i < count; i++) {
      const name = random.pick(names);
      const message = types.lookup(name);
      let wire: Uint8Array;
      try {
        wire = lookupType(name)
          .encode(lookupType(name).decode(randomRequest(name, random)))
          .finish();
      } catch {
        continue;
      }
      const json = protobufToJson(message, wire);
      JSON.parse(json);
      // Printed again, as protobuf's encoding of zeros is not unique.
      expect(protobufToJson(message, jsonToProtobuf(message, Buffer.from(json))), `seed ${seed}, ${i}: ${name}`).toBe(
        json,
      );
    }
  });

  test(`${count} random bodies either decode or raise a client error`, () => {
    const random = new Prng(seed, 'any');
    for (let i = 0; i < count; i++) {
      const message = types.lookup(random.pick(names));
      const fields = message.fields.map((field) => random.pick([field.name, field.camelName]));
      const text = randomJson(random, 4, fields);
      if (findSyntaxError(Buffer.from(text)) !== undefined) continue;
      try {
        jsonToProtobuf(message, Buffer.from(text));
      } catch (error) {
        if (!(error instanceof JsonError) && !(error instanceof RpcError)) {
          throw new Error(`seed ${seed}, ${i}: ${text}`, { cause: error });
        }
      }
    }
  });

  const read = (name: string, json: string): string => {
    const message = types.lookup(`etcdserverpb.${name}`);
    return protobufToJson(message, jsonToProtobuf(message, Buffer.from(json)));
  };

  test.each([
    [
      'RangeRequest',
      '{"limit":9223372036854775807,"revision":"-9223372036854775808"}',
      '{"limit":"9223372036854775807","revision":"-9223372036854775808"}',
    ],
    ['LeaseGrantRequest', '{"TTL":" 5 ","ID":"null","ttl":7}', '{"TTL":"5"}'],
    ['LeaseGrantRequest', '{"TTL":1.50e1,"ID":"-3.0"}', '{"TTL":"15","ID":"-3"}'],
    ['MemberRemoveRequest', '{"ID":18446744073709551615}', '{"ID":"18446744073709551615"}'],
    ['RangeRequest', '{"key":[97,0,255],"sort_order":7}', '{"key":"YQD/","sort_order":7}'],
    ['RangeRequest', '{"key":"YQ==","key":"Yg==","\\u006bey":"Yw=="}', '{"key":"Yw=="}'],
    ['Compare', '{"target":"VALUE","value":null}', '{"target":"VALUE"}'],
    ['Compare', '{"version":"0","lease":5}', '{"lease":"5"}'],
    ['RequestOp', '{"request_put":null,"requestRange":{}}', '{"request_range":{}}'],
    ['WatchCreateRequest', '{"filters":["NODELETE",0,"NOTHING"]}', '{"filters":["NODELETE","NOPUT"]}'],
    [
      'MemberAddRequest',
      '{"peerURLs":["a\\n<b>\\ud800","\\ud83d\\ude00"]}',
      '{"peerURLs":["a\\n\\u003cb\\u003e\ufffd","\u{1f600}"]}',
    ],
    ['RangeRequest', '{"sort_order":"up","limit":1}', '{"limit":"1"}'],
    ['PutRequest', ' null', '{}'],
    ['PutRequest', '{"prev_kv":null,"x":{"y":["}","\\"]",{"z":[]}]},"lease":3}', '{"lease":"3"}'],
  ])('%s %s', (name, json, expected) => {
    expect(read(name, json)).toBe(expected);
  });

  test.each([
    ['RangeRequest', '{"limit":1.5}', '(line 1:10): invalid value for int64 field limit: 1.5'],
    [
      'RangeRequest',
      '\n {"key":"é",\n "limit":9223372036854775808}',
      '(line 1:8): invalid value for bytes field key: "é"',
    ],
    [
      'RangeRequest',
      '{\n"limit":9223372036854775808}',
      '(line 2:9): invalid value for int64 field limit: 9223372036854775808',
    ],
    ['RangeRequest', '{"limit":1e999}', '(line 1:10): invalid value for int64 field limit: 1e999'],
    ['RangeRequest', '{"limit":true}', '(line 1:10): invalid value for int64 field limit: true'],
    ['RangeRequest', '{"limit":"{}"}', '(line 1:10): invalid value for int64 field limit: "{}"'],
    ['RangeRequest', '{"limit":""}', '(line 1:10): invalid value for int64 field limit: ""'],
    ['MemberRemoveRequest', '{"ID":-1}', '(line 1:7): invalid value for uint64 field ID: -1'],
    ['RangeRequest', '{"key":{}}', '(line 1:8): invalid value for bytes field key: {'],
    ['RangeRequest', '{"\u{1f600}":1,"range_end":"?"}', '(line 1:20): invalid value for bytes field rangeEnd: "?"'],
    ['RangeRequest', '{"serializable":"true"}', '(line 1:17): invalid value for bool field serializable: "true"'],
    ['RangeRequest', '{"sort_order":[]}', '(line 1:15): invalid value for enum field sortOrder: ['],
    ['MemberAddRequest', '{"peerURLs":[5]}', '(line 1:14): invalid value for string field peerURLs: 5'],
    ['WatchCreateRequest', '{"filters":"NOPUT"}', 'syntax error (line 1:12): unexpected token "NOPUT"'],
    ['TxnRequest', '{"success":{}}', 'syntax error (line 1:12): unexpected token {'],
    ['TxnRequest', '{"success":[7]}', 'syntax error (line 1:13): unexpected token 7'],
    ['TxnRequest', '{"success":[null]}', 'syntax error (line 1:13): unexpected token null'],
    ['TxnRequest', '[]', 'syntax error (line 1:1): unexpected token ['],
  ])('%s %j is rejected with the protojson error', (name, json, reason) => {
    expect(() => read(name, json)).toThrow(`proto: ${reason}`);
  });

  test('a large body that nests deeply is walked once', () => {
    const inner = `{"x":[${'1,'.repeat(20_000)}1]}`;
    const deep = `${'{"success":[{"request_txn":'.repeat(40)}${inner}${'}]}'.repeat(40)}`;
    let reads = 0;
    const countingText = new Proxy(Object(deep), {
      get(_, key) {
        reads++;
        return typeof deep[key] === 'function' ? deep[key].bind(deep) : deep[key];
      },
    });
    jsonToProtobuf(types.lookup('etcdserverpb.TxnRequest'), { toString: () => countingText });
    // One pass for each of the 120 levels would read far more.
    expect(reads / deep.length).toBeGreaterThan(0.9);
    expect(reads / deep.length).toBeLessThan(5);
  });
});

test.each<[string, string?]>([
  ['YQ==', 'a'],
  ['YQ', 'a'],
  ['_-8=', '\xff\xef'],
  ['_-8', '\xff\xef'],
  ['Y\r\nQ\n==\n', 'a'],
  ['', ''],
  ...['YQ=', 'Y', 'YWJj=', 'YQ==x', 'YQ=x', 'YW?j', 'é', '=', 'YQ==YQ'].map((text): [string] => [text]),
])('base64 of %j', (text, bytes) => {
  expect(decodeBase64(text)?.toString('latin1')).toBe(bytes);
});

test('strings are escaped as json.Marshal does', () => {
  expect(jsonString('a"\\/\b\f\n\r\t\x01\x7f<>&\u2028é\u{1f600}\ud800')).toBe(
    '"a\\"\\\\/\\u0008\\u000c\\n\\r\\t\\u0001\x7f\\u003c\\u003e\\u0026\\u2028é\u{1f600}\\ufffd"',
  );
});

/** Returns the error of Go's `json.Unmarshal` if the text is not exactly one JSON value. */
function findSyntaxError(text: Uint8Array): string | undefined {
  const scanner = new JsonScanner();
  let result = scanner.scan(text);
  if (result.type === 'more') {
    result = scanner.finish(text.length);
    return result.type === 'bad' ? result.reason || 'unexpected end of JSON input' : undefined;
  }
  if (result.type === 'bad') return result.reason;
  const trailing = text.subarray(result.end).find((byte) => !Buffer.from(' \n\r\t').includes(byte));
  return trailing === undefined ? undefined : `invalid character ${quoteGoByte(trailing)} after top-level value`;
}

/** The OpenAPI document is valid, and describes what a member accepts and sends. */
import { readFileSync } from 'node:fs';
import { Validator } from '@seriousme/openapi-schema-validator';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { httpRequest } from '../server/api/gateway/http-client.ts';
import { Fixture } from '../server/api/wire-client.ts';

const text = readFileSync(new URL('../../proto/openapi.yaml', import.meta.url), 'utf8');

test('a stock validator accepts the document', async () => {
  expect(await new Validator().validate(parse(text))).toEqual({ valid: true });
});

test('each response has a documented status, and the documented fields and types', async () => {
  const fixture = await Fixture.start();
  onTestFinished(() => fixture.stop());
  const { paths, components } = parse(text);
  const call = async (verb, request, expectedStatus) => {
    const path = `/v1/locks/${verb}`;
    const { status, body } = await httpRequest(fixture.port, path, JSON.stringify(request));
    const { $ref } = paths[path].post.responses[expectedStatus].content['application/json'].schema;
    const { properties } = components.schemas[$ref.split('/').at(-1)];
    const response = JSON.parse(body);
    const types = Object.entries(response).map(([name, v]) => [name, Number.isInteger(v) ? 'integer' : typeof v]);
    expect([status, Object.fromEntries(types)]).toEqual([
      expectedStatus,
      Object.fromEntries(Object.entries(properties).map(([name, { type }]) => [name, type])),
    ]);
    return response;
  };
  const { id } = await call('acquire', { name: 'x' }, 200);
  await call('acquire', { name: 'x' }, 409);
  await call('acquire', {}, 400);
  await call('renew', { id }, 200);
  for (const _ of ['first', 'repeated']) await call('release', { id }, 200);
  await call('renew', { id }, 404);
});

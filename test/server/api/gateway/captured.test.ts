/** Replays the requests of captured.txt in order, and compares the responses with etcd's byte for byte. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { FakeMember } from '../fake-member.ts';
import { Fixture } from '../wire-client.ts';
import { httpRequest } from './http-client.ts';

const grantedId = 9_041_998_819_061_072_646n;
/** The session that the server makes for a lock without one. */
const sessionId = 0x7d7b_a204_f5a3_0318n;
const usedId = 9_041_998_819_061_072_648n;

/** Requests whose responses cannot match etcd's, with the reason. */
const knownDifferences: readonly [RegExp, string][] = [
  [/member\/list/, 'another cluster'],
  [/maintenance\/status/, 'other sizes and indexes'],
  [/kv\/compaction|"revision":"1"}/, 'no compaction yet'],
];

interface Exchange {
  readonly path: string;
  readonly body: string;
  readonly status: number;
  readonly headers: readonly string[];
  readonly response: string;
}

const captured = readFileSync(new URL('./captured.txt', import.meta.url), 'utf8');
const steps = captured
  .split('\n\n')
  .slice(1)
  .map((step) => step.trim());

function parseStep(step: string): Exchange {
  const [, path = '', body = '', status = '', headers = '', response = ''] =
    /^> (\S+) (.*)\n< (\d+) (.*)\n(.*)$/.exec(step) ?? [];
  return { path, body, status: Number(status), headers: headers.split(' | '), response };
}

test(`${steps.length} captured steps`, async () => {
  const ids = [grantedId, sessionId];
  const member = new FakeMember({ newLeaseId: () => ids.shift() ?? 1n });
  const fixture = await Fixture.start({ member });
  member.apply({ type: 'grant', id: usedId, ttlMs: 5_000 });
  const skipped: string[] = [];
  for (const step of steps) {
    if (step.startsWith('! revoke')) {
      member.apply({ type: 'revoke', id: usedId });
      continue;
    }
    const line = parseStep(step);
    expect(line.status, `a line of captured.txt: ${step}`).toBeGreaterThan(0);
    const reason = knownDifferences.find(([pattern]) => pattern.test(`${line.path} ${line.body}`))?.[1];
    if (line.path.endsWith('timetolive')) member.nowMs = 1_000;
    const response = await httpRequest(fixture.port, line.path, line.body);
    if (reason !== undefined) {
      skipped.push(`${line.path}: ${reason}`);
      continue;
    }
    expect({ line: step, status: response.status, body: response.body.trimEnd() }).toEqual({
      line: step,
      status: line.status,
      body: line.response,
    });
    for (const header of line.headers) {
      const [name = '', value] = header.split(': ');
      expect(response.headers[name.toLowerCase()], `${step}\n${name}`).toBe(value);
    }
    expect(response.headers['access-control-allow-origin']).toBe('*');
  }
  await fixture.stop();
  expect(skipped).toHaveLength(4);
});

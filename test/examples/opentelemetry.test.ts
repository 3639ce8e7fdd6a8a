/**
 * Installs examples/opentelemetry with the packed library outside the checkout, and collects the spans that it exports.
 * @module-tag slow
 */
import { exec, execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { root } from '../../scripts/steps.ts';
import { startTarget } from '../client/target.ts';
import { tempDir } from '../support/temp.ts';

async function npm(cwd: string, args: string): Promise<string> {
  const { stdout } = await promisify(exec)(`npm ${args}`, { cwd }).catch((error) =>
    expect.fail(error.message + error.stdout),
  );
  return stdout.trim();
}

test('work is a child of its lock, job or term, and shared requests are in no trace of a request', async () => {
  const app = tempDir('leasehold-opentelemetry-');
  cpSync(join(root, 'examples/opentelemetry'), app, { recursive: true });
  const tarball = await npm(root, `pack --ignore-scripts --silent --pack-destination "${app}"`);
  await npm(app, `install ./${tarball} --prefer-offline --ignore-scripts --no-audit --no-fund`);
  await npm(app, 'run check');
  const target = await startTarget();
  onTestFinished(() => target.stop());
  const spans = [];
  await using collector = createServer(async (request, response) => {
    const { resourceSpans } = await json(request);
    spans.push(...resourceSpans.flatMap((each) => each.scopeSpans).flatMap((each) => each.spans));
    response.end('{}');
  }).listen(0, '127.0.0.1');
  await once(collector, 'listening');
  const env = {
    ENDPOINTS: target.endpoints.join(),
    OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${collector.address().port}`,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
    OTEL_METRICS_EXPORTER: 'none',
    OTEL_LOGS_EXPORTER: 'none',
    OTEL_NODE_RESOURCE_DETECTORS: 'none',
  };
  await promisify(execFile)(process.execPath, ['main.ts'], { cwd: app, env });

  const pathOf = ({ name, parentSpanId }) =>
    parentSpanId ? `${pathOf(spans.find(({ spanId }) => spanId === parentSpanId))} > ${name}` : name;
  const paths = spans.map(pathOf);
  const expected = ['lock > pay', 'job > send', 'election > audit'];
  expect(paths.filter((path) => /(pay|send|audit)$/.test(path)).sort()).toEqual(
    ['a', 'b', 'c'].flatMap((request) => expected.map((path) => `request ${request} > ${path}`)).sort(),
  );
  const shared = paths.filter((path) => /Batch|KeepAlive|Watch|Grant/.test(path));
  expect(shared.join()).toMatch(/KeepAlive/);
  expect(shared.filter((path) => path.startsWith('request'))).toEqual([]);
  const locks = spans.filter(({ name }) => name === 'lock');
  expect(locks.map(({ events }) => events.map(({ name }) => name))).toEqual([['acquired'], ['acquired'], ['acquired']]);
}, 300_000);

/** `leasectl check datascale` reads the member's metrics with the command's TLS settings. */

import { Gauge } from 'prom-client';
import { expect, onTestFinished, test } from 'vitest';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { TlsAcceptor } from '../../../../src/transport/tls/acceptor.ts';
import { Fixture } from '../../../server/api/wire-client.ts';
import { defaultTls } from '../../../support/tls-settings.ts';
import { issue, loopback, root, scratch } from '../../../transport/tls/pki.ts';
import { runLeasectl } from '../run-leasectl.ts';

const { save } = scratch();
const [member, app] = [issue('member', root, loopback), issue('app', root)];

test.each(['https://127.0.0.1', '127.0.0.1'])('check datascale reads the metrics of %s over TLS', async (host) => {
  const files = { certFile: save(member.cert), keyFile: save(member.key), caFile: save(root.cert) };
  const acceptor = await TlsAcceptor.open(
    { ...defaultTls, ...files },
    { info: () => {}, warn: () => {} },
    new Scheduler(),
  );
  const fixture = await Fixture.start({ accept: { tls: { acceptor, only: true } } });
  onTestFinished(async () => {
    await fixture.stop();
    acceptor.close();
  });
  new Gauge({ name: 'process_resident_memory_bytes', help: 'Memory.', registers: [fixture.metrics.registry] }).set(1);
  const tls = [`--cacert=${files.caFile}`, `--cert=${save(app.cert)}`, `--key=${save(app.key)}`];
  const flags = [`--endpoints=${host}:${fixture.port}`, '--command-timeout=30s', ...tls];
  // An existing key ends the check after it has read the metrics, and before it writes 10,000 keys.
  expect(await runLeasectl([...flags, 'put', 'used/a', '1'])).toMatchObject({ code: 0 });
  const { out, err } = await runLeasectl([...flags, 'check', 'datascale', '--prefix=used/']);
  expect(err).toContain('prefix "used/" has keys');
  expect(out).toContain('Start data scale check');
});

test('check datascale deletes its keys if the metrics fail after the load', { tags: ['slow'] }, async () => {
  const fixture = await Fixture.start();
  onTestFinished(() => fixture.stop());
  const { registry } = fixture.metrics;
  const name = 'process_resident_memory_bytes';
  // Only the first read of the metrics has the gauge.
  new Gauge({ name, help: 'Memory.', registers: [registry], collect: () => registry.removeSingleMetric(name) }).set(1);
  const flags = [`--endpoints=127.0.0.1:${fixture.port}`, '--command-timeout=30s'];
  const { out, err } = await runLeasectl([...flags, 'check', 'datascale', '--prefix=load/']);
  expect(out).toContain('Start data scale check');
  expect(err).toContain('cannot read the memory use');
  expect((await runLeasectl([...flags, 'get', '--prefix', 'load/', '--keys-only', '--limit=1'])).out).toBe('');
});

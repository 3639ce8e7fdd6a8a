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

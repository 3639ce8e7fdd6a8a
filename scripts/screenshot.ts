/** `node scripts/screenshot.ts`: takes the manual's picture of the console, with applications and two problems. */
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium } from 'playwright-core';
import { CommandLine } from '../cluster/command-line.ts';
import { ProcessCluster } from '../cluster/launcher/cluster.ts';
import { Client } from '../src/client/client.ts';
import { findChromium } from '../test/tools/console/browser.ts';
import { root } from './steps.ts';

const help = `usage: node scripts/screenshot.ts

Writes docs/console-light.png and docs/console-dark.png from the last \`npm run build\`, in about 90 s.
Takes Chromium from the PATH, or from CHROMIUM.
`;

const ignore = (): void => {};

/** A client reports the name of its host, so each gets one that could be a server's. */
function connect(endpoints: readonly string[], host: string): Client {
  os.hostname = () => host;
  syncBuiltinESMExports();
  return new Client({ endpoints });
}

async function startApplications(hosts: readonly [Client, Client, Client]): Promise<void> {
  const [first, second, third] = hosts;
  await second.lock('invoice/42', { label: 'billing run' });
  for (const client of [first, third]) client.lock('invoice/42').catch(ignore);
  for (const client of [first, third]) await client.semaphore('exports', { limit: 4 });
  const work = (maxMs: number) => () => sleep(maxMs * (0.4 + 0.6 * Math.random()));
  let reports = 0;
  const report = async (): Promise<void> => {
    await work(2_000)();
    if (++reports > 3) throw new Error('connect ECONNREFUSED 10.0.0.7:5432');
  };
  for (const client of hosts) {
    await client.schedule('reports/sales', { cron: '*/12 * * * * *', onError: ignore }, report);
    await client.schedule('sync/inventory', { cron: '*/10 * * * * *' }, work(3_000));
    await client.partitions('tenants', { count: 64 }, ({ signal }) => sleep(3_600_000, undefined, { signal }));
  }
}

const flags = new CommandLine({ name: 'screenshot', help });
const executablePath = findChromium() ?? flags.fail('there is no chromium on the PATH, nor in CHROMIUM');
const cluster = await ProcessCluster.start({ proxied: false });
try {
  await cluster.ready();
  const { endpoints } = cluster;
  await using first = connect(endpoints, 'web-1');
  await using second = connect(endpoints, 'web-2');
  await using third = connect(endpoints, 'web-3');
  await startApplications([first, second, third]);
  await using browser = await chromium.launch({ executablePath });
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 }, timezoneId: 'Europe/Berlin' });
  await page.goto(`http://${endpoints[0]}/console`);
  // A hold counts as long after a minute.
  await page.getByRole('button', { name: 'End holder' }).waitFor({ timeout: 90_000 });
  await page.getByRole('button', { name: 'Run again' }).waitFor();
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: join(root, `docs/console-${colorScheme}.png`) });
  }
} finally {
  await cluster.stop();
}

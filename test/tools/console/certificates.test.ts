/**
 * The manual's steps for the members' own console, with the browsers' own certificate stores.
 * @module-tag slow
 * @module-tag linux
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { chromium } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { findProgram } from '../../../src/platform/find-program.ts';
import { startCluster } from '../../cluster/cluster-file/fixture.ts';
import { findChromium } from './browser.ts';
import { hasFirefox, importCertificates, startFirefox } from './firefox.ts';

async function startChromium(folder: string, certificates: string) {
  const [store, profile] = [join(folder, '.pki/nssdb'), join(folder, 'profile')];
  for (const each of [store, join(profile, 'Default')]) mkdirSync(each, { recursive: true });
  // Chromium uses the system's NSS, which may not read what that of Firefox writes.
  importCertificates(store, certificates, '');
  // This stands for the user's choice of the certificate.
  const exceptions = { auto_select_certificate: { '*,*': { setting: { filters: [{}] } } } };
  writeFileSync(
    join(profile, 'Default/Preferences'),
    JSON.stringify({ profile: { content_settings: { exceptions } } }),
  );
  const env = { PATH: process.env.PATH, HOME: folder };
  const context = await chromium.launchPersistentContext(profile, { executablePath: findChromium(), env });
  onTestFinished(() => context.close());
  const page = await context.newPage();
  return { open: (url) => page.goto(url), text: () => page.evaluate('document.body.innerText') };
}

test.for([
  ['Chromium', startChromium],
  ['Firefox', startFirefox],
])(
  'in %s, a team gets no warning, and its page outlasts the restart of its member',
  { timeout: 180_000 },
  async ([name, startBrowser], { skip }) => {
    if (name === 'Firefox') skip(!hasFirefox, 'there is no Firefox in .cache/firefox');
    else skip(!findChromium() || findProgram('pk12util') === 'missing', 'it needs chromium and libnss3-tools');
    const cluster = await startCluster();
    cluster.leasectl(`--cluster-file=${cluster.memberFile}`, 'team', 'add', 'billing', '--out=billing');
    const { stdout } = cluster.leasectl('--cluster-file=billing/client.json', 'cert');
    const page = await startBrowser(cluster.folder, join(cluster.folder, 'certs/client'));
    await page.open(/https:\S+\/console/.exec(stdout)[0]);
    await expect.poll(page.text).toContain('3 of 3 members responding');
    expect(await page.text()).toContain('team billing');
    await cluster.kill('a');
    await expect.poll(page.text).toContain('2 of 3 members responding');
    cluster.start('a');
    await expect.poll(page.text).toContain('3 of 3 members responding');
    await cluster.kill('b', 'c');
    await expect.poll(page.text).toContain('1 of 3 members responding');
  },
);

/**
 * The ledger example under `leasehold-cluster --chaos`, from the packed tarball and without root.
 * @module-tag extended
 * @module-tag linux
 */
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { installPacked } from '../../../support/packed.ts';
import { tempDir } from '../../../support/temp.ts';
import { ledgerArgs, startChaos } from './chaos-run.ts';

const home = tempDir('leasehold-ledger-');
const nobody = { uid: 65_534, gid: 65_534 };
const settings = { cwd: join(home, 'app'), ...(process.getuid() === 0 ? nobody : {}) };

beforeAll(() => {
  installPacked(settings.cwd);
  chmodSync(home, 0o755);
}, 180_000);

test.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])(
  'only the fenced ledger passes seed %i',
  { timeout: 300_000 },
  async (seed) => {
    const start = (mode) => startChaos(ledgerArgs(mode, '--minutes=1', `--seed=${seed}`), settings);
    const [unfenced, fenced] = [start('unfenced'), start('fenced')];
    expect(await unfenced.ended(), unfenced.stdout).toMatchObject({ code: 1, failure: { type: 'check' } });
    const { code, lostLockCount } = await fenced.ended();
    expect(code, fenced.stdout).toBe(0);
    expect(lostLockCount).toBeGreaterThan(0);
  },
);

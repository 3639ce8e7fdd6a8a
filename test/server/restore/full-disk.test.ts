/** The error of a restore whose target disk fills while the source is copied to it. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { runRestore } from '../../../src/server/restore/restore.ts';
import { tempDir } from '../../support/temp.ts';

vi.mock(import('../../../src/server/restore/source.ts'), async (original) => ({
  ...(await original()),
  openSource: () => Promise.reject(Object.assign(new Error('full'), { code: 'ENOSPC', syscall: 'copyfile' })),
}));

test('a full disk is reported for the data directory, not for the source', async () => {
  const home = tempDir('restore-');
  const [source, target] = [join(home, 'source'), join(home, 'target')];
  writeFileSync(source, '');
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  expect(await runRestore([source, `--data-dir=${target}`], {})).toBe(1);
  expect(stderr).toHaveBeenCalledWith(expect.stringContaining(`${target}: cannot create a member in it (ENOSPC)`));
});

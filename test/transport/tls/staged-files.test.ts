import fs from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { StagedFiles } from '../../../src/transport/tls/staged-files.ts';
import { tempDir } from '../../support/temp.ts';

test.each([
  ['text', 'é'],
  ['binary data', Buffer.from('é')],
])('%s is synced before the file gets its name', (_, data) => {
  const path = join(tempDir(), 'ca.key');
  const existedAtSync: boolean[] = [];
  const fsync = vi.spyOn(fs, 'fsyncSync').mockImplementation(() => void existedAtSync.push(fs.existsSync(path)));
  onTestFinished(() => fsync.mockRestore());
  const files = new StagedFiles();
  files.stage(path, data);
  files.write();
  expect(existedAtSync).toEqual([false]);
  expect(fs.readFileSync(path, 'utf8')).toBe('é');
});

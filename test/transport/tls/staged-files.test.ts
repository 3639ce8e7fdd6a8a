import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { StagedFiles } from '../../../src/transport/tls/staged-files.ts';

test.each([
  ['text', 'é'],
  ['binary data', Buffer.from('é')],
])('%s is synced before the file gets its name', (_, data) => {
  const folder = fs.mkdtempSync(join(tmpdir(), 'staged-files-'));
  const path = join(folder, 'ca.key');
  const existedAtSync: boolean[] = [];
  const fsync = vi.spyOn(fs, 'fsyncSync').mockImplementation(() => void existedAtSync.push(fs.existsSync(path)));
  onTestFinished(() => {
    fsync.mockRestore();
    fs.rmSync(folder, { recursive: true });
  });
  const files = new StagedFiles();
  files.stage(path, data);
  files.write();
  expect(existedAtSync).toEqual([false]);
  expect(fs.readFileSync(path, 'utf8')).toBe('é');
});

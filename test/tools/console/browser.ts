/** Finds an installed Chromium. playwright-core does not download one. */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

const names = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable', 'chrome'];

/** The program that `CHROMIUM` names or the first on the PATH; undefined if there is none. */
export function findChromium() {
  const folders = (process.env['PATH'] ?? '').split(delimiter);
  return (
    process.env['CHROMIUM'] ?? names.flatMap((name) => folders.map((folder) => join(folder, name))).find(existsSync)
  );
}

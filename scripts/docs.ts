/** `node scripts/docs.ts`: after a build, regenerates docs/reference from the code. Handwritten sections are kept. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { clientPages } from './docs/client.ts';
import { clientApiFolder, generatePages } from './docs/reference.ts';

for (const [path, text] of await generatePages()) writeFileSync(path, text);
process.stdout.write('Updated docs/reference. Running TypeDoc for the client API …\n');
const pages = await clientPages();
rmSync(clientApiFolder, { recursive: true, force: true });
mkdirSync(clientApiFolder);
for (const [name, text] of pages) writeFileSync(join(clientApiFolder, name), text);

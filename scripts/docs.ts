/** `npm run docs`: regenerates docs/reference from the code. Text outside the generated sections is kept. */
import { writeFileSync } from 'node:fs';
import { clientApiFolder, generateClientApi, generatePages } from './docs/reference.ts';

for (const [path, text] of await generatePages()) writeFileSync(path, text);
process.stdout.write('Updated docs/reference. Running TypeDoc for the client API …\n');
generateClientApi(clientApiFolder);

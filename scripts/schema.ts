/** `node scripts/schema.ts`: regenerates src/proto/generated and proto/openapi.yaml from proto/. */
import { writeFileSync } from 'node:fs';
import { generateSchema } from './schema/generate.ts';

for (const [path, text] of generateSchema()) writeFileSync(path, text);

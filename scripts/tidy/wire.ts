/**
 * Compares `docs/reference/etcd-differences.md` with `proto/`: every declared method has one line, and every line names a declared method.
 * The test `test/services/wire-page.test.ts` checks what the lines say.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Problem } from './source.ts';

const page = 'docs/reference/etcd-differences.md';
/** `package.Service/Method` at the start of a line, before its path. */
const linePattern = /^([\w.]+\/\w+) +[/-]/;

/** Reports nothing for a tree without `proto/`. */
export function checkWirePage(root: string): readonly Problem[] {
  const declared = declaredMethods(join(root, 'proto'));
  if (declared.size === 0) return [];
  if (!existsSync(join(root, page))) return [{ file: page, line: 1, reason: 'is missing' }];
  const problems: Problem[] = [];
  const seen = new Set<string>();
  readFileSync(join(root, page), 'utf8')
    .split('\n')
    .forEach((text, at) => {
      const name = linePattern.exec(text)?.[1];
      if (name === undefined) return;
      const line = at + 1;
      if (seen.has(name)) problems.push({ file: page, line, reason: `${name} listed twice` });
      if (!declared.has(name)) problems.push({ file: page, line, reason: `${name} is not declared in proto/` });
      seen.add(name);
    });
  for (const name of declared) {
    if (!seen.has(name)) problems.push({ file: page, line: 1, reason: `${name} has no line` });
  }
  return problems;
}

/** Parses the files as text: a package, then services, then methods. */
function declaredMethods(folder: string): ReadonlySet<string> {
  const found = new Set<string>();
  if (!existsSync(folder)) return found;
  for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true })) {
    if (!entry.name.endsWith('.proto')) continue;
    const text = readFileSync(join(entry.parentPath, entry.name), 'utf8');
    let space = '';
    let service = '';
    for (const [, packageName, serviceName, method] of text.matchAll(
      /^package ([\w.]+);|^service (\w+)|^ *rpc (\w+)\(/gm,
    )) {
      if (packageName !== undefined) space = packageName;
      else if (serviceName !== undefined) service = serviceName;
      else found.add(`${space}.${service}/${method}`);
    }
  }
  return found;
}

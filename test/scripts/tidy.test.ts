/** Each rule of `scripts/tidy`, and each that `biome.json` adds, rejects a minimal violation and accepts valid code. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, test } from 'vitest';
import { biome, root } from '../../scripts/steps.ts';
import { checkLayerOrder, layers } from '../../scripts/tidy/layers.ts';
import { tidy } from '../../scripts/tidy.ts';
import { tempDir } from '../support/temp.ts';

const header = '/** A header. */\n';

/** Writes the files and an empty invariants page into a new folder. */
function writeTree(files: Readonly<Record<string, string>>): string {
  const folder = tempDir('tidy-');
  for (const [path, text] of Object.entries({ 'docs/internals/invariants.md': '# none\n', ...files })) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  return folder;
}

/** The violations in these files, as `file:line reason`. */
function violations(files: Readonly<Record<string, string>>): readonly string[] {
  return tidy(writeTree(files)).map((problem) => `${problem.file}:${problem.line} ${problem.reason}`);
}

/** The same for one file of the core. */
const inCore = (code: string): readonly string[] => violations({ 'src/core/raft/log.ts': header + code });

describe('purity of the core', () => {
  it.each([
    ["import { readFileSync } from 'node:fs';", 'a Node module (node:fs)'],
    ["import { pack } from 'msgpackr';", 'a package (msgpackr)'],
    ['export async function f() {}', 'async'],
    ['export const f = async () => 1;', 'async'],
    ['export async function f() { await 1; }', 'await'],
    ['export async function f(x: AsyncIterable<1>) { for await (const y of x) y; }', 'await'],
    ["export const load = () => import('./x.ts');", 'import()'],
    ['let count = 0;\nexport const next = () => ++count;', 'module-level let'],
    ['export const seen = new Map<string, number>();', 'module-level mutable state'],
    ['export const seen = new Set<string>();', 'module-level mutable state'],
    ['export const list = [1, 2];', 'module-level mutable state'],
    ['export const table = { a: 1 };', 'module-level mutable state'],
    ['export const table: Record<string, number> = {};', 'module-level mutable state'],
    ['export class A { static count = 0; }', 'a static field'],
  ])('rejects %s', (code, reason) => {
    const found = inCore(code);
    expect(
      found.some((line) => line.includes(reason) && line.startsWith('src/core/raft/log.ts:')),
      found.join('\n'),
    ).toBe(true);
  });

  it.each([
    'export const list: readonly number[] = [1, 2];',
    'export const seen: ReadonlySet<string> = new Set();',
    'export const table = { a: 1 } as const;',
    'export const empty = new Uint8Array(0);',
    'export class A { static readonly size = 1; #count = 0; next() { return ++this.#count; } }',
  ])('accepts %s', (code) => {
    expect(inCore(code)).toEqual([]);
  });

  it('names the line', () => {
    expect(inCore('\nexport const f = async () => 1;')).toEqual([
      'src/core/raft/log.ts:3 async: not allowed in the pure core',
    ]);
  });

  it('applies only to the core, and allows crc32 and msgpackr in one file each', () => {
    expect(
      violations({
        'src/storage/wal/fs-wal.ts': `${header}import { open } from 'node:fs/promises';\nexport const f = async () => open('x');\n`,
        'src/core/store/commands/msgpack.ts': `${header}import { Packr } from 'msgpackr/pack';\nexport const packr = new Packr();\n`,
        'src/base/binary/crc.ts': `${header}import { crc32 } from 'node:zlib';\nexport const crc = crc32;\n`,
      }),
    ).toEqual([]);
  });
});

describe('layers', () => {
  const value = `${header}export const x = 1;\nexport type X = number;\n`;
  it('rejects imports from a higher or unrelated layer', () => {
    const found = violations({
      'src/core/state/x.ts': value,
      'src/core/node/node.ts': value,
      'src/core/raft/a.ts': `${header}import { x } from '../state/x.ts';\nexport const a = x;\n`,
      'src/base/b.ts': `${header}import { x } from '../core/node/node.ts';\nexport const b = x;\n`,
    });
    expect(found).toEqual([
      'src/base/b.ts:2 base must not import from core/node (src/core/node/node.ts)',
      'src/core/raft/a.ts:2 core/raft must not import from core/state (src/core/state/x.ts)',
    ]);
  });

  it('applies the rules of the innermost listed folder', () => {
    const impure = `${header}export const now = async () => 1;\n`;
    const found = violations({
      'src/storage/wal/a.ts': impure,
      'src/storage/format/b.ts': `${header}import { now } from '../wal/a.ts';\nexport const b = now;\n`,
      'src/storage/format/nested/c.ts': impure,
    });
    expect(found).toEqual([
      'src/storage/format/b.ts:2 storage/format must not import from storage (src/storage/wal/a.ts)',
      'src/storage/format/nested/c.ts:2 async: not allowed in the pure core',
    ]);
  });

  it('counts imports of types', () => {
    const found = violations({
      'src/core/lessor/x.ts': value,
      'src/core/store/a.ts': `${header}import type { X } from '../lessor/x.ts';\nexport type A = X;\n`,
    });
    expect(found).toEqual(['src/core/store/a.ts:2 core/store must not import from core/lessor (src/core/lessor/x.ts)']);
  });

  it('rejects a table that permits a cycle, or I/O below the core', () => {
    const table = new Map([
      ['a', { uses: ['c'], pure: false }],
      ['b', { uses: ['a'], pure: true }],
      ['c', { uses: ['b'], pure: false }],
    ]);
    expect(checkLayerOrder(table).map(({ reason }) => reason)).toEqual([
      'a uses c, which does not precede it',
      'b is deterministic, but uses a',
    ]);
  });

  it('allows the test cluster to import the server, but not the client to import the test cluster', () => {
    const found = violations({
      'src/client/a.ts': value,
      'src/client/b.ts': `${header}import { x } from '../testing/c.ts';\nexport const b = x;\n`,
      'src/testing/c.ts': `${header}import { x } from '../core/node/n.ts';\nexport const c = x;\n`,
      'src/testing/d.ts': `${header}import { x } from '../client/a.ts';\nexport const d = x;\n`,
      'src/core/node/n.ts': value,
    });
    expect(found).toEqual(['src/client/b.ts:2 client must not import from testing (src/testing/c.ts)']);
  });

  it('allows cluster/ to import lower layers, but not the server or tests', () => {
    const found = violations({
      'src/storage/fs/a.ts': value,
      'src/server/b.ts': value,
      'test/c.ts': value,
      'cluster/launcher/layout.ts': `${header}import { x } from '../../src/storage/fs/a.ts';\nexport const c = x;\n`,
      'cluster/chaos/run.ts': `${header}import { x } from '../../src/server/b.ts';\nexport const c = x;\n`,
      'cluster/launcher/start.ts': `${header}import { x } from '../../test/c.ts';\nexport const c = x;\n`,
    });
    expect(found).toEqual([
      'cluster/chaos/run.ts:2 cluster must not import from src/server/b.ts',
      'cluster/launcher/start.ts:2 cluster must not import from test/c.ts',
    ]);
  });

  it('allows examples to import only public modules', () => {
    const found = violations({
      'examples/good.ts': `${header}import { Client } from 'leasehold/client';\nexport const c = Client;\n`,
      'examples/near.ts': `${header}import { x } from '../src/client/client.ts';\nexport const c = x;\n`,
      'examples/far.ts': `${header}import { x } from 'lodash';\nexport const c = x;\n`,
    });
    const reason = 'examples import leasehold, @grpc/grpc-js and Node, not';
    expect(found).toEqual([
      `examples/far.ts:2 ${reason} lodash`,
      `examples/near.ts:2 ${reason} ../src/client/client.ts`,
    ]);
  });

  it('rejects unknown folders and missing extensions', () => {
    const found = violations({
      'src/attic/x.ts': value,
      'src/base/a.ts': value,
      'src/base/b.ts': `${header}import { x } from './a';\nexport const b = x;\n`,
    });
    expect(found).toEqual([
      'src/attic/x.ts:1 folder is not in the table of scripts/tidy/layers.ts',
      'src/base/b.ts:2 imports ./a without its .ts extension',
    ]);
  });

  it('finds import cycles, including type imports', () => {
    const found = violations({
      'src/base/a.ts': `${header}import { b } from './b.ts';\nexport const a = b;\n`,
      'src/base/b.ts': `${header}import type { C } from './c.ts';\nexport const b = 1 as C;\n`,
      'src/base/c.ts': `${header}export type C = typeof import('./a.ts').a;\n`,
    });
    expect(found).toEqual([
      'src/base/c.ts:2 import cycle: src/base/a.ts → src/base/b.ts → src/base/c.ts → src/base/a.ts',
    ]);
  });
});

describe('conventions', () => {
  it('rejects long lines, unfinished work and private accessors', () => {
    const found = violations({
      'src/base/wide.ts': `${header}// ${'x'.repeat(118)}\nexport {};\n`,
      'src/base/later.ts': `${header}// ${'TO'}${'DO'}: think\nexport {};\n`,
      'src/base/slow.ts': `${header}export class A { get #x() { return 1; } }\n`,
    });
    expect(found.map((line) => line.replace(/:/, ' ').split(' ').slice(0, 3).join(' '))).toEqual([
      `src/base/later.ts 2 ${'TO'}${'DO'}:`,
      'src/base/slow.ts 2 private',
      'src/base/wide.ts 2 line',
    ]);
  });

  it.each([
    ['if (a) b();\nelse if (c) d();\nelse e();', 0],
    ['for (;;) {\n  b();\n}', 0],
    ['if (a)\n  b();', 1],
    ['if (a) b();\nelse\n  c();', 1],
    ['while (a) b(\n  1);', 1],
  ])('requires braces around multi-line bodies: %j', (code, count) => {
    expect(inCore(code).filter((line) => line.includes('add braces'))).toHaveLength(count);
  });

  it('rejects missing headers, barrels and star exports', () => {
    const found = violations({
      'src/base/a.ts': 'export const a = 1;\n',
      'src/base/b.ts': `${header}export { a } from './a.ts';\n`,
      'src/base/c.ts': `${header}export * from './a.ts';\nexport const c = 1;\n`,
      'src/base/index.ts': `${header}export const i = 1;\n`,
      'src/bin/run.ts': `#!/usr/bin/env node\n${header}export const r = 1;\n`,
    });
    expect(found).toEqual([
      'src/base/a.ts:1 missing header comment',
      'src/base/b.ts:1 barrel file: import from the defining module',
      'src/base/c.ts:2 export *: import from the defining module',
      'src/base/index.ts:1 index.ts: name the file after its contents',
    ]);
  });
});

describe('invariants', () => {
  const page = (rows: string): string => `# Invariants\n\n| id | sentence | tests |\n|---|---|---|\n${rows}`;
  it('requires a row for every id used in src', () => {
    const found = violations({
      'docs/internals/invariants.md': page('| R1 | one leader | `test/core/raft/log.test.ts` |\n'),
      'src/core/raft/log.ts':
        "/** Keeps R1 and R2; V8 is an engine. */\nassert(true, 'R9: next > match');\nassert(true, 'R1: yes');\n",
      'test/core/raft/log.test.ts': header,
    });
    expect(found).toEqual([
      'src/core/raft/log.ts:1 R2 is not in docs/internals/invariants.md',
      'src/core/raft/log.ts:2 R9 is not in docs/internals/invariants.md',
    ]);
  });

  it('requires every row to name an existing test', () => {
    const found = violations({
      'docs/internals/invariants.md': page(
        '| R1 | a | |\n| R2 | b | `test/gone.test.ts` |\n| R2 | c | `src/core/raft/log.ts` |\n',
      ),
      'src/core/raft/log.ts': '/** Keeps R2. */\n',
    });
    expect(found).toEqual([
      'docs/internals/invariants.md:5 R1: names no test',
      'docs/internals/invariants.md:5 R1: no header or assert in src/ names it',
      'docs/internals/invariants.md:6 R2: test test/gone.test.ts does not exist',
      'docs/internals/invariants.md:7 R2: listed twice',
      'docs/internals/invariants.md:7 R2: src/core/raft/log.ts is not a test',
    ]);
  });

  it('requires the invariants page', () => {
    expect(tidy(tempDir('tidy-'))).toEqual([{ file: 'docs/internals/invariants.md', line: 1, reason: 'is missing' }]);
  });
});

test('a cited document must exist, unless it belongs to another project', () => {
  const found = violations({
    'src/base/a.ts': `/** As docs/HERE.md says, and the plan.md. */\n// In gRPC's compression.md, too.\nexport const a = 1;\n`,
    'docs/HERE.md': 'See [there](THERE.md).\n',
  });
  expect(found).toEqual([
    'docs/HERE.md:1 names THERE.md, which is not in the project',
    'src/base/a.ts:1 names plan.md, which is not in the project',
  ]);
});

test('a test must call something', () => {
  const check = (code) => violations({ 'test/a.test.ts': code });
  for (const code of ["test('a', () => {});", "it.each([1])('a', { tags: [] }, async (n) => { n; });"]) {
    expect(check(code)).toEqual(['test/a.test.ts:1 test without a check']);
  }
  expect(check("test('a', () => expect(1).toBe(1));\ntest.each([() => {}])('b', check);")).toEqual([]);
});

describe('Biome', () => {
  /** The places that the project's configuration rejects with one of these rules, as `file:line`. */
  function rejected(rules, files) {
    const cwd = writeTree(files);
    cpSync(join(root, 'biome.json'), join(cwd, 'biome.json'));
    const args = [biome, 'lint', '--reporter=json', '--max-diagnostics=none'];
    const { diagnostics } = JSON.parse(spawnSync(process.execPath, args, { cwd, encoding: 'utf8' }).stdout);
    return diagnostics
      .filter(({ category, severity }) => severity === 'error' && rules.test(category))
      .map(({ location }) => `${location.path.replaceAll('\\', '/')}:${location.start.line}`)
      .sort();
  }

  it('bans clocks, timers, randomness and I/O in exactly the deterministic layers', () => {
    const timers = ['Timeout', 'Interval', 'Immediate'].flatMap((kind) => [`set${kind}()`, `clear${kind}()`]);
    const calls = ['queueMicrotask()', 'Date.now()', 'performance.now()', 'Math.random()', 'fetch()', 'require()'];
    const banned = [...timers, ...calls, 'crypto', 'process', 'console', 'globalThis', 'a as Promise<1>'];
    const text = [...banned, 'a.process', "'Date'"].join(';\n');
    const files = Object.fromEntries([...layers.keys()].map((folder) => [`src/${folder}/a.ts`, text]));
    const pure = [...layers].filter(([, layer]) => layer.pure);
    const expected = pure.flatMap(([folder]) => banned.map((_, index) => `src/${folder}/a.ts:${index + 1}`));
    expect(rejected(/Restricted/, files)).toEqual(expected.sort());
  });

  it('requires the prefix node:', () => {
    expect(rejected(/ImportProtocol/, { 'src/client/a.ts': "import { join } from 'path';" })).toEqual([
      'src/client/a.ts:1',
    ]);
  });
});

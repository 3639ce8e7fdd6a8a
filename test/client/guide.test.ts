/**
 * Every TypeScript example in docs/develop compiles, runs on a test cluster, and prints what its `// prints` comments
 * say. Examples marked `no-run` need certificates or another service, and are only compiled.
 * @module-tag slow
 */
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { expect, test } from 'vitest';
import * as library from '../../src/client/client.ts';
import { sleep } from '../../src/client/clock.ts';
import * as msgpack from '../../src/client/msgpack.ts';
import * as testing from '../../src/testing/test-cluster.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));

interface Example {
  readonly name: string;
  readonly code: string;
  readonly runs: boolean;
}

/** Each example is named after its heading. */
function readExamples(path: string): readonly Example[] {
  let name = '';
  const found: Example[] = [];
  const text = readFileSync(`${root}${path}`, 'utf8');
  for (const [, title, noRun, code] of text.matchAll(/^## (.+)$|^```ts( no-run)?\n([\s\S]*?)^```$/gm)) {
    if (title !== undefined) name = title;
    else found.push({ name, code: code ?? '', runs: noRun === undefined });
  }
  return found;
}

const examples = readdirSync(`${root}docs/develop`).flatMap((name) => readExamples(`docs/develop/${name}`));

/** The globals that examples may use. */
const globals = `import type { Client as AnyClient } from 'leasehold/client';
declare global {
  const client: AnyClient;
  const signal: AbortSignal;
  const log: { info(text: string | undefined): void; warn(text: string): void };
  const db: { query(sql: string, values: readonly unknown[]): Promise<void> };
  function doWork(options: { readonly signal: AbortSignal }): Promise<void>;
  function runScheduler(options: { readonly signal: AbortSignal; readonly fence: bigint }): Promise<void>;
  function serveTenants(options: { partition: number; fence: bigint; signal: AbortSignal }): Promise<void>;
}
`;

/** Uses of the types that no example shows. */
const otherUses = `import type { Credentials, Held, KeyLike } from 'leasehold/client';
const fromVariables: Credentials[] = [{ user: process.env['U'], password: process.env['P'] }, { token: process.env['T'] }];
// @ts-expect-error
const numeric: Credentials = { user: 'u', password: 42 };
const fromSettings: Credentials = {} as { user?: string; password?: string };
declare const body: any;
const held: Held | undefined = (await client.tryLock(body.id)) ?? (await client.lock(body.id));
await client.lock(body.id, ({ token }) => token.toString());
const lockAny = <K extends KeyLike>(name: K) => client.lock(name, ({ token }) => token);
const lockAll = <K extends string>(names: K[], name: K) => client.lock(names, ({ tokens }): bigint => tokens[name]);
`;

test('every example compiles, and so do other uses of the types', () => {
  const { config } = ts.readConfigFile(`${root}tsconfig.json`, ts.sys.readFile);
  const { options } = ts.parseJsonConfigFileContent({ ...config, include: [], files: ['a.ts'] }, ts.sys, root);
  const all = [...examples, { code: otherUses }];
  const sources = new Map(all.map(({ code }, i) => [`${root}example-${i}.ts`, `${code}\nexport {};\n`]));
  sources.set(`${root}globals.ts`, globals);
  const strict = { ...options, incremental: false, noUnusedLocals: false };
  const host = ts.createCompilerHost(strict);
  const { fileExists, readFile, getSourceFile } = host;
  host.fileExists = (path) => sources.has(path) || fileExists(path);
  host.readFile = (path) => sources.get(path) ?? readFile(path);
  host.getSourceFile = (path, ...args) => {
    const text = sources.get(path);
    return text === undefined ? getSourceFile(path, ...args) : ts.createSourceFile(path, text, args[0]);
  };
  const program = ts.createProgram({ rootNames: [...sources.keys()], options: strict, host });
  const problems = [...sources.keys()].flatMap((path) => {
    const source = program.getSourceFile(path);
    return [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)];
  });
  const format = {
    getCanonicalFileName: (path: string) => path,
    getCurrentDirectory: () => root,
    getNewLine: () => '\n',
  };
  expect(ts.formatDiagnostics(problems, format)).toBe('');
});

const compilerOptions = { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.CommonJS };
const require = createRequire(import.meta.url);
const AsyncFunction = Object.getPrototypeOf(async () => {}).constructor as new (
  ...source: string[]
) => (...values: unknown[]) => Promise<void>;

/** Returns the output given in `// prints` comments, in order. */
function expectedOutput(code: string): readonly string[] {
  return [...code.matchAll(/\/\/ prints (.*)$/gm)].map(([, text]) => text ?? '');
}

test.each(examples.filter(({ runs }) => runs))('runs as documented: $name', async ({ code }) => {
  await using cluster = await testing.TestCluster.start();
  const { connect, clock } = cluster.process();
  /** Connects to the test cluster, regardless of the example's endpoints. */
  class Client extends library.Client {
    constructor(options: library.ClientOptions) {
      super({ ...options, endpoints: cluster.endpoints, connect, clock });
    }
  }
  const modules: Readonly<Record<string, unknown>> = {
    'leasehold/client': { ...library, Client },
    'leasehold/client/msgpack': msgpack,
    'leasehold/client/testing': testing,
  };
  const printed: (string | undefined)[] = [];
  const stop = new AbortController();
  const noop = async (): Promise<void> => {};
  const values = {
    require: (name: string): unknown => modules[name] ?? require(name),
    exports: {},
    client: cluster.client(),
    signal: stop.signal,
    log: { info: (text: string | undefined) => printed.push(text), warn: () => {} },
    db: { query: noop },
    doWork: noop,
    runScheduler: noop,
    serveTenants: () => sleep(clock, 100),
  };
  const { outputText } = ts.transpileModule(code, { compilerOptions });
  const run = new AsyncFunction(...Object.keys(values), `{\n${outputText}\n}`);
  // An example with its own cluster advances time itself.
  if (code.includes('TestCluster')) await run(...Object.values(values));
  else await cluster.until(() => run(...Object.values(values)));
  expect(printed).toEqual(expectedOutput(code));
  // A key that the first run left in the lock's queue would keep the second one waiting.
  if (code.includes('client.lock(')) await cluster.until(() => run(...Object.values(values)));
});

test('the guides have examples, and most of them run', () => {
  expect(examples.filter(({ runs }) => runs).length).toBeGreaterThanOrEqual(9);
  expect(examples.flatMap(({ code }) => expectedOutput(code)).length).toBeGreaterThanOrEqual(12);
});

/**
 * Writes a release's exported types as a program that compiles only against compatible declarations, and compiles such
 * programs.
 */
import { join } from 'node:path';
import ts from 'typescript';

const modules = {
  client: 'leasehold/client',
  msgpack: 'leasehold/client/msgpack',
  testing: 'leasehold/client/testing',
  server: 'leasehold/server',
};
const prelude = [
  ...Object.entries(modules).map(([name, module]) => `import type * as ${name} from '${module}';`),
  'type Assignable<From extends To, To> = From;',
];

/** Compiles `texts`, by file name, as if they were in the root of `checkout`. */
function compile(checkout: string, texts: Record<string, string>) {
  const options = {
    strict: true,
    noEmit: true,
    module: ts.ModuleKind.NodeNext,
    target: ts.ScriptTarget.ES2023,
    lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
    types: ['node'],
  };
  const files = new Map(Object.entries(texts).map(([name, text]) => [join(checkout, name), text]));
  const host = ts.createCompilerHost(options);
  host.readFile = (path) => files.get(join(path)) ?? ts.sys.readFile(path);
  const program = ts.createProgram([...files.keys()], options, host);
  return { program, sources: [...files.keys()].map((path) => program.getSourceFile(path)!) };
}

/** The lines of `texts` that do not compile against the library in `checkout`. */
export function typeErrors(checkout: string, texts: Record<string, string>) {
  const { program, sources } = compile(checkout, texts);
  return sources.flatMap((source) =>
    [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)].map(
      ({ start = 0, messageText }) => ({
        line: source.text.split('\n')[source.getLineAndCharacterOfPosition(start).line],
        message: ts.flattenDiagnosticMessageText(messageText, '\n'),
      }),
    ),
  );
}

/**
 * One line per export and per documented member. Where a member's type names something that is not exported, only its
 * presence is recorded.
 */
export function describeTypes(checkout: string): string[] {
  const { program, sources } = compile(checkout, { 'prelude.mts': prelude.join('\n') });
  const checker = program.getTypeChecker();
  const exported = new Map<string, { name: string; symbol: ts.Symbol; isValue: boolean }>();
  Object.keys(modules).forEach((prefix, index) => {
    const module = checker.getSymbolAtLocation(sources[0].statements[index].moduleSpecifier);
    for (const each of checker.getExportsOfModule(module)) {
      const symbol = each.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(each) : each;
      const isValue = !each.declarations.some(ts.isTypeOnlyImportOrExportDeclaration);
      if (!exported.has(each.name)) exported.set(each.name, { name: `${prefix}.${each.name}`, symbol, isValue });
    }
  });
  const print = (type: ts.Type, flags = 0) =>
    checker
      .typeToString(type, undefined, ts.TypeFormatFlags.NoTruncation | flags)
      .replace(/(?<![\w."])[A-Z]\w+/g, (name) => exported.get(name)?.name ?? name);
  const choices = [...exported.values()]
    .flatMap((each) => checksOf(checker, each, print))
    .map((checks) => checks.map((check) => `{ let _: ${check}; }`));
  const failing = new Set(
    typeErrors(checkout, { 'all.mts': [...prelude, ...choices.flat()].join('\n') }).map(({ line }) => line),
  );
  return [...prelude, ...choices.flatMap((lines) => lines.find((line) => !failing.has(line)) ?? [])];
}

/**
 * Lists of alternative checks, strongest first. Options and aliases may only widen; all other members may only narrow.
 */
function checksOf(checker: ts.TypeChecker, { name, symbol, isValue }, print): string[][] {
  const membersOf = (owner: string, type: ts.Type) =>
    type
      .getProperties()
      .filter(isDocumented)
      .map((member) => {
        const now = `${owner}[${member.name.replace(/^__@(\w+)@\d+$|^.*$/, (all, known) => (known ? `typeof Symbol.${known}` : `'${all}'`))}]`;
        const released = print(checker.getTypeOfSymbol(member));
        return [name.endsWith('Options') ? `Assignable<${released}, ${now}>` : `Assignable<${now}, ${released}>`, now];
      });
  if (!(symbol.flags & ts.SymbolFlags.Type)) {
    return [[`Assignable<typeof ${name}, ${print(checker.getTypeOfSymbol(symbol))}>`, `typeof ${name}`]];
  }
  const type = checker.getDeclaredTypeOfSymbol(symbol);
  const parameters = symbol.declarations?.[0].typeParameters;
  const self = parameters === undefined ? name : `${name}<${parameters.map(() => 'any')}>`;
  if (symbol.flags & ts.SymbolFlags.TypeAlias) {
    return [[`Assignable<${print(type, ts.TypeFormatFlags.InTypeAlias)}, ${self}>`, self]];
  }
  const statics =
    isValue && symbol.flags & ts.SymbolFlags.Class
      ? membersOf(`(typeof ${name})`, checker.getTypeOfSymbol(symbol))
      : [];
  return [[self], ...membersOf(self, type), ...statics];
}

/** Leaves out internal and protected members, and those that are inherited from Node or the language. */
function isDocumented({ declarations = [] }: ts.Symbol): boolean {
  return declarations.some(
    (each) =>
      each.getSourceFile().fileName.includes('/dist/library/') &&
      !ts.isInternalDeclaration(each) &&
      !(ts.getCombinedModifierFlags(each) & ts.ModifierFlags.NonPublicAccessibilityModifier),
  );
}

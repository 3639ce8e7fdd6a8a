/**
 * Selects the type declarations that the package publishes: the exports of its entry points, and whatever these refer
 * to. The compiler has already removed the members that are marked as internal.
 */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import ts from 'typescript';

/** Returns the text of each needed declaration file by its module. Modules are paths in `dist` without an extension. */
export function publicDeclarations(dist, entryModules) {
  const files = new Map();

  function open(module) {
    if (!files.has(module)) {
      const text = readFileSync(join(dist, `${module}.d.ts`), 'utf8');
      const source = ts.createSourceFile(module, text, ts.ScriptTarget.Latest, true);
      files.set(module, { items: source.statements.flatMap(itemsOf), kept: new Set() });
    }
    return files.get(module);
  }

  function keep(module, isNeeded) {
    const { items, kept } = open(module);
    for (const item of items.filter(isNeeded)) {
      if (kept.has(item)) continue;
      kept.add(item);
      for (const { name, from } of item.references) {
        const target = from === undefined ? module : posix.join(posix.dirname(module), from.replace(/\.ts$/, ''));
        if (from === undefined || from.startsWith('.')) keep(target, (each) => each.name === name);
      }
    }
  }

  for (const module of entryModules) keep(module, ({ isExported }) => isExported);
  return new Map(
    Array.from(files, ([module, { items, kept }]) => {
      const text = items.flatMap((item) => (kept.has(item) ? [item.text] : [])).join('\n');
      // Without `export {}`, a declaration file exports all of its declarations.
      return [module, `${text.replace(/(?<=(?:from |import\()['"]\.[^'"]+)\.ts(?=['"])/g, '.js')}\nexport {};\n`];
    }),
  );
}

/** Splits a statement into one item for each name that it declares, imports or exports. */
function itemsOf(statement) {
  if (ts.isImportDeclaration(statement) || ts.isExportDeclaration(statement)) return bindingsOf(statement);
  const declarations = ts.isVariableStatement(statement) ? statement.declarationList.declarations : [statement];
  const comment = statement.jsDoc?.at(-1)?.getText();
  return declarations.map((declaration) => ({
    name: declaration.name.text,
    isExported: (ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.Export) !== 0,
    text: comment === undefined ? statement.getText() : `${comment}\n${statement.getText()}`,
    references: referencesIn(statement),
  }));
}

function bindingsOf(statement) {
  const isExported = ts.isExportDeclaration(statement);
  const clause = isExported ? statement : statement.importClause;
  const from = statement.moduleSpecifier?.text;
  const elements = (clause?.exportClause ?? clause?.namedBindings)?.elements;
  if (elements === undefined || clause.name !== undefined) {
    const binding = clause?.name ?? clause?.namedBindings?.name;
    if (binding === undefined || from.startsWith('.')) {
      throw new Error(`${statement.parent.fileName}: published types need named bindings: ${statement.getText()}`);
    }
    return [{ name: binding.text, isExported, text: statement.getText(), references: [] }];
  }
  const keywords = `${isExported ? 'export' : 'import'}${clause.isTypeOnly ? ' type' : ''}`;
  return elements.map((element) => ({
    name: element.name.text,
    isExported,
    text: `${keywords} { ${element.getText()} }${from === undefined ? '' : ` from '${from}'`};`,
    references: [{ name: (element.propertyName ?? element.name).text, from }],
  }));
}

/** The names that a declaration uses. `from` is set for a type of the form `import('…').Name`. */
function referencesIn(node, found = []) {
  const used = node.typeName ?? node.exprName ?? node.qualifier ?? node.expression;
  if (used !== undefined) {
    const from = ts.isImportTypeNode(node) ? node.argument.literal.text : undefined;
    found.push({ name: used.getText().split('.')[0], from });
  }
  ts.forEachChild(node, (child) => void referencesIn(child, found));
  return found;
}

/**
 * Checks that the deterministic core is synchronous, and has no mutable module-level state. `biome.json` bans its use
 * of clocks, randomness and other globals.
 */
import ts from 'typescript';
import { isPure } from './layers.ts';
import { lineOf, type Problem, type Source, walk } from './source.ts';

export function checkPurity(sources: readonly Source[]): readonly Problem[] {
  return sources.filter((source) => isPure(source.path)).flatMap(checkFile);
}

function checkFile(source: Source): readonly Problem[] {
  const problems: Problem[] = [];
  const add = (node: ts.Node, reason: string): void => {
    problems.push({ file: source.path, line: lineOf(source, node), reason: `${reason}: not allowed in the pure core` });
  };
  walk(source.tree, (node) => {
    if (node.kind === ts.SyntaxKind.AsyncKeyword) {
      add(node, 'async');
    } else if (ts.isAwaitExpression(node) || node.kind === ts.SyntaxKind.AwaitKeyword) {
      add(node, 'await');
    } else if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      add(node, 'import()');
    } else if (ts.isPropertyDeclaration(node) && isMutableStatic(node)) {
      add(node, 'a static field that is not readonly');
    }
  });
  for (const statement of source.tree.statements) {
    if (ts.isVariableStatement(statement)) checkTopLevel(source, statement, add);
  }
  return problems;
}

function isMutableStatic(node: ts.PropertyDeclaration): boolean {
  const kinds = (node.modifiers ?? []).map((modifier) => modifier.kind);
  return kinds.includes(ts.SyntaxKind.StaticKeyword) && !kinds.includes(ts.SyntaxKind.ReadonlyKeyword);
}

function checkTopLevel(
  source: Source,
  statement: ts.VariableStatement,
  add: (node: ts.Node, reason: string) => void,
): void {
  if ((statement.modifiers ?? []).some((modifier) => modifier.kind === ts.SyntaxKind.DeclareKeyword)) return;
  if ((statement.declarationList.flags & ts.NodeFlags.Const) === 0) {
    add(statement, 'a module-level let or var');
    return;
  }
  for (const declaration of statement.declarationList.declarations) {
    const reason = mutableReason(source, declaration);
    if (reason !== undefined) add(declaration, `${reason} is module-level mutable state`);
  }
}

/** Collections and objects at module level must be readonly by type, or frozen. */
function mutableReason(source: Source, declaration: ts.VariableDeclaration): string | undefined {
  const value = declaration.initializer;
  if (value === undefined || isReadonlyType(declaration.type, source)) return undefined;
  if (ts.isNewExpression(value)) {
    const text = value.getText(source.tree);
    if (text === 'new Uint8Array(0)') return undefined;
    // These are scratch buffers, which carry no state from one call to the next.
    const isEncoder = text.startsWith('new Packr(') && source.path === 'src/core/store/commands/msgpack.ts';
    const isInt64Scratch = /^new \w+Array\b/.test(text) && source.path === 'src/base/binary/int64.ts';
    return isEncoder || isInt64Scratch
      ? undefined
      : `new ${value.expression.getText(source.tree)}(…) without a readonly type`;
  }
  if (ts.isArrayLiteralExpression(value)) return 'an array without a readonly type';
  if (ts.isObjectLiteralExpression(value)) {
    const hasNamedType =
      declaration.type !== undefined && !/^(Record|Map|Set|Array)</.test(declaration.type.getText(source.tree));
    return hasNamedType ? undefined : 'an object without a readonly type';
  }
  return undefined;
}

function isReadonlyType(type: ts.TypeNode | undefined, source: Source): boolean {
  if (type === undefined) return false;
  const text = type.getText(source.tree);
  return /^(readonly\b|Readonly<|Readonly(Map|Set|Array)<)/.test(text);
}

/** Rules for every file: line width, braces, headers, no barrel files, no empty tests, no unfinished work. */
import ts from 'typescript';
import { lineOf, type Problem, type Source, walk } from './source.ts';

/** The formatter keeps code to this width, except for literals that it cannot split. It leaves comments alone. */
const columnsMax = 120;
const comment = /^\s*(\*|\/\*)|(^|\s)\/\/ /;
/** Split in two, so that this file passes its own check. */
const unfinished = new RegExp(`\\b(${['TO' + 'DO', 'FIX' + 'ME', 'X' + 'XX'].join('|')})\\b`);

/** Checks every file. The rules on headers and barrel files apply only to `src/` and `cluster/`. */
export function checkConventions(sources: readonly Source[]): readonly Problem[] {
  return sources.flatMap((source) => [
    ...checkText(source),
    ...checkBraces(source),
    ...checkTests(source),
    ...(/^(src|cluster)\//.test(source.path) ? checkShape(source) : []),
  ]);
}

function checkText(source: Source): readonly Problem[] {
  const problems: Problem[] = [];
  source.text.split('\n').forEach((text, i) => {
    const add = (reason: string): void => void problems.push({ file: source.path, line: i + 1, reason });
    if (text.length > columnsMax && comment.test(text)) {
      add(`line of ${text.length} columns (at most ${columnsMax})`);
    }
    const word = unfinished.exec(text)?.[1];
    if (word !== undefined) add(`${word}: finish the work before merging`);
  });
  return problems;
}

/** A branch or loop without braces must fit on one line. */
function checkBraces(source: Source): readonly Problem[] {
  const problems: Problem[] = [];
  const check = (start: number, body: ts.Statement): void => {
    if (ts.isBlock(body) || ts.isEmptyStatement(body) || !source.text.slice(start, body.end).includes('\n')) return;
    problems.push({ file: source.path, line: lineOf(source, body), reason: 'multi-line statement: add braces' });
  };
  walk(source.tree, (node) => {
    if (ts.isIterationStatement(node, false)) check(node.getStart(), node.statement);
    if (!ts.isIfStatement(node)) return;
    check(node.getStart(), node.thenStatement);
    const { elseStatement } = node;
    if (elseStatement !== undefined && !ts.isIfStatement(elseStatement)) check(elseStatement.pos, elseStatement);
  });
  return problems;
}

/** A test that calls nothing passes without checking anything. */
function checkTests(source: Source): readonly Problem[] {
  const problems: Problem[] = [];
  walk(source.tree, (node) => {
    if (!ts.isCallExpression(node) || !/^(test|it)\b/.test(node.expression.getText())) return;
    const body = node.arguments
      .slice(1)
      .find((each) => ts.isArrowFunction(each) || ts.isFunctionExpression(each))?.body;
    if (body === undefined) return;
    let hasCall = ts.isCallExpression(body);
    walk(body, (inner) => {
      hasCall ||= ts.isCallExpression(inner);
    });
    if (!hasCall) problems.push({ file: source.path, line: lineOf(source, node), reason: 'test without a check' });
  });
  return problems;
}

function checkShape(source: Source): readonly Problem[] {
  const problems: Problem[] = [];
  const add = (line: number, reason: string): void => void problems.push({ file: source.path, line, reason });
  if (!/^(#!.*\n)?\/\*\*/.test(source.text)) add(1, 'missing header comment');
  const reexports = source.tree.statements.filter((s) => ts.isExportDeclaration(s) && s.moduleSpecifier !== undefined);
  for (const statement of reexports) {
    const star = ts.isExportDeclaration(statement) && statement.exportClause === undefined;
    if (star) add(lineOf(source, statement), 'export *: import from the defining module');
  }
  if (reexports.length > 0 && reexports.length === source.tree.statements.length) {
    add(1, 'barrel file: import from the defining module');
  }
  if (/(^|\/)index\.ts$/.test(source.path)) add(1, 'index.ts: name the file after its contents');
  walk(source.tree, (node) => {
    if (ts.isAccessor(node) && ts.isPrivateIdentifier(node.name)) {
      add(lineOf(source, node), 'private accessor: V8 calls its runtime for each use, so make it a method');
    }
  });
  return problems;
}

/**
 * Makes plain properties of the fields and private members of classes, for the member's bundled program (docs/decisions/0042). V8 first
 * stores `undefined` in a declared field, and so never learns its type or that it is constant; and it checks the class at each private call.
 */
import ts from 'typescript';

/** With this, esbuild assigns initial values in the constructor, and drops the declarations that have none. */
export const assignedFields = { useDefineForClassFields: false };

/** A module's TypeScript, to be compiled with `assignedFields`. Every line stays where it is. */
export function withPlainFields(text) {
  const file = ts.createSourceFile('module.ts', text, ts.ScriptTarget.Latest);
  let [made, done] = ['', 0];
  const replace = (start, end, by) => {
    made += text.slice(done, start) + by;
    done = end;
  };
  const visit = (node, classes) => {
    if (ts.isPrivateIdentifier(node)) replace(node.getStart(file), node.end, plainName(node.text, classes));
    if (ts.isBinaryExpression(node) && ts.isPrivateIdentifier(node.left))
      throw new Error(`"${node.left.text} in" needs a private name at run time; use instanceof`);
    const inner = ts.isClassLike(node) ? [node, ...classes] : classes;
    ts.forEachChild(node, (child) => visit(child, inner));
    if (!ts.isPropertyDeclaration(node) || !staysUndefined(node, classes[0])) return;
    // All objects of a class keep one shape.
    const { end } = node.type ?? node.name;
    replace(end, end, ' = undefined');
  };
  visit(file, []);
  return made + text.slice(done);
}

/** A subclass may use a private name of its base for something else. */
function plainName(name, classes) {
  const owner = classes.find(({ members }) => members.some((member) => member.name?.text === name));
  const isSubclass = owner.heritageClauses?.some(({ token }) => token === ts.SyntaxKind.ExtendsKeyword);
  return `$${name.slice(1)}${isSubclass ? `$${owner.name?.text ?? owner.pos}` : ''}`;
}

/** Whether a field has no initial value, and the constructor does not always give it one. */
function staysUndefined(field, owner) {
  const isOnlyType = ({ kind }) => kind === ts.SyntaxKind.DeclareKeyword || kind === ts.SyntaxKind.AbstractKeyword;
  if (field.initializer !== undefined || field.modifiers?.some(isOnlyType)) return false;
  const statements = owner.members.findLast(ts.isConstructorDeclaration)?.body?.statements ?? [];
  return !statements.some((statement) => assignedBy(statement) === field.name.text);
}

/** The name in `this.name = …;`. */
function assignedBy(statement) {
  if (!ts.isExpressionStatement(statement) || !ts.isBinaryExpression(statement.expression)) return '';
  const { left, operatorToken } = statement.expression;
  const isOwn = ts.isPropertyAccessExpression(left) && left.expression.kind === ts.SyntaxKind.ThisKeyword;
  return isOwn && operatorToken.kind === ts.SyntaxKind.EqualsToken ? left.name.text : '';
}

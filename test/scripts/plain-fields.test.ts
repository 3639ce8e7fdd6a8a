/**
 * Classes do the same with plain fields as they do as written.
 * @module-tag slow
 */
import { runInNewContext } from 'node:vm';
import { transformSync } from 'esbuild';
import { expect, test } from 'vitest';

const { assignedFields, withPlainFields } = await import(
  new URL('../../scripts/plain-fields.mjs', import.meta.url).href
);

function compiled(source: string, isPlain: boolean): string {
  const tsconfigRaw = { compilerOptions: isPlain ? assignedFields : { useDefineForClassFields: true } };
  return transformSync(isPlain ? withPlainFields(source) : source, { loader: 'ts', target: 'node20', tsconfigRaw })
    .code;
}

test.each([
  [
    'a private name beside a public one, and in a text',
    `class A { #n = 1; get n() { return this.#n + ' #n'; } } new A().n`,
    '1 #n',
  ],
  [
    'the same names in a class and its subclasses',
    `class A { #n = 1; #f() { return this.#n; } a() { return this.#f(); } }
     class B extends A { #n = 2; #f() { return -this.#n; } b() { return this.#f(); } }
     class C extends B { #n = 3; c() { return [this.a(), this.b(), this.#n].join(); } }
     new C().c()`,
    '1,-2,3',
  ],
  [
    'a name of the class around',
    `class A { static #n = 4; static B = class extends Object { n = A.#n; }; } new A.B().n`,
    4,
  ],
  [
    'fields that the constructor sets always, sometimes or never',
    `class A { a: number; b?: number; c: number | undefined; declare d: number; e = 5;
       constructor() { this.a = this.e; if (this.a < 0) this.b = 1; } }
     Object.entries(new A()).sort().join(';')`,
    'a,5;b,;c,;e,5',
  ],
])('%s', (_, source, result) => {
  expect([false, true].map((isPlain) => runInNewContext(compiled(source, isPlain)))).toEqual([result, result]);
  expect(withPlainFields(source).split('\n')).toHaveLength(source.split('\n').length);
});

test('a field that the constructor sets is written once', () => {
  const code = compiled('class A { readonly #n: number; constructor() { this.#n = 1; } }', true);
  expect(code.replace(/\s+/g, ' ').trim()).toBe('class A { constructor() { this.$n = 1; } }');
});

test('a look for a private name is refused', () => {
  expect(() => withPlainFields('class A { #n = 1; static is(a: object) { return #n in a; } }')).toThrow('instanceof');
});

/** Which files count as inputs of a part of `npm run verify`, and which parts a change selects. */
import { expect, test } from 'vitest';
import { SourceTree } from '../../../scripts/verify/inputs.ts';
import { selectByName, selectChanged } from '../../../scripts/verify/plan.ts';

const contentsOf = (files) => new Map(Object.entries(files).map(([path, text]) => [path, Buffer.from(text)]));
const treeOf = (files) => new SourceTree(contentsOf(files));

test.each([
  ["import { b } from '../../src/b.ts';", ['src/b.ts', 'src/c.ts']],
  ["spawn(join(root, 'src/c.ts'));", ['src/b.ts', 'src/c.ts']],
  ["new URL('./data/', import.meta.url);", ['test/x/data/1.bin']],
  ["join(here, 'data');", ['test/x/data/1.bin']],
  [`read(\`\${root}docs/y/\${name}\`);`, ['docs/y/page.md']],
  ["// import '../../src/b.ts';\n/** See `docs/y/page.md`. */", []],
  ["new URL('../..', import.meta.url); print('docs'); read('biome.json');", []],
])('a file with %s depends on %j', (text, expected) => {
  const tree = treeOf({
    'test/x/a.test.ts': text,
    'test/x/data/1.bin': '',
    'src/b.ts': "import './c.ts'; const remedy = 'docs/y/page.md';",
    'src/c.ts': "import './b.ts';",
    'docs/y/page.md': '',
    'biome.json': '',
  });
  expect(tree.inputsOf({ paths: ['test/x/a.test.ts'] })).toEqual([...expected, 'test/x/a.test.ts'].sort());
});

test('a folder stands for its files without tests and READMEs, and every part depends on the lockfile', () => {
  const tree = treeOf({ 'x/a.sh': '', 'x/a.test.ts': '', 'x/README.md': '', 'xy/a.sh': '', 'package-lock.json': '' });
  expect(tree.inputsOf({ paths: ['x'] })).toEqual(['package-lock.json', 'x/a.sh']);
});

test('the digest changes with the content, name and number of the inputs, and with nothing else', () => {
  const digestOf = (files) => treeOf(files).digestOf({ paths: ['x'] });
  const variants = [{ 'x/a': '1' }, { 'x/a': '2' }, { 'x/b': '1' }, { 'x/a': '1', 'x/b': '' }, {}];
  expect(new Set(variants.map(digestOf)).size).toBe(5);
  expect(digestOf({ 'x/a': '1', 'y/a': '1' })).toBe(digestOf({ 'x/a': '1' }));
});

test('a changed or deleted file selects the parts that depend on it', () => {
  const parts = ['x', 'y', 'z'].map((name) => ({ name, command: '', paths: [name] }));
  const contents = contentsOf({ 'x/a': '', 'x/b': '', 'z/a': '' });
  expect(selectChanged(selectByName(parts, []), contents, ['x/a', 'x/b', 'y/deleted'])).toMatchObject([
    { name: 'x', reasons: ['x/a and 1 more changed'] },
    { name: 'y', reasons: ['y/deleted changed'] },
  ]);
});

test('selects parts by name or group, and rejects other names', () => {
  const parts = ['sim:usual', 'sim:leases', 'simple'].map((name) => ({ name, command: '', paths: [] }));
  expect(selectByName(parts, ['sim'])).toMatchObject(parts.slice(0, 2));
  expect(selectByName(parts, ['sim:leases', 'simple'])).toMatchObject(parts.slice(1));
  expect(() => selectByName(parts, ['si'])).toThrow('there is no part "si"');
});

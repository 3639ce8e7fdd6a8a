/**
 * WebAssembly, written as expressions: each function here returns the bytes of one instruction with its operands. Has only what
 * `state/wasm` uses. A number is a constant; variables and results are i32 or vectors, and comparisons take them without a sign.
 */

export interface Code {
  readonly bytes: readonly number[];
}

/** As an operand, its value. */
export interface Variable extends Code {
  readonly index: number;
}

export type Int = Code | number;

const I32 = 0x7f;
const V128 = 0x7b;
const NO_RESULT = 0x40;
const END = 0x0b;
const VECTOR = 0xfd;

/** LEB128 with a sign. Below 2^31 it serves where none is wanted too. */
function leb(value: number): number[] {
  const low = value & 0x7f;
  const rest = value >> 7;
  return rest === (low < 0x40 ? 0 : -1) ? [low] : [low | 0x80, ...leb(rest)];
}

function after(operands: readonly Int[], ...opcode: number[]): Code {
  const parts = operands.map((one) => (typeof one === 'number' ? [0x41, ...leb(one | 0)] : one.bytes));
  // `flatMap` would take them byte by byte, at each level of an expression.
  return { bytes: ([] as number[]).concat(...parts, opcode) };
}

/** With more than two operands, from left to right. */
function operator(...opcode: number[]): (first: Int, second: Int, ...more: Int[]) => Code {
  return (first, second, ...more) =>
    more.reduce<Code>((left, right) => after([left, right], ...opcode), after([first, second], ...opcode));
}

export const equal = operator(0x46);
export const below = operator(0x49);
export const above = operator(0x4b);
export const add = operator(0x6a);
export const subtract = operator(0x6b);
export const multiply = operator(0x6c);
export const and = operator(0x71);
export const or = operator(0x72);
export const xor = operator(0x73);
export const shiftLeft = operator(0x74);
export const shiftRight = operator(0x76);
export const rotateLeft = operator(0x77);
export const not = (value: Int): Code => after([value], 0x45);
export const trailingZeros = (value: Int): Code => after([value], 0x68);
/** Both are computed. */
export const choose = (condition: Int, then: Int, otherwise: Int): Code => after([then, otherwise, condition], 0x1b);

// Memory is little-endian. Each address is `at + offset`.
export const load = (at: Int, offset = 0): Code => after([at], 0x28, 0, ...leb(offset));
export const loadByte = (at: Int, offset = 0): Code => after([at], 0x2d, 0, ...leb(offset));
export const store = (at: Int, offset: number, value: Int): Code => after([at, value], 0x36, 0, ...leb(offset));
export const storeHalf = (at: Int, offset: number, value: Int): Code => after([at, value], 0x3b, 0, ...leb(offset));

export const VECTOR_BYTES = 16;
export const loadVector = (at: Int, offset = 0): Code => after([at], VECTOR, 0x00, 0, ...leb(offset));
const storeVector = (at: Int, offset: number, value: Code): Code => after([at, value], VECTOR, 0x0b, 0, ...leb(offset));
export const copyVector = (from: Int, to: Int, offset: number): Code =>
  storeVector(to, offset, loadVector(from, offset));
/** A bit for each byte in which two vectors differ, the first one lowest. */
export const differingBytes = (at: Int, otherAt: Int): Code =>
  after([loadVector(at, 0), loadVector(otherAt, 0)], VECTOR, 0x24, VECTOR, 0x64);

/** Operations on each of a vector's four words. */
export const each = {
  add: operator(VECTOR, ...leb(0xae)),
  multiply: operator(VECTOR, ...leb(0xb5)),
  and: operator(VECTOR, 0x4e),
  xor: operator(VECTOR, 0x51),
  /** All bits where it holds, else none. For words below 2^31. */
  below: operator(VECTOR, 0x39),
  choose: (bits: Code, then: Code, otherwise: Code): Code => after([then, otherwise, bits], VECTOR, 0x52),
  shiftRight: operator(VECTOR, ...leb(0xad)),
  /** `words` is computed twice. */
  rotateLeft: (words: Code, bits: number): Code =>
    after([after([words, bits], VECTOR, ...leb(0xab)), after([words, 32 - bits], VECTOR, ...leb(0xad))], VECTOR, 0x50),
} as const;
export const wordOf = (vector: Code, index: number): Code => after([vector], VECTOR, 0x1b, index);
export const withWord = (vector: Code, index: number, word: Int): Code => after([vector, word], VECTOR, 0x1c, index);
/** With fewer than four words, the first one fills the rest. */
export const vectorOf = (first: Int, ...others: Int[]): Code =>
  others.reduce<Code>((vector, word, i) => withWord(vector, i + 1, word), after([first], VECTOR, 0x11));
/** Four of the eight words of two vectors, by their indexes. */
export const pickWords = (first: Code, second: Code, indexes: readonly number[]): Code =>
  after([first, second], VECTOR, 0x0d, ...indexes.flatMap((index) => [0, 1, 2, 3].map((byte) => 4 * index + byte)));

export const set = ({ index }: Variable, value: Int): Code => after([value], 0x21, ...leb(index));
export const increase = (variable: Variable, by: Int): Code => set(variable, add(variable, by));
export const leave = (result: Int): Code => after([result], 0x0f);
export const steps = (...body: Code[]): Code => after(body);
export const when = (condition: Int, ...body: Code[]): Code =>
  after([after([condition], 0x04, NO_RESULT), ...body], END);

/** Runs the body once, and again as long as `goesOn` holds behind it. */
export function repeat(body: readonly Code[], goesOn: Int): Code {
  return after([after([], 0x03, NO_RESULT), ...body, goesOn], 0x0d, 0, END);
}

export function repeatWhile(condition: Int, ...body: Code[]): Code {
  return when(condition, repeat(body, condition));
}

/** The variables of one function. All but its parameters begin at 0. */
export class Scope {
  /** By index. */
  readonly types: number[] = [];
  parameterCount = 0;

  /** Before any others. */
  parameters<Name extends string>(...names: Name[]): Record<Name, Variable> {
    this.parameterCount = names.length;
    return this.variables(...names);
  }

  variables<Name extends string>(...names: Name[]): Record<Name, Variable> {
    return this.#declare(I32, names);
  }

  vectors<Name extends string>(...names: Name[]): Record<Name, Variable> {
    return this.#declare(V128, names);
  }

  #declare<Name extends string>(type: number, names: Name[]): Record<Name, Variable> {
    const named = names.map((name) => {
      const index = this.types.push(type) - 1;
      return [name, { index, bytes: [0x20, ...leb(index)] }];
    });
    return Object.fromEntries(named) as Record<Name, Variable>;
  }
}

export const PAGE_BYTES = 65_536;

/** A module that exports these functions, each of which ends with `leave`, and its `memory` of a fixed size. */
export function moduleOf(functions: Readonly<Record<string, (scope: Scope) => Code>>, pages: number): Uint8Array {
  const sized = (bytes: readonly number[]): number[] => leb(bytes.length).concat(bytes);
  const section = (id: number, items: readonly number[][]): number[] =>
    [id].concat(sized(leb(items.length).concat(...items)));
  const text = (name: string): number[] => sized([...Buffer.from(name)]);
  const all = Object.entries(functions).map(([name, define], index) => {
    const scope = new Scope();
    const { bytes } = define(scope);
    const locals = scope.types.slice(scope.parameterCount).map((type) => [1, type]);
    return {
      type: [0x60, ...sized(new Array<number>(scope.parameterCount).fill(I32)), 1, I32],
      number: leb(index),
      exported: [...text(name), 0, ...leb(index)],
      body: sized(leb(locals.length).concat(...locals, bytes, END)),
    };
  });
  const of = (part: keyof (typeof all)[number]): number[][] => all.map((one) => one[part]);
  return Uint8Array.from(
    [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0].concat(
      section(1, of('type')),
      section(3, of('number')),
      section(5, [[1, ...leb(pages), ...leb(pages)]]),
      section(7, [...of('exported'), [...text('memory'), 2, 0]]),
      section(10, of('body')),
    ),
  );
}

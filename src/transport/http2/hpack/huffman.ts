/**
 * Decodes HPACK's Huffman code (RFC 7541 §5.2, appendix B), four bits at a time. The code is canonical, so the code
 * lengths define it: codes are assigned in order of length, then of symbol.
 */

/** Symbols by code length in bits. 256 is EOS, which must not occur in a string. */
const symbolsByLength: readonly (readonly [bits: number, symbols: readonly number[]])[] = [
  [5, [...Buffer.from('012aceiost')]],
  [6, [...Buffer.from(' %-./3456789=A_bdfghlmnpru')]],
  [7, [...Buffer.from(':BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz')]],
  [8, [...Buffer.from('&*,;XZ')]],
  [10, [...Buffer.from('!"()?')]],
  [11, [...Buffer.from("'+|")]],
  [12, [...Buffer.from('#>')]],
  [13, [...Buffer.from('\0$@[]~')]],
  [14, [...Buffer.from('^}')]],
  [15, [...Buffer.from('<`{')]],
  [19, [92, 195, 208]],
  [20, [128, 130, 131, 162, 184, 194, 224, 226]],
  [21, [153, 161, 167, 172, 176, 177, 179, 209, 216, 217, 227, 229, 230]],
  [
    22,
    [
      129, 132, 133, 134, 136, 146, 154, 156, 160, 163, 164, 169, 170, 173, 178, 181, 185, 186, 187, 189, 190, 196, 198,
      228, 232, 233,
    ],
  ],
  [
    23,
    [
      1, 135, 137, 138, 139, 140, 141, 143, 147, 149, 150, 151, 152, 155, 157, 158, 165, 166, 168, 174, 175, 180, 182,
      183, 188, 191, 197, 231, 239,
    ],
  ],
  [24, [9, 142, 144, 145, 148, 159, 171, 206, 215, 225, 236, 237]],
  [25, [199, 207, 234, 235]],
  [26, [192, 193, 200, 201, 202, 205, 210, 213, 218, 219, 238, 240, 242, 243, 255]],
  [27, [203, 204, 211, 212, 214, 221, 222, 223, 241, 244, 245, 246, 247, 248, 250, 251, 252, 253, 254]],
  [
    28,
    [2, 3, 4, 5, 6, 7, 8, 11, 12, 14, 15, 16, 17, 18, 19, 20, 21, 23, 24, 25, 26, 27, 28, 29, 30, 31, 127, 220, 249],
  ],
  [30, [10, 13, 22, 256]],
];

const endOfString = 256;
/** A transition holds the next node in its low 9 bits, then the decoded symbol, then these flags. */
const symbolShift = 9;
const symbolFlag = 1 << 18;
const invalidFlag = 1 << 19;
/** Longest padding at the end of a string; it consists of ones. */
const paddingBitsMax = 7;
/** The shortest code has 5 bits and decodes to 8. */
const textBitsPerBit = 8 / 5;

interface DecodeTable {
  /** Indexed by 16 × node + the next four bits. */
  readonly transitions: Readonly<Int32Array>;
  /** Indexed by node: 1 where a string may end. */
  readonly accepting: Readonly<Uint8Array>;
}

const decodeTable: DecodeTable = buildDecodeTable();
/** Reused, because every RPC with a deadline has a new short `grpc-timeout` value. */
const scratch = Buffer.alloc(256);

/** Decodes a string as Latin-1. Returns undefined if it is invalid. */
export function decodeHuffman(bytes: Uint8Array, from: number, to: number): string | undefined {
  const lengthMax = Math.ceil((to - from) * textBitsPerBit);
  const text = lengthMax <= scratch.length ? scratch : Buffer.allocUnsafe(lengthMax);
  const { transitions, accepting } = decodeTable;
  let length = 0;
  let node = 0;
  for (let offset = from; offset < to; offset++) {
    const byte = bytes[offset] as number;
    for (let shift = 4; shift >= 0; shift -= 4) {
      const transition = transitions[16 * node + ((byte >> shift) & 15)] as number;
      if ((transition & symbolFlag) !== 0) text[length++] = (transition >> symbolShift) & 0xff;
      else if ((transition & invalidFlag) !== 0) return undefined;
      node = transition & 0x1ff;
    }
  }
  return accepting[node] === 1 ? text.toString('latin1', 0, length) : undefined;
}

/** Builds the code tree, and from it all four-bit transitions. */
function buildDecodeTable(): DecodeTable {
  // Each node has two children. A child is a node index, or the bitwise complement of a symbol.
  const children: number[] = [0, 0];
  let codeword = 0;
  let bitsBefore = 0;
  for (const [bits, symbols] of symbolsByLength) {
    codeword *= 2 ** (bits - bitsBefore);
    bitsBefore = bits;
    for (const symbol of symbols) insertSymbol(children, codeword++, bits, symbol);
  }
  const nodes = children.length / 2;
  const transitions = new Int32Array(16 * nodes);
  for (let node = 0; node < nodes; node++) {
    for (let nibble = 0; nibble < 16; nibble++) {
      transitions[16 * node + nibble] = computeTransition(children, node, nibble);
    }
  }
  const accepting = new Uint8Array(nodes);
  // Padding follows the path of ones.
  for (let node = 0, depth = 0; depth <= paddingBitsMax; depth++) {
    accepting[node] = 1;
    node = children[2 * node + 1] as number;
  }
  return { transitions, accepting };
}

/** Adds a symbol to the tree, creating the nodes on its path. */
function insertSymbol(children: number[], codeword: number, bits: number, symbol: number): void {
  let node = 0;
  for (let bit = bits - 1; bit > 0; bit--) {
    const offset = 2 * node + (Math.floor(codeword / 2 ** bit) & 1);
    if (children[offset] === 0) {
      children[offset] = children.length / 2;
      children.push(0, 0);
    }
    node = children[offset] as number;
  }
  children[2 * node + (codeword & 1)] = ~symbol;
}

function computeTransition(children: readonly number[], from: number, nibble: number): number {
  let node = from;
  let output = 0;
  for (let bit = 3; bit >= 0; bit--) {
    const child = children[2 * node + ((nibble >> bit) & 1)] as number;
    if (child >= 0) node = child;
    else if (~child === endOfString) return invalidFlag;
    else {
      output = symbolFlag | (~child << symbolShift);
      node = 0;
    }
  }
  return output | node;
}

/**
 * Slots in the byte order of their keys: a B+tree whose branches store the number of entries below them. Look-up, insertion, deletion and
 * counting a range take O(log n). Leaves hold only numbers, so ten million keys are some 50,000 objects to the garbage collector; whoever
 * owns the slots has their keys.
 */
import { assert } from './assert.ts';
import type { ByteString } from './bytes.ts';
import { IntPieces } from './int-pieces.ts';
import { type KeysOfSlots, LEAF_MAX, Leaf, lowerBound, placeOf } from './slot-leaf.ts';

/** Most children of a branch. */
const BRANCH_MAX = 64;
/** A narrower node is joined with a neighbour if both fit into one. */
const LEAF_MIN = 64;
const BRANCH_MIN = 16;
/** A leaf with so many free places takes slots of a full neighbour. */
const LEAF_ROOM = 32;

/** Called for each slot of a scan; `false` ends it. Must not change the set. */
export type VisitSlot = (slot: number) => boolean;

/** `separators[i]` is above every key of `children[i]` and at most the smallest key of `children[i + 1]`. */
class Branch {
  separators: ByteString[] = [];
  children: Tree[] = [];
  size = 0;

  get width(): number {
    return this.children.length;
  }
}

type Tree = Leaf | Branch;

/** The right half of a split node, and the key that separates the halves. */
interface Split {
  readonly separator: ByteString;
  readonly right: Tree;
}

export class SortedSlots {
  readonly #keys: KeysOfSlots;
  readonly #pieces = new IntPieces(LEAF_MAX);
  #root: Tree = new Leaf(this.#pieces);

  constructor(keys: KeysOfSlots) {
    this.#keys = keys;
  }

  get size(): number {
    return this.#root.size;
  }

  /** Adds the slots in [from, to), whose keys ascend, above all others. Reads only the first key of each leaf. */
  append(from: number, to: number): void {
    for (let slot = from; slot < to; ) {
      slot += fillLast(this.#root, slot, to);
      if (slot < to) this.#grow(this.#insert(this.#root, undefined, slot++));
    }
  }

  /** Adds a slot whose key is missing. */
  add(key: ByteString, slot: number): void {
    this.#grow(this.#insert(this.#root, key, slot));
  }

  /** A root that has split gets a new one above it. */
  #grow(split: Split | undefined): void {
    if (split === undefined) return;
    const root = new Branch();
    root.separators = [split.separator];
    root.children = [this.#root, split.right];
    root.size = this.#root.size + split.right.size;
    this.#root = root;
  }

  /** Removes a slot, whose key this is. Returns whether it was there. */
  delete(key: ByteString, slot: number): boolean {
    const found = this.#remove(this.#root, key, slot);
    while (this.#root instanceof Branch && this.#root.children.length === 1)
      this.#root = this.#root.children[0] as Tree;
    return found;
  }

  /** The slot of a key; -1 if it is missing. */
  find(key: ByteString): number {
    let node = this.#root;
    while (node instanceof Branch) node = node.children[childIndex(node.separators, key)] as Tree;
    const at = placeOf(this.#keys, node, key);
    return at < 0 ? -1 : (node.slots[at] as number);
  }

  /** Visits the slots of the keys in [from, to), ascending; without `to`, up to the end. */
  scan(from: ByteString, to: ByteString | undefined, visit: VisitSlot): void {
    this.#ascend(this.#root, from, to, visit);
  }

  /** Number of keys in [from, to). */
  count(from: ByteString, to: ByteString | undefined): number {
    if (to !== undefined && to <= from) return 0;
    return (to === undefined ? this.size : this.#rank(to)) - this.#rank(from);
  }

  /** Walks the tree and asserts its shape. For tests. */
  check(): void {
    this.#check(this.#root, true);
  }

  /** Without `key`, the slot begins a leaf behind all others. */
  #insert(node: Tree, key: ByteString | undefined, slot: number): Split | undefined {
    if (node instanceof Leaf) {
      if (key === undefined) return this.#leafFrom(slot);
      const at = ~node.placeFor(this.#keys, key);
      assert(at >= 0, 'sorted-slots: a key has one slot');
      if (node.size < LEAF_MAX) {
        node.insert(at, slot);
        return undefined;
      }
      const right = new Leaf(this.#pieces);
      node.split(right, at, slot);
      return { separator: this.#keys.keyOf(right.slots[0] as number), right };
    }
    let at = key === undefined ? node.separators.length : childIndex(node.separators, key);
    if (key !== undefined && this.#makesRoom(node, at)) at = childIndex(node.separators, key);
    const child = node.children[at] as Tree;
    node.size += 1;
    const split = this.#insert(child, key, slot);
    if (split === undefined) return undefined;
    node.separators.splice(at, 0, split.separator);
    node.children.splice(at + 1, 0, split.right);
    return node.children.length > BRANCH_MAX ? splitBranch(node) : undefined;
  }

  #leafFrom(slot: number): Split {
    const right = new Leaf(this.#pieces);
    right.append(slot, slot + 1);
    return { separator: this.#keys.keyOf(slot), right };
  }

  /** Lets a full leaf fill a neighbour instead of splitting. Keys that come nearly in order would leave many leaves half empty. */
  #makesRoom(branch: Branch, at: number): boolean {
    const child = branch.children[at] as Tree;
    if (!(child instanceof Leaf) || child.size < LEAF_MAX) return false;
    const other = [at - 1, at + 1].find(
      (each) => each >= 0 && (branch.children[each]?.size ?? LEAF_MAX) <= LEAF_MAX - LEAF_ROOM,
    );
    if (other === undefined) return false;
    const first = Math.min(at, other);
    const [left, right] = branch.children.slice(first, first + 2) as [Leaf, Leaf];
    // Keys rather ascend than descend, so the left one is filled up.
    left.share(right, other < at ? Math.min(LEAF_MAX - 1, left.size + LEAF_MAX / 2) : (left.size + right.size) >>> 1);
    branch.separators[first] = this.#keys.keyOf(right.slots[0] as number);
    return true;
  }

  #remove(node: Tree, key: ByteString, slot: number): boolean {
    if (node instanceof Leaf) return node.remove(slot);
    const at = childIndex(node.separators, key);
    const child = node.children[at] as Tree;
    if (!this.#remove(child, key, slot)) return false;
    node.size -= 1;
    if (child.width < (child instanceof Leaf ? LEAF_MIN : BRANCH_MIN)) {
      if (at > 0 && join(node, at - 1, this.#pieces)) return true;
      if (at + 1 < node.children.length) join(node, at, this.#pieces);
    }
    return true;
  }

  #rank(key: ByteString): number {
    let below = 0;
    let node = this.#root;
    while (node instanceof Branch) {
      const at = childIndex(node.separators, key);
      for (let i = 0; i < at; i++) below += (node.children[i] as Tree).size;
      node = node.children[at] as Tree;
    }
    return below + lowerBound(this.#keys, node, key);
  }

  #ascend(node: Tree, from: ByteString, to: ByteString | undefined, visit: VisitSlot): boolean {
    if (node instanceof Leaf) {
      const end = to === undefined ? node.size : lowerBound(this.#keys, node, to);
      const first = from === '' ? 0 : lowerBound(this.#keys, node, from);
      const { slots } = node;
      for (let i = first; i < end; i++) if (!visit(slots[i] as number)) return false;
      return end === node.size;
    }
    // Children between the first and the last lie wholly inside, and need no search.
    const first = childIndex(node.separators, from);
    const last = to === undefined ? node.children.length : Math.max(first, childIndex(node.separators, to));
    for (let i = first; i < node.children.length; i++) {
      const child = node.children[i] as Tree;
      if (!this.#ascend(child, i === first ? from : '', i < last ? undefined : to, visit)) return false;
    }
    return true;
  }

  /** Returns the height. */
  #check(node: Tree, isRoot: boolean): number {
    assert(isRoot || node.width > 0, 'sorted-slots: no node but the root is empty');
    if (node instanceof Leaf) {
      const keys = Array.from(node.slots.subarray(0, node.size), (slot) => this.#keys.keyOf(slot));
      for (let i = 1; i < keys.length; i++)
        assert((keys[i - 1] as string) < (keys[i] as string), 'sorted-slots: keys ascend');
      return 1;
    }
    assert(node.width <= BRANCH_MAX, 'sorted-slots: no branch is too wide');
    assert(node.separators.length === node.children.length - 1, 'sorted-slots: one separator between two children');
    assert(node.size === sizeOf(node.children), 'sorted-slots: a branch counts what is below it');
    const heights = node.children.map((child) => this.#check(child, false));
    assert(new Set(heights).size === 1, 'sorted-slots: all leaves lie equally deep');
    return (heights[0] as number) + 1;
  }
}

/** Index of the child whose keys include `key`: the number of separators <= `key`. */
function childIndex(separators: readonly ByteString[], key: ByteString): number {
  let low = 0;
  let high = separators.length;
  // Keys often come in order.
  if (high === 0 || (separators[high - 1] as ByteString) <= key) return high;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((separators[middle] as ByteString) <= key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Adds the slots in [from, to) to the last leaf, as far as it has room. Returns their number. */
function fillLast(node: Tree, from: number, to: number): number {
  if (node instanceof Leaf) {
    const count = Math.min(to - from, LEAF_MAX - node.size);
    node.append(from, from + count);
    return count;
  }
  const count = fillLast(node.children.at(-1) as Tree, from, to);
  node.size += count;
  return count;
}

function splitBranch(branch: Branch): Split {
  const cut = branch.children.length >>> 1;
  const separator = branch.separators[cut - 1] as ByteString;
  const right = new Branch();
  right.separators = branch.separators.slice(cut);
  right.children = branch.children.slice(cut);
  // Sliced, not shortened: a shortened array keeps its old capacity.
  branch.separators = branch.separators.slice(0, cut - 1);
  branch.children = branch.children.slice(0, cut);
  right.size = sizeOf(right.children);
  branch.size -= right.size;
  return { separator, right };
}

function sizeOf(children: readonly Tree[]): number {
  let size = 0;
  for (const child of children) size += child.size;
  return size;
}

/** Joins children `at` and `at + 1` if one node can hold both. An empty child always fits, so none stays empty. */
function join(branch: Branch, at: number, pieces: IntPieces): boolean {
  const left = branch.children[at] as Tree;
  const right = branch.children[at + 1] as Tree;
  if (left instanceof Leaf && right instanceof Leaf) {
    const size = left.size + right.size;
    if (size > LEAF_MAX) return false;
    left.slots.set(right.slots.subarray(0, right.size), left.size);
    left.size = size;
    pieces.giveBack(right.slots);
  } else if (left instanceof Branch && right instanceof Branch) {
    if (left.width + right.width > BRANCH_MAX) return false;
    left.separators = [...left.separators, branch.separators[at] as ByteString, ...right.separators];
    left.children = left.children.concat(right.children);
    left.size += right.size;
  } else assert(false, 'sorted-slots: neighbours are of one height');
  branch.separators.splice(at, 1);
  branch.children.splice(at + 1, 1);
  return true;
}

/**
 * A B+tree of *slots*, the row numbers under which the caller stores its keys, in key order. Branches store their
 * subtree size, so lookup, insertion, deletion and counting a range all take O(log n). Leaves hold only the slots, so
 * ten million keys need only about 50,000 heap objects.
 */
import { assert } from '../assert.ts';
import type { ByteString } from '../bytes.ts';
import { Int32ArrayPool } from './int32-array-pool.ts';
import { LEAF_MAX, Leaf, lowerBound, type SlotKeys } from './slot-tree-leaf.ts';

export const BRANCH_MAX = 64;
/** A smaller node is merged with a sibling if both fit into one. */
const LEAF_MIN = 64;
const BRANCH_MIN = 16;
/** A leaf with this much free capacity takes slots from a full sibling. */
const LEAF_FREE_MIN = 32;

/** Returns false to stop the scan. It must not modify the tree. */
export type VisitSlot = (slot: number) => boolean;

/** `separators[i]` is above every key of `children[i]` and at most the smallest key of `children[i + 1]`. */
class Branch {
  separators: ByteString[] = [];
  children: TreeNode[] = [];
  size = 0;

  get width(): number {
    return this.children.length;
  }
}

type TreeNode = Leaf | Branch;

/** The right half of a split node, and the key that separates the halves. */
interface Split {
  readonly separator: ByteString;
  readonly right: TreeNode;
}

export class SlotTree {
  readonly #keys: SlotKeys;
  readonly #pool = new Int32ArrayPool(LEAF_MAX);
  #root: TreeNode = new Leaf(this.#pool);

  constructor(keys: SlotKeys) {
    this.#keys = keys;
  }

  get size(): number {
    return this.#root.size;
  }

  /** For tests, which check the tree's shape. */
  get root(): TreeNode {
    return this.#root;
  }

  /** Appends the slots in [from, to), whose keys must ascend from above all existing keys. Reads one key per leaf. */
  append(from: number, to: number): void {
    for (let slot = from; slot < to;) {
      slot += fillLast(this.#root, slot, to);
      if (slot < to) this.#grow(this.#appendLeaf(this.#root, slot++));
    }
  }

  /** Adds a slot. Its key must not be in the tree. */
  add(key: ByteString, slot: number): void {
    this.#grow(this.#insert(this.#root, key, slot));
  }

  #grow(split: Split | undefined): void {
    if (split === undefined) return;
    const root = new Branch();
    root.separators = [split.separator];
    root.children = [this.#root, split.right];
    root.size = this.#root.size + split.right.size;
    this.#root = root;
  }

  /** Removes `slot`, whose key is `key`. Returns whether it was found. */
  delete(key: ByteString, slot: number): boolean {
    const found = this.#remove(this.#root, key, slot);
    while (this.#root instanceof Branch && this.#root.children.length === 1) {
      this.#root = this.#root.children[0] as TreeNode;
    }
    return found;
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

  #insert(node: TreeNode, key: ByteString, slot: number): Split | undefined {
    if (node instanceof Leaf) {
      // For an absent key, the search returns the complement of the position at which it belongs.
      const at = ~node.searchForInsert(this.#keys, key);
      assert(at >= 0, 'slot-tree: a key must have only one slot');
      if (node.size < LEAF_MAX) {
        node.insert(at, slot);
        return undefined;
      }
      const right = new Leaf(this.#pool);
      node.split(right, at, slot);
      return { separator: this.#keys.keyAt(right.slots[0] as number), right };
    }
    let at = childIndex(node.separators, key);
    if (this.#tryRebalance(node, at)) at = childIndex(node.separators, key);
    node.size += 1;
    return addChild(node, at, this.#insert(node.children[at] as TreeNode, key, slot));
  }

  /** Starts a new last leaf with this slot. */
  #appendLeaf(node: TreeNode, slot: number): Split | undefined {
    if (node instanceof Branch) {
      const last = node.children.length - 1;
      node.size += 1;
      return addChild(node, last, this.#appendLeaf(node.children[last] as TreeNode, slot));
    }
    const right = new Leaf(this.#pool);
    right.append(slot, slot + 1);
    return { separator: this.#keys.keyAt(slot), right };
  }

  /**
   * Moves slots from a full leaf to a sibling, and returns whether it did. With nearly sequential keys, always
   * splitting would leave many leaves half empty.
   */
  #tryRebalance(branch: Branch, at: number): boolean {
    const child = branch.children[at] as TreeNode;
    if (!(child instanceof Leaf) || child.size < LEAF_MAX) return false;
    const other = [at - 1, at + 1].find(
      (each) => each >= 0 && (branch.children[each]?.size ?? LEAF_MAX) <= LEAF_MAX - LEAF_FREE_MIN,
    );
    if (other === undefined) return false;
    const first = Math.min(at, other);
    const [left, right] = branch.children.slice(first, first + 2) as [Leaf, Leaf];
    // Ascending keys are more common than descending ones, so fill a left sibling, but leave room for the new key.
    const leftSize = other < at ? Math.min(LEAF_MAX - 1, left.size + LEAF_MAX / 2) : (left.size + right.size) >>> 1;
    left.rebalance(right, leftSize);
    branch.separators[first] = this.#keys.keyAt(right.slots[0] as number);
    return true;
  }

  #remove(node: TreeNode, key: ByteString, slot: number): boolean {
    if (node instanceof Leaf) return node.remove(slot);
    const at = childIndex(node.separators, key);
    const child = node.children[at] as TreeNode;
    if (!this.#remove(child, key, slot)) return false;
    node.size -= 1;
    if (child.width < (child instanceof Leaf ? LEAF_MIN : BRANCH_MIN)) {
      if (at > 0 && tryMerge(node, at - 1, this.#pool)) return true;
      if (at + 1 < node.children.length) tryMerge(node, at, this.#pool);
    }
    return true;
  }

  #rank(key: ByteString): number {
    let below = 0;
    let node = this.#root;
    while (node instanceof Branch) {
      const at = childIndex(node.separators, key);
      for (let i = 0; i < at; i++) below += (node.children[i] as TreeNode).size;
      node = node.children[at] as TreeNode;
    }
    return below + lowerBound(this.#keys, node, key);
  }

  /** Returns whether the visit continues after this node. */
  #ascend(node: TreeNode, from: ByteString, to: ByteString | undefined, visit: VisitSlot): boolean {
    if (node instanceof Leaf) {
      const end = to === undefined ? node.size : lowerBound(this.#keys, node, to);
      const first = lowerBound(this.#keys, node, from);
      const { slots } = node;
      for (let i = first; i < end; i++) if (!visit(slots[i] as number)) return false;
      return end === node.size;
    }
    // Inner children lie wholly inside the range, and get no bounds. The first key beyond `to` ends the loop.
    const first = childIndex(node.separators, from);
    const last = to === undefined ? node.children.length : Math.max(first, childIndex(node.separators, to));
    for (let i = first; i < node.children.length; i++) {
      const child = node.children[i] as TreeNode;
      if (!this.#ascend(child, i === first ? from : '', i < last ? undefined : to, visit)) return false;
    }
    return true;
  }
}

/** Index of the child whose keys include `key`: the number of separators <= `key`. */
function childIndex(separators: readonly ByteString[], key: ByteString): number {
  let low = 0;
  let high = separators.length;
  // Fast path for sequential keys.
  if (high === 0 || (separators[high - 1] as ByteString) <= key) return high;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((separators[middle] as ByteString) <= key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Appends as many slots of [from, to) to the last leaf as fit, and returns their number. */
function fillLast(node: TreeNode, from: number, to: number): number {
  if (node instanceof Leaf) {
    const count = Math.min(to - from, LEAF_MAX - node.size);
    node.append(from, from + count);
    return count;
  }
  const count = fillLast(node.children.at(-1) as TreeNode, from, to);
  node.size += count;
  return count;
}

/** If child `at` has split, adds its right half. Returns the branch's own split if it is then too wide. */
function addChild(branch: Branch, at: number, split: Split | undefined): Split | undefined {
  if (split === undefined) return undefined;
  branch.separators.splice(at, 0, split.separator);
  branch.children.splice(at + 1, 0, split.right);
  return branch.children.length > BRANCH_MAX ? splitBranch(branch) : undefined;
}

function splitBranch(branch: Branch): Split {
  const cut = branch.children.length >>> 1;
  const separator = branch.separators[cut - 1] as ByteString;
  const right = new Branch();
  right.separators = branch.separators.slice(cut);
  right.children = branch.children.slice(cut);
  // Use `slice`, because a truncated array keeps its capacity.
  branch.separators = branch.separators.slice(0, cut - 1);
  branch.children = branch.children.slice(0, cut);
  right.size = right.children.reduce((sum, { size }) => sum + size, 0);
  branch.size -= right.size;
  return { separator, right };
}

/** Merges children `at` and `at + 1` if they fit into one node. An empty child always fits into a sibling. */
function tryMerge(branch: Branch, at: number, pool: Int32ArrayPool): boolean {
  const left = branch.children[at] as TreeNode;
  const right = branch.children[at + 1] as TreeNode;
  if (left instanceof Leaf && right instanceof Leaf) {
    const size = left.size + right.size;
    if (size > LEAF_MAX) return false;
    left.slots.set(right.slots.subarray(0, right.size), left.size);
    left.size = size;
    pool.release(right.slots);
  } else if (left instanceof Branch && right instanceof Branch) {
    if (left.width + right.width > BRANCH_MAX) return false;
    left.separators = [...left.separators, branch.separators[at] as ByteString, ...right.separators];
    left.children = left.children.concat(right.children);
    left.size += right.size;
  } else assert(false, 'slot-tree: siblings must have the same height');
  branch.separators.splice(at, 1);
  branch.children.splice(at + 1, 1);
  return true;
}

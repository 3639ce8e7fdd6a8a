/**
 * Finds the watchers whose range contains a key. Single keys are in a map. Ranges are in an interval tree: an AVL tree
 * ordered by lower bound, in which each node stores the highest upper bound of its subtree. A lookup costs O(log n +
 * matches).
 * Invariants: W7 (only matching events), W12 (slow watchers use bounded memory).
 */
import { assert } from '../../../base/assert.ts';
import type { ByteString } from '../../../base/bytes.ts';
import type { Interval } from '../../store/mvcc/key-index.ts';

/** One distinct range, and the watchers registered for it. */
interface RangeNode<T> {
  from: ByteString;
  /** Undefined if there is no upper bound. */
  to: ByteString | undefined;
  watchers: Set<T>;
  left: RangeNode<T> | undefined;
  right: RangeNode<T> | undefined;
  height: number;
  /** The highest `to` in this subtree, or undefined if one of its ranges has no upper bound. */
  highestTo: ByteString | undefined;
}

export class RangeIndex<T> {
  readonly #exact = new Map<ByteString, Set<T>>();
  #root: RangeNode<T> | undefined;

  /** Adds a watcher under a range; repeated calls with the same range have no effect. */
  add(range: Interval, watcher: T): void {
    if (isExact(range)) {
      const watchers = this.#exact.get(range.from);
      if (watchers === undefined) this.#exact.set(range.from, new Set([watcher]));
      else watchers.add(watcher);
      return;
    }
    this.#root = insert(this.#root, range, watcher);
  }

  /** Removes a watcher added under exactly this range. */
  remove(range: Interval, watcher: T): void {
    if (isExact(range)) {
      const watchers = this.#exact.get(range.from);
      const wasPresent = watchers?.delete(watcher) === true;
      assert(wasPresent, 'W7: a removed watcher must be in the index');
      if (watchers.size === 0) this.#exact.delete(range.from);
      return;
    }
    const node = find(this.#root, range);
    const wasPresent = node?.watchers.delete(watcher) === true;
    assert(wasPresent, 'W7: a removed watcher must be in the index');
    if (node.watchers.size === 0) this.#root = remove(this.#root, range);
  }

  /** Calls `visit` once for every watcher whose range contains `key`. `visit` must not add or remove watchers. */
  forEach(key: ByteString, visit: (watcher: T) => void): void {
    for (const watcher of this.#exact.get(key) ?? []) visit(watcher);
    visitMatches(this.#root, key, visit);
  }
}

/** Whether the range contains one key only: [k, k + "\0"). */
function isExact(range: Interval): boolean {
  const { from, to } = range;
  return to !== undefined && to.length === from.length + 1 && to.endsWith('\0') && to.startsWith(from);
}

/** Visits the tree in order. It recurses into the left subtree, and continues its loop with the right one. */
function visitMatches<T>(node: RangeNode<T> | undefined, key: ByteString, visit: (watcher: T) => void): void {
  for (let at = node; at !== undefined;) {
    if (at.highestTo !== undefined && at.highestTo <= key) return;
    visitMatches(at.left, key, visit);
    // All ranges to the right begin later still.
    if (key < at.from) return;
    if (at.to === undefined || key < at.to) for (const watcher of at.watchers) visit(watcher);
    at = at.right;
  }
}

/** Order of nodes: by lower bound, then by upper bound, no bound last. */
function compareRanges(a: Interval, b: Interval): number {
  if (a.from !== b.from) return a.from < b.from ? -1 : 1;
  return compareUpperBounds(a.to, b.to);
}

function compareUpperBounds(a: ByteString | undefined, b: ByteString | undefined): number {
  if (a === b) return 0;
  if (a === undefined) return 1;
  if (b === undefined) return -1;
  return a < b ? -1 : 1;
}

function find<T>(root: RangeNode<T> | undefined, range: Interval): RangeNode<T> | undefined {
  let node = root;
  while (node !== undefined) {
    const order = compareRanges(range, node);
    if (order === 0) return node;
    node = order < 0 ? node.left : node.right;
  }
  return undefined;
}

function insert<T>(node: RangeNode<T> | undefined, range: Interval, watcher: T): RangeNode<T> {
  if (node === undefined) {
    const { from, to } = range;
    return { from, to, watchers: new Set([watcher]), left: undefined, right: undefined, height: 1, highestTo: to };
  }
  const order = compareRanges(range, node);
  if (order === 0) node.watchers.add(watcher);
  else if (order < 0) node.left = insert(node.left, range, watcher);
  else node.right = insert(node.right, range, watcher);
  return balance(node);
}

function remove<T>(node: RangeNode<T> | undefined, range: Interval): RangeNode<T> | undefined {
  assert(node !== undefined, 'W7: a removed range must be in the tree');
  const order = compareRanges(range, node);
  if (order < 0) node.left = remove(node.left, range);
  else if (order > 0) node.right = remove(node.right, range);
  else {
    if (node.left === undefined) return node.right;
    if (node.right === undefined) return node.left;
    // A node with two children is replaced by its successor.
    let next = node.right;
    while (next.left !== undefined) next = next.left;
    node.from = next.from;
    node.to = next.to;
    node.watchers = next.watchers;
    node.right = remove(node.right, next);
  }
  return balance(node);
}

/** Restores height, `highestTo` and the AVL shape of a node whose children are in order. */
function balance<T>(node: RangeNode<T>): RangeNode<T> {
  refresh(node);
  const balanceFactor = heightOf(node.left) - heightOf(node.right);
  if (balanceFactor > 1 && node.left !== undefined) {
    if (heightOf(node.left.left) < heightOf(node.left.right)) node.left = rotateLeft(node.left);
    return rotateRight(node);
  }
  if (balanceFactor < -1 && node.right !== undefined) {
    if (heightOf(node.right.right) < heightOf(node.right.left)) node.right = rotateRight(node.right);
    return rotateLeft(node);
  }
  return node;
}

function rotateLeft<T>(node: RangeNode<T>): RangeNode<T> {
  const top = node.right;
  assert(top !== undefined, 'W7: a left rotation must have a right child');
  node.right = top.left;
  top.left = node;
  refresh(node);
  refresh(top);
  return top;
}

function rotateRight<T>(node: RangeNode<T>): RangeNode<T> {
  const top = node.left;
  assert(top !== undefined, 'W7: a right rotation must have a left child');
  node.left = top.right;
  top.right = node;
  refresh(node);
  refresh(top);
  return top;
}

function refresh<T>(node: RangeNode<T>): void {
  node.height = 1 + Math.max(heightOf(node.left), heightOf(node.right));
  let highestTo = node.to;
  if (node.left !== undefined && compareUpperBounds(node.left.highestTo, highestTo) > 0) {
    highestTo = node.left.highestTo;
  }
  if (node.right !== undefined && compareUpperBounds(node.right.highestTo, highestTo) > 0) {
    highestTo = node.right.highestTo;
  }
  node.highestTo = highestTo;
}

function heightOf<T>(node: RangeNode<T> | undefined): number {
  return node === undefined ? 0 : node.height;
}

/**
 * Generates puts and nested txns. As the API requires, a branch and its nested txns write each key at most once. The
 * two branches of a txn may write the same keys.
 */
import type { Prng } from '../../../src/base/prng.ts';
import { keyCount } from '../clients/workload.ts';
import type { KeyCompare, KeyPut, TxnPart, TxnSpec } from './fault-plan.ts';

/** Lease slots: few enough that ids are granted, revoked and granted again. */
export const leaseSlots = 48;

export function generatePut(prng: Prng, key: number): KeyPut {
  return {
    key,
    lease: prng.chance(0.75) ? prng.below(leaseSlots) : -1,
    prevKv: prng.chance(0.4),
    ignoreValue: prng.chance(0.05),
    ignoreLease: prng.chance(0.05),
  };
}

/** The maximum nesting depth. */
const depthMax = 3;
/** The number of keys reserved for a branch. A nested txn uses the keys after them. */
const keysPerBranch = 3;

export function generateTxn(prng: Prng): TxnSpec {
  return generateTxnAt(prng, prng.below(keyCount), 1);
}

/** Generates a txn whose keys start at number `first`. */
function generateTxnAt(prng: Prng, first: number, depth: number): TxnSpec {
  const compares = Array.from({ length: prng.between(0, 2) }, () => generateCompare(prng));
  return {
    type: 'txn',
    compares,
    success: generateBranch(prng, first, depth),
    failure: generateBranch(prng, first, depth),
  };
}

function generateCompare(prng: Prng): KeyCompare {
  const targets = ['version', 'create', 'mod', 'mod', 'value', 'lease'] as const;
  const results = ['equal', 'equal', 'equal', 'greater', 'less', 'notEqual'] as const;
  const key = prng.below(keyCount);
  return {
    target: prng.pick(targets),
    result: prng.pick(results),
    key,
    keyTo: prng.chance(0.15) ? prng.between(key + 1, keyCount) : -1,
    off: prng.pick([0, 0, 0, 1, -1]),
  };
}

function generateBranch(prng: Prng, first: number, depth: number): TxnPart[] {
  const parts = Array.from({ length: prng.between(0, keysPerBranch) }, (_, i) =>
    generatePart(prng, (first + i) % keyCount),
  );
  // A branch has at most one nested txn, so that no other operation shares its keys.
  if (depth < depthMax && prng.chance(0.2)) {
    parts.splice(prng.between(0, parts.length), 0, generateTxnAt(prng, first + keysPerBranch, depth + 1));
  }
  return parts;
}

function generatePart(prng: Prng, key: number): TxnPart {
  const roll = prng.below(10);
  if (roll < 5) return { type: 'put', ...generatePut(prng, key), ignoreValue: false, ignoreLease: false };
  if (roll < 7) return { type: 'delete', key, keyTo: -1, prevKv: prng.chance(0.3) };
  return { type: 'range', key, keyTo: -1, back: prng.pick([0, 0, 0, 0, 1, 30]), limit: 0 };
}

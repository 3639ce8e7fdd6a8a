/** Converts the state machine's results to the model's format, which uses strings and short field names. */
import type { KeyValue, Outcome } from '../../../../src/core/store/commands/outcome.ts';
import { text } from './commands.ts';
import type { ModelValue } from './model.ts';

export function modelValue(kv: KeyValue): ModelValue {
  const { key, value, createRevision: create, modRevision: mod, version, lease } = kv;
  return { key: text(key), value: text(value), create, mod, version, lease };
}

export function toModelResult(result: object): unknown {
  return Object.fromEntries(
    Object.entries(result).map(([name, value]) => {
      if (name === 'kvs' || name === 'prevKvs') return [name, (value as KeyValue[]).map(modelValue)];
      if (name === 'prevKv') return [name, value === undefined ? undefined : modelValue(value as KeyValue)];
      if (name === 'responses') return [name, (value as object[]).map(toModelResult)];
      return [name, value];
    }),
  );
}

/** Returns an outcome in the format of `Model.apply`. */
export function toModelOutcome(outcome: Outcome): unknown {
  const { revision } = outcome;
  return outcome.ok ? { result: toModelResult(outcome.result), revision } : { reason: outcome.reason, revision };
}

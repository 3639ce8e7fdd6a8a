/**
 * Counts the partitions of `client.partitions` that have no owner or keep failing, so that an alert fires even if no
 * instance reports it. `JobMetrics` passes over all keys anyway, and shows it each one, in order.
 */
import { byteString } from '../../base/bytes.ts';
import { decodeInstance, type PartitionKey, parsePartitionKey } from '../../client/listing/partition-keys.ts';
import { NamedGauge, type NamedSeries } from '../metrics/named-gauge.ts';

/** The group that the pass is in. Its keys are adjacent. */
interface Group {
  readonly first: PartitionKey;
  /** Those that have an owner or are failing. */
  readonly covered: Set<number>;
  readonly failing: Set<number>;
  avoided: number;
}

/** The value of an instance in which every partition fails, with the plan, is shorter. */
const valueBytesMax = 512 * 1_024;
const valueBytesPerKey = 100;
const problemsMax = 10_000;
const keyBytesMax = 1_024;

export class PartitionMetrics {
  readonly gauge = new NamedGauge(
    'leasehold_partition_problems',
    'For each group of partitions, those that are unowned or failing, and the instances that are avoided.',
    () => this.#counted,
  );
  readonly #readValue: (key: string, bytesMax: number) => Uint8Array;
  #group: Group | undefined;
  #counting: NamedSeries[] = [];
  /** The result of the last complete pass. */
  #counted: readonly NamedSeries[] = [];

  /** `readValue` takes a key with a character for each byte, and returns no bytes for a longer value. */
  constructor(readValue: (key: string, bytesMax: number) => Uint8Array) {
    this.#readValue = readValue;
  }

  /** Returns the work that it took, in keys. */
  visit(bytes: Uint8Array): number {
    const key = byteString(bytes);
    const parsed = parsePartitionKey(key);
    if (parsed === undefined) return 0;
    if (this.#group?.first.prefix !== parsed.prefix) this.#endGroup();
    this.#group ??= { first: parsed, covered: new Set(), failing: new Set(), avoided: 0 };
    const { covered, failing } = this.#group;
    if (parsed.partition !== undefined) {
      covered.add(parsed.partition);
      return 0;
    }
    const value = this.#readValue(key, valueBytesMax);
    const { failures, isAvoided } = decodeInstance(value, parsed.count);
    for (const partition of failures.keys()) for (const set of [covered, failing]) set.add(partition);
    this.#group.avoided += Number(isAvoided);
    return Math.ceil(value.length / valueBytesPerKey);
  }

  endPass(): void {
    this.#endGroup();
    [this.#counted, this.#counting] = [this.#counting, []];
  }

  #endGroup(): void {
    if (this.#group === undefined) return;
    const { first, covered, failing, avoided } = this.#group;
    this.#group = undefined;
    const key = Buffer.from(first.prefix.slice(0, keyBytesMax), 'latin1');
    const name = Buffer.from((first.namespace + first.name).slice(0, keyBytesMax), 'latin1').toString();
    const values = { unowned: first.count - covered.size, failing: failing.size, avoided };
    for (const [status, value] of Object.entries(values)) {
      if (value > 0 && this.#counting.length < problemsMax) {
        this.#counting.push({ key, name, labels: { status }, value });
      }
    }
  }
}

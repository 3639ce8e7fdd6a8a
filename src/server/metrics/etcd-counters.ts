/**
 * etcd's counters for store operations, watch streams and health checks. Some are also exported under etcd's older
 * `etcd_debugging_mvcc_…` names.
 */
import { PauseCounter, type Steps } from '../../base/steps.ts';
import type { Command } from '../../core/store/commands/command.ts';
import type { Result, TxnResult } from '../../core/store/commands/outcome.ts';
import type { CounterSeries, MetricRegistry } from './collectors.ts';

type Operation = 'put' | 'delete' | 'range' | 'txn';
type Counts = Record<Exclude<Operation, 'txn'>, number>;

/** Maximum number of results counted per event loop iteration. */
const resultsPerStep = 512;

export class EtcdCounters {
  readonly #operations: Readonly<Record<Operation, readonly CounterSeries[]>>;
  watchStreams = 0;
  readonly #compactedVersions: CounterSeries;
  readonly #healthy: CounterSeries;
  readonly #unhealthy: CounterSeries;

  constructor(registry: MetricRegistry) {
    const operation = (name: Operation, help: string): readonly CounterSeries[] => [
      registry.counter(`etcd_mvcc_${name}_total`, help),
      registry.counter(`etcd_debugging_mvcc_${name}_total`, help),
    ];
    this.#operations = {
      put: operation('put', 'Puts applied.'),
      delete: operation('delete', 'Deletes applied.'),
      range: operation('range', 'Ranges read.'),
      txn: operation('txn', 'Applied transactions with more than one operation.'),
    };
    registry.observeGauge('etcd_debugging_mvcc_watch_stream_total', 'Open watch streams.', () => this.watchStreams);
    this.#compactedVersions = registry.counter(
      'etcd_debugging_mvcc_db_compaction_keys_total',
      'Key versions removed by compaction.',
    );
    this.#healthy = registry.counter('etcd_server_health_success', 'Successful health checks.');
    this.#unhealthy = registry.counter('etcd_server_health_failures', 'Failed health checks.');
  }

  /**
   * Counts the operations of an applied command. A large transaction is counted asynchronously. A `sweep` command
   * reports the number of removed versions as `touched`.
   */
  applied(type: Command['type'], result: Result): void {
    if (type === 'sweep' && result.type === 'done') this.#compactedVersions.add(result.touched);
    if (result.type === 'done' || result.type === 'grant') return;
    const single = result.type === 'txn' && result.responses.length === 1 ? result.responses[0] : result;
    if (single?.type === 'put') this.#add('put', 1);
    else if (result.type === 'txn') {
      const counts = { put: 0, delete: 0, range: 0 };
      this.#continueCounting(countTxn(result, counts, new PauseCounter(resultsPerStep)), counts);
    } else if (result.type === 'deleteRange') this.#add('delete', 1);
    else if (result.type === 'range') this.#add('range', 1);
  }

  #continueCounting(steps: Steps<void>, counts: Counts): void {
    if (steps.next().done === true) this.#addCounts(counts);
    else setImmediate(() => this.#continueCounting(steps, counts));
  }

  #addCounts(counts: Counts): void {
    this.#add('put', counts.put);
    this.#add('delete', counts.delete);
    this.#add('range', counts.range);
    if (counts.put + counts.delete + counts.range > 1) this.#add('txn', 1);
  }

  /** Counts a Range request. It does not go through the Raft log, so `applied` never sees it. */
  countRange(): void {
    this.#add('range', 1);
  }

  healthChecked(ok: boolean): void {
    (ok ? this.#healthy : this.#unhealthy).add(1);
  }

  #add(name: Operation, count: number): void {
    if (count > 0) for (const counter of this.#operations[name]) counter.add(count);
  }
}

function* countTxn({ responses }: TxnResult, counts: Counts, pauses: PauseCounter): Steps<void> {
  for (const response of responses) {
    if (response.type === 'txn') yield* countTxn(response, counts, pauses);
    else if (response.type === 'put') counts.put++;
    else if (response.type === 'deleteRange') counts.delete++;
    else if (response.type === 'range') counts.range++;
    if (pauses.due()) yield;
  }
}

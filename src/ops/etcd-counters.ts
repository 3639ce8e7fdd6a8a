/**
 * etcd's counters for store operations, watch streams and health checks. Some appear twice, as etcd keeps an older name for them
 * (`etcd_debugging_mvcc_…`). A part of `Metrics`.
 */
import { Gauge, type Registry } from 'prom-client';
import { Pauses, type Steps } from '../base/steps.ts';
import type { Command } from '../state/command.ts';
import type { Result, TxnResult } from '../state/outcome.ts';
import { tally as counterOf, type Tally } from './tallies.ts';

type Operation = 'put' | 'delete' | 'range' | 'txn';
type Counts = Record<Exclude<Operation, 'txn'>, number>;

/** Results counted between two turns of the event loop. */
const resultsPerStep = 512;

export class EtcdCounters {
  readonly #operations: Readonly<Record<Operation, readonly Tally[]>>;
  readonly #watchStreams: Gauge;
  readonly #swept: Tally;
  readonly #healthy: Tally;
  readonly #ill: Tally;

  constructor(registry: Registry) {
    const counter = (name: string, help: string): Tally => counterOf(registry, name, help);
    const operation = (name: Operation, help: string): readonly Tally[] => [
      counter(`etcd_mvcc_${name}_total`, help),
      counter(`etcd_debugging_mvcc_${name}_total`, help),
    ];
    this.#operations = {
      put: operation('put', 'Puts applied.'),
      delete: operation('delete', 'Deletes applied.'),
      range: operation('range', 'Ranges read.'),
      txn: operation('txn', 'Applied transactions with more than one operation.'),
    };
    const streams = { name: 'etcd_debugging_mvcc_watch_stream_total', help: 'Open watch streams.' };
    this.#watchStreams = new Gauge({ ...streams, registers: [registry] });
    this.#swept = counter('etcd_debugging_mvcc_db_compaction_keys_total', 'Key versions removed by compaction.');
    this.#healthy = counter('etcd_server_health_success', 'Successful health checks.');
    this.#ill = counter('etcd_server_health_failures', 'Failed health checks.');
  }

  /** Counts an applied command by its result; a long txn soon afterwards. */
  applied(type: Command['type'], result: Result): void {
    if (type === 'sweep' && result.type === 'done') this.#swept.add(result.touched);
    if (result.type === 'done' || result.type === 'grant') return;
    const only = result.type === 'txn' && result.responses.length === 1 ? result.responses[0] : result;
    if (only?.type === 'put') {
      this.#add('put', 1);
      return;
    }
    const count = { put: 0, delete: 0, range: 0 };
    if (result.type === 'txn') this.#countOn(counting(result, count, new Pauses(resultsPerStep)), count);
    else {
      countOne(result, count);
      this.#counted(count);
    }
  }

  #countOn(steps: Steps<void>, count: Counts): void {
    if (steps.next().done === true) this.#counted(count);
    else setImmediate(() => this.#countOn(steps, count));
  }

  #counted(count: Counts): void {
    this.#add('put', count.put);
    this.#add('delete', count.delete);
    this.#add('range', count.range);
    if (count.put + count.delete + count.range > 1) this.#add('txn', 1);
  }

  /** Counts a range served without the log. */
  ranged(): void {
    this.#add('range', 1);
  }

  /** Counts a watch stream that opened (1) or ended (-1). */
  watchStreams(change: 1 | -1): void {
    this.#watchStreams.inc(change);
  }

  healthChecked(ok: boolean): void {
    (ok ? this.#healthy : this.#ill).add(1);
  }

  #add(name: Operation, count: number): void {
    if (count > 0) for (const counter of this.#operations[name]) counter.add(count);
  }
}

function* counting({ responses }: TxnResult, count: Counts, pauses: Pauses): Steps<void> {
  for (const response of responses) {
    if (response.type === 'txn') yield* counting(response, count, pauses);
    else countOne(response, count);
    if (pauses.due()) yield false;
  }
}

function countOne({ type }: Exclude<Result, TxnResult>, count: Counts): void {
  if (type === 'put') count.put++;
  else if (type === 'deleteRange') count.delete++;
  else if (type === 'range') count.range++;
}

/** Follows who believes to hold one lock, each by its own deadline. It knows nothing of the members' state. */
import { Violation } from '../../violation.ts';
import type { Cluster } from '../cluster.ts';

export interface Holder {
  readonly token: number;
  /** Whether its client believes that it holds the lock. */
  held(): boolean;
}

export class Beliefs {
  readonly name: string;
  readonly #cluster: Cluster;
  #last: { readonly kind: string; readonly holder: Holder } | undefined;

  constructor(cluster: Cluster, name: string) {
    this.#cluster = cluster;
    this.name = name;
  }

  /** Call whenever a belief may begin: after an acquisition, and after a renewal. Returns whether there is one. */
  check(kind: string, holder: Holder): boolean {
    if (!holder.held()) return false;
    const last = this.#last;
    this.#last = { kind, holder };
    if (last === undefined || last.holder === holder) return true;
    const both = `${kind} with token ${holder.token} after ${last.kind} with token ${last.holder.token}`;
    const where = `${this.name} at ${(this.#cluster.nowMs / 1_000).toFixed(3)} s`;
    if (last.holder.held()) throw new Violation('F6', `two clients believe that they hold ${where}: ${both}`);
    if (holder.token <= last.holder.token) throw new Violation('F1', `the token does not rise for ${where}: ${both}`);
    return true;
  }
}

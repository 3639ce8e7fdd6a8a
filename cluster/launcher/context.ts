/** What the modes of `leasehold-cluster` get from their process. */
import type { Cluster } from './cluster.ts';
import type { Output } from './output.ts';

/** The environment of `start`, which tests replace. */
export interface StartContext extends Output {
  /** The `leasehold.js` to start, and the name of the tool in the printed first steps. */
  readonly memberProgram: string;
  readonly toolCommand: string;
  /** How the user starts this, before flags; `npm start --` by default. */
  readonly command?: string;
  /** Fire on the first and on the second Ctrl-C or SIGTERM. The reason is the signal, if there was one. */
  readonly stop: AbortSignal;
  readonly stopNow: AbortSignal;
  /** Called as soon as there are processes to kill if the program crashes. */
  onStarted(cluster: Cluster): void;
}

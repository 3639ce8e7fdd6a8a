/** The common interface of everything that `npm run compat` runs, and of its results. */
import type { Cluster } from './cluster.ts';
import type { Security } from './credentials.ts';

/** A public client, program or suite. */
export interface Client {
  /** The name that selects the client on the command line. */
  readonly name: string;
  /** The release to fetch. */
  readonly version: string;
  /** Short description for the table. */
  readonly what: string;
  /** Number of new members: three by default; 0 for suites that start their own with the cluster's `server`. */
  readonly members?: number;
  /** The credentials that the cluster requires of clients; none by default. */
  readonly security?: Security;
  /** Its checks must pass whatever etcd does, so etcd is not run. Its cluster can be partitioned. */
  readonly isLeaseholdOnly?: true;
  /** Its output is compared with etcd's, and has revisions. */
  readonly startsAtRevisionOne?: true;
  /** Fetches and builds the client, or reuses a cached build. Throws `MissingPrerequisite` if it cannot. */
  prepare(): Promise<Run>;
}

/** Runs the client against the cluster and returns the results of its checks. Other output goes to the log. */
export type Run = (cluster: Cluster, log: Log) => Promise<readonly Check[]>;

/** The result of one check. */
export interface Check {
  readonly name: string;
  /** The reason, if it failed. */
  readonly failed?: string;
  /** Observed result, which must be the same on etcd. */
  readonly observed?: string;
}

/** Appends whole or partial lines to the log. Each client has one log for leasehold and one for etcd. */
export type Log = (text: string) => void;

/** The client cannot be built or run on this machine. It counts as skipped, not as failed. */
export class MissingPrerequisite extends Error {}

/** The name of the failed check that reports a client's crash. */
export const completionCheck = 'runs to its end';

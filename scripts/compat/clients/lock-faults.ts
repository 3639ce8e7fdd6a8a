/** Checks mutual exclusion for jetcd's lock client, which retries through leader pauses and follower partitions. */
import type { Client } from '../client.ts';
import { runProgram } from '../program.ts';
import { jetcdProgram, jetcdVersion } from './languages.ts';

export const lockFaults: Client = {
  name: 'lock-faults',
  version: jetcdVersion,
  what: "jetcd's locks with retries; 20 leader pauses, 20 follower partitions",
  isLeaseholdOnly: true,
  prepare: async () => {
    const program = { ...(await jetcdProgram('LockFaults')), timeoutMs: 600_000 };
    return (cluster, log) => runProgram(program, cluster, log);
  },
};

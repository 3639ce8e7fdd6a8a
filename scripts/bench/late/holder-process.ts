/** A client process that keeps leases alive. Each job returns the number of leases lost so far. */
import { Client } from '../../../src/client/client.ts';
import { serveJobs } from './job-process.ts';

export interface HolderJob {
  /** Given in the first job only. */
  readonly grant?: { readonly endpoints: readonly string[]; readonly leases: number; readonly ttlSeconds: number };
}

const grantsInFlight = 100;
let lost = 0;

serveJobs(async ({ grant }: HolderJob) => {
  if (grant === undefined) return lost;
  const client = new Client({ endpoints: grant.endpoints, prefer: 'leader', timeout: 30_000 });
  let left = grant.leases;
  const worker = async (): Promise<void> => {
    while (left-- > 0) (await client.lease({ ttl: grant.ttlSeconds * 1_000 })).addEventListener('lost', () => lost++);
  };
  await Promise.all(Array.from({ length: grantsInFlight }, worker));
  return lost;
});
process.on('disconnect', () => process.exit());

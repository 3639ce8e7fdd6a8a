/** Random valid and invalid requests to every method. The status code, error text and response must equal etcd's. */
import type { Client } from '../client.ts';
import { newestRelease } from './releases.ts';

const count = 5_000;

export const requests: Client = {
  name: 'requests',
  version: newestRelease.version,
  what: `${count.toLocaleString('en')} random requests, with responses compared field by field`,
  members: 0,
  prepare: async () => {
    // The module looks for etcd when it is loaded, and that may have just been built.
    const { compareRequests } = await import('../requests.ts');
    return async (cluster, log) => {
      const name = 'all responses match';
      // The comparison starts both systems itself, so it runs only once.
      if (cluster.server.name !== 'leasehold') return [{ name }];
      const seed = Date.now() % 1_000_000;
      const options = { count, seed, members: 3, differencesMax: 20, print: (line: string) => log(`${line}\n`) };
      const { differences } = await compareRequests(options);
      for (const each of differences) log(`${JSON.stringify(each)}\n`);
      if (differences.length === 0) return [{ name }];
      return [{ name, failed: `${differences.length} differ, the first is ${differences[0]?.request}` }];
    };
  },
};

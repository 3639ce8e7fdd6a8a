/** gRPC service names kept in the cluster (clientv3's `naming/resolver`). */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePorts } from '../../../src/platform/free-ports.ts';
import type { Client } from '../client.ts';
import { goPrograms } from '../go-module.ts';
import { runProgram } from '../program.ts';
import { newestRelease } from './releases.ts';

const source = (file: string): string => fileURLToPath(new URL(`../programs/${file}`, import.meta.url));
export const resolver: Client = {
  name: 'grpc-resolver',
  version: newestRelease.version,
  what: 'service discovery, deregistration and re-registration; leader failure',
  prepare: async () => {
    const folder = await goPrograms('grpc-resolver', {
      requires: [`go.etcd.io/etcd/client/v3@v${newestRelease.version}`],
      sources: [source('resolver/main.go'), source('clientv3/report.go')],
      programs: { resolver: '.' },
    });
    return async (cluster, log) => {
      const ports = await freePorts(3);
      return runProgram({ command: [join(folder, 'resolver'), ports.join(',')] }, cluster, log);
    };
  },
};

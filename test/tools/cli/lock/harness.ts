/** Runs `leasectl lock` as a real process against a real cluster. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, onTestFinished, vi } from 'vitest';
import { ProcessCluster } from '../../../../cluster/launcher/cluster.ts';
import { Client } from '../../../../src/client/client.ts';
import { TcpProxy } from '../../../../src/platform/tcp-proxy.ts';

export const leasectlPath = fileURLToPath(new URL('../../../../dist/bin/leasectl.js', import.meta.url));

export const until = (condition, timeout = 30_000) => vi.waitUntil(condition, { timeout, interval: 20 });

/** Starts a cluster for the test file. Commands run in its directory. */
export function useCluster(members = 1) {
  const host = {
    cluster: undefined,
    client: undefined,
    path: (name) => join(host.cluster.directory, name),
    read: (name) => (existsSync(host.path(name)) ? readFileSync(host.path(name), 'utf8') : ''),
    lock: (args, endpoints) => host.leasectl(['lock', ...args], endpoints),
    leasectl(args, endpoints = host.cluster.endpoints) {
      const argv = [leasectlPath, `--endpoints=${endpoints}`, ...args];
      // Detached, so that it has no controlling terminal, wherever the tests run.
      const child = spawn(process.execPath, argv, {
        cwd: host.cluster.directory,
        detached: process.platform !== 'win32',
      });
      const run = {
        child,
        out: '',
        err: '',
        /** Resolves to the exit code once leasectl and every process that inherited its output have exited. */
        closed: once(child, 'close').then(([code, signal]) => code ?? signal),
      };
      child.stdout.on('data', (text) => (run.out += text));
      child.stderr.on('data', (text) => (run.err += text));
      onTestFinished(() => void child.kill('SIGKILL'));
      return run;
    },
    /** One proxy per member, for cutting off a single client. */
    async proxies() {
      const proxies = host.cluster.members.map(
        ({ clientPort }) => new TcpProxy({ host: '127.0.0.1', port: clientPort }),
      );
      const ports = await Promise.all(proxies.map((proxy) => proxy.listen()));
      onTestFinished(() => Promise.all(proxies.map((proxy) => proxy.close())));
      return { proxies, endpoints: ports.map((port) => `127.0.0.1:${port}`) };
    },
  };
  beforeAll(async () => {
    host.cluster = await ProcessCluster.start({ members });
    await host.cluster.ready(50_000);
    host.client = new Client({ endpoints: host.cluster.endpoints });
  });
  afterAll(async () => {
    await host.client?.close();
    await host.cluster?.stop();
  });
  return host;
}

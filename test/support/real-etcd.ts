/** A single real etcd for comparison tests, on free ports and in a temporary directory. */

import { rmSync } from 'node:fs';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { anyEtcd } from './etcd-programs.ts';

/** Whether any version of etcd is available. */
export const etcdInstalled: boolean = anyEtcd !== undefined;

export class RealEtcd {
  /** `host:port` of its client port. */
  readonly address: string;
  readonly #cluster: ProcessCluster;

  private constructor(cluster: ProcessCluster, address: string) {
    this.address = address;
    this.#cluster = cluster;
  }

  get port(): number {
    return Number(this.address.split(':').pop());
  }

  /** Resolves when it serves. The log tells that, because the flags may change the address or require TLS. */
  static async start(extraFlags: Readonly<Record<string, string>> = {}): Promise<RealEtcd> {
    const flags = Object.entries(extraFlags).map(([flag, value]) => `--${flag}=${value}`);
    const command = [anyEtcd ?? 'etcd'];
    const cluster = await ProcessCluster.start({
      command,
      flags: ['--logger=zap', ...flags],
      members: 1,
      proxied: false,
    });
    const member = cluster.members[0]!;
    const address = () => /serving client traffic[^}]*"address":"([^"]+)"/.exec(member.logTail(100))?.[1];
    try {
      await member.until(address, 'readiness', 30_000);
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return new RealEtcd(cluster, address()!);
  }

  /** Shuts down gracefully. Files outside its temporary directory are kept. */
  async shutDown(): Promise<void> {
    await this.#cluster.members[0]?.stop('SIGTERM');
    this.stop();
  }

  stop(): void {
    this.#cluster.kill();
    rmSync(this.#cluster.directory, { recursive: true, force: true });
  }
}

/** A single real etcd for comparison tests, on free ports and in a temporary directory. */

import { rmSync } from 'node:fs';
import type { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { startEtcd } from './etcd-cluster.ts';
import { anyEtcd } from './etcd-programs.ts';

/** Whether any version of etcd is available. */
export const etcdInstalled: boolean = anyEtcd !== undefined;

export class RealEtcd {
  /** `host:port` of its client port. */
  readonly address: string;
  readonly #cluster: ProcessCluster;

  private constructor(cluster: ProcessCluster) {
    this.address = cluster.endpoints[0] as string;
    this.#cluster = cluster;
  }

  get port(): number {
    return Number(this.address.split(':').pop());
  }

  /** Resolves when it serves. */
  static async start(extraFlags: Readonly<Record<string, string>> = {}): Promise<RealEtcd> {
    const flags = Object.entries(extraFlags).map(([flag, value]) => `--${flag}=${value}`);
    return new RealEtcd((await startEtcd(flags, 1)).cluster);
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

/** A `FileCluster` that ends with the test. */
import { onTestFinished } from 'vitest';
import { tempDir } from '../../support/temp.ts';
import { FileCluster } from './file-cluster.ts';

/** Starts no member. */
export async function createCluster(names?: string[], ...initFlags: string[]): Promise<FileCluster> {
  const cluster = await FileCluster.create(tempDir('leasehold-file-'), names, ...initFlags);
  onTestFinished(() => cluster.stop());
  return cluster;
}

export async function startCluster(flags: readonly string[] = []): Promise<FileCluster> {
  const cluster = await createCluster();
  await cluster.startAll(flags);
  return cluster;
}

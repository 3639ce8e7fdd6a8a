/** Ensures that a benchmark's clusters are stopped when it ends or is interrupted. */

interface Stoppable {
  stop(): Promise<unknown>;
}

/** Starts the clusters in turn, and stops them after the work. */
export async function withClusters<Cluster extends Stoppable, T>(
  starts: readonly (() => Promise<Cluster>)[],
  work: (...clusters: NoInfer<Cluster>[]) => Promise<T>,
): Promise<T> {
  const clusters: Cluster[] = [];
  const starting = (async (): Promise<void> => {
    for (const start of starts) clusters.push(await start());
  })();
  const stop = async (): Promise<void> => {
    // A cluster that is starting has processes already.
    await starting.catch(() => undefined);
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  };
  const onInterrupt = (): void => void stop().then(() => process.exit(130));
  process.once('SIGINT', onInterrupt);
  try {
    await starting;
    return await work(...clusters);
  } finally {
    process.off('SIGINT', onInterrupt);
    await stop();
  }
}

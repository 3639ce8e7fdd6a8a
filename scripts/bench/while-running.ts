/** Ends a benchmark's clusters with it, also on Ctrl-C. */

interface Running {
  stop(): Promise<unknown>;
}

/** Starts the clusters in turn, and stops them after the work. */
export async function whileRunning<Cluster extends Running, T>(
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
  const interrupted = (): void => void stop().then(() => process.exit(130));
  process.once('SIGINT', interrupted);
  try {
    await starting;
    return await work(...clusters);
  } finally {
    process.off('SIGINT', interrupted);
    await stop();
  }
}

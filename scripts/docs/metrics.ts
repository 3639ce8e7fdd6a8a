/** The metrics reference, from a scrape of a real member, so that it covers metrics wherever they are registered. */
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { code, prose, type Sections, table } from './markdown.ts';

export async function metricSections(): Promise<Sections> {
  const page = await scrape();
  const matching = (names: RegExp): string => {
    const rows = [...page.matchAll(/^# HELP (\w+) (.*)\n# TYPE \1 (\w+)$/gm)].flatMap(
      ([, name = '', help = '', type = '']) => (names.test(name) ? [[code(name), type, prose(help)]] : []),
    );
    return table(['Metric', 'Type', 'Description'], rows.sort());
  };
  return {
    'own metrics': matching(/^(?!(etcd|grpc|os|nodejs|process)_)/),
    'etcd metrics': matching(/^(etcd|grpc|os)_/),
  };
}

async function scrape(): Promise<string> {
  const cluster = await ProcessCluster.start({ members: 1, proxied: false });
  try {
    await cluster.ready(60_000);
    return await (await fetch(`http://${cluster.endpoints[0]}/metrics`)).text();
  } finally {
    await cluster.stop();
  }
}

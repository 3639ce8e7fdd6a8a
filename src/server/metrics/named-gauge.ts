/**
 * A gauge about things that users have named, such as jobs. An alert must say whose and which one it is, but a name is
 * part of a key, and /metrics needs no user. So every scraper gets the team, and only one that may read the key gets
 * the name. Series that differ only in a hidden name are added up.
 */

/** What a request for /metrics may learn about keys. */
export interface Scraper {
  /** Empty if the key is in no team's namespace. */
  teamOf(key: Uint8Array): string;
  mayRead(key: Uint8Array): boolean;
}

export interface NamedSeries {
  /** A key that contains the name. */
  readonly key: Uint8Array;
  /** With its namespace. */
  readonly name: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly value: number;
}

interface Series {
  readonly labels: Readonly<Record<string, string>>;
  value: number;
}

/** Users choose the names, so these bound the page. Further names are hidden. */
export const namesMax = 500;
const nameLengthMax = 200;
const anonymous: Scraper = { teamOf: () => '', mayRead: () => false };

/** Has the labels `team` and `name`, besides those of its series. */
export class NamedGauge {
  readonly name: string;
  readonly #help: string;
  readonly #series: () => readonly NamedSeries[];

  constructor(name: string, help: string, series: () => readonly NamedSeries[]) {
    this.name = name;
    this.#help = `${help} The label name is empty unless the scraper may read it.`;
    this.#series = series;
  }

  async get(scraper = anonymous): Promise<{ name: string; help: string; type: string; values: readonly Series[] }> {
    const byLabels = new Map<string, Series>();
    let namesLeft = namesMax;
    for (const { key, name, labels: own, value } of this.#series()) {
      const isShown = namesLeft > 0 && scraper.mayRead(key);
      if (isShown) namesLeft--;
      const labels = { name: isShown ? name.slice(0, nameLengthMax) : '', ...own, team: scraper.teamOf(key) };
      byLabels.getOrInsert(JSON.stringify(labels), { labels, value: 0 }).value += value;
    }
    return { name: this.name, help: this.#help, type: 'gauge', values: [...byLabels.values()] };
  }
}

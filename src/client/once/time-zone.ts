/** The offsets of a time zone. They come from `Intl`, because some builds of Node.js lack `Temporal`. */

/** A formatter is slow to create and large, so all schedules in a zone share one. */
const zones = new Map<string, TimeZone>();
/** A name can be spelled in upper and lower case at will, so there is no end to the names. */
const zonesMax = 1_024;
const dayMs = 86_400_000;
const daysMax = 64;

export class TimeZone {
  /** The canonical name. */
  readonly name: string;
  readonly #format: Intl.DateTimeFormat;
  /** The offsets at the start of recently used days, by the day's number in UTC. The formatter is slow to ask. */
  readonly #offsetsMs = new Map<number, number>();

  /** Like the constructor, but may return an object that others use too. */
  static of(name: string): TimeZone {
    if (zones.size >= zonesMax) zones.clear();
    return zones.getOrInsertComputed(name, () => new TimeZone(name));
  }

  /** Throws a `RangeError` if the name is unknown. */
  constructor(name: string) {
    this.#format = new Intl.DateTimeFormat('en', { timeZone: name, timeZoneName: 'longOffset' });
    this.name = this.#format.resolvedOptions().timeZone;
  }

  /** How far the zone's clocks are ahead of UTC at this instant. No zone changes its clocks twice in a day. */
  offsetMs(atMs: number): number {
    const day = Math.floor(atMs / dayMs);
    const offsetMs = this.#offsetOfDayMs(day);
    return offsetMs === this.#offsetOfDayMs(day + 1) ? offsetMs : this.#findOffsetMs(atMs);
  }

  #offsetOfDayMs(day: number): number {
    if (this.#offsetsMs.size > daysMax) this.#offsetsMs.clear();
    return this.#offsetsMs.getOrInsertComputed(day, () => this.#findOffsetMs(day * dayMs));
  }

  #findOffsetMs(atMs: number): number {
    // "GMT-03:30", with seconds for some early dates, or only "GMT".
    const text = this.#format.formatToParts(atMs).find(({ type }) => type === 'timeZoneName')?.value ?? '';
    const [hours = 0, minutes = 0, seconds = 0] = text.match(/\d+/g)?.map(Number) ?? [];
    return (text.includes('-') ? -1_000 : 1_000) * (hours * 3_600 + minutes * 60 + seconds);
  }

  /**
   * When the clocks change after `fromMs` and up to `toMs`. Both are whole seconds, and at most a day apart.
   */
  changeMs(fromMs: number, toMs: number): number | undefined {
    const offsetMs = this.offsetMs(fromMs);
    if (this.offsetMs(toMs) === offsetMs) return undefined;
    let [lowMs, highMs] = [fromMs, toMs];
    while (highMs - lowMs > 1_000) {
      const middleMs = Math.floor((lowMs + highMs) / 2_000) * 1_000;
      if (this.offsetMs(middleMs) === offsetMs) lowMs = middleMs;
      else highMs = middleMs;
    }
    return highMs;
  }
}

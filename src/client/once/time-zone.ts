/** The offsets of a time zone. They come from `Intl`, because some builds of Node.js lack `Temporal`. */

/** A formatter is slow to create and large, so all schedules in a zone share one. */
const formats = new Map<string, Intl.DateTimeFormat>();

export class TimeZone {
  /** The canonical name. */
  readonly name: string;
  readonly #format: Intl.DateTimeFormat;

  /** Throws a `RangeError` if the name is unknown. */
  constructor(name: string) {
    const format = formats.get(name) ?? new Intl.DateTimeFormat('en', { timeZone: name, timeZoneName: 'longOffset' });
    this.name = format.resolvedOptions().timeZone;
    this.#format = formats.get(this.name) ?? format;
    formats.set(this.name, this.#format);
  }

  /** How far the zone's clocks are ahead of UTC at this instant. */
  offsetMs(atMs: number): number {
    // "GMT-03:30", with seconds for some early dates, or only "GMT".
    const text = this.#format.formatToParts(atMs).find(({ type }) => type === 'timeZoneName')?.value ?? '';
    const [hours = 0, minutes = 0, seconds = 0] = text.match(/\d+/g)?.map(Number) ?? [];
    return (text.includes('-') ? -1_000 : 1_000) * (hours * 3_600 + minutes * 60 + seconds);
  }

  /**
   * When the clocks change after `fromMs` and up to `toMs`. Both are whole seconds, and at most a day apart: no zone
   * changes its clocks twice in a day.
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

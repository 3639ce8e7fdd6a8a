/** Finds scheduled times by reading a zone's clock at every quarter of an hour, without the client's code or croner. */

export interface LocalTime {
  readonly day: number;
  readonly hour: number;
  readonly minute: number;
}

const quarterMs = 900_000;
const readings = new Map<string, number>();

/** What the zone's clocks show, as if it were a time in UTC. */
function clockReader(timeZone: string): (ms: number) => number {
  const format = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'medium' });
  return (ms) =>
    readings.getOrInsertComputed(timeZone + ms, () => Date.parse(`${format.format(ms).replace(' ', 'T')}Z`));
}

/**
 * The instants in (fromMs, toMs] at which the clocks first reach or pass a matching local time; with `followsClocks`,
 * those at which they show one. The bounds and all local times must be whole quarters of an hour.
 */
export function scheduledTimes(
  timeZone: string,
  matches: (time: LocalTime) => boolean,
  [fromMs, toMs]: readonly [number, number],
  followsClocks = false,
): number[] {
  const [read, found] = [clockReader(timeZone), [] as number[]];
  const matchesAt = (localMs: number): boolean => {
    const date = new Date(localMs);
    return matches({ day: date.getUTCDate(), hour: date.getUTCHours(), minute: date.getUTCMinutes() });
  };
  for (let ms = fromMs + quarterMs, reachedMs = read(fromMs); ms <= toMs; ms += quarterMs) {
    let isDue = false;
    for (; reachedMs < read(ms); reachedMs += quarterMs) isDue ||= matchesAt(reachedMs + quarterMs);
    if (followsClocks ? matchesAt(read(ms)) : isDue) found.push(ms);
  }
  return found;
}

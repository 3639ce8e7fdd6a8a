/** Finds out whether this host's scheduler, such as cron, may follow another time than UTC. */
import { readFileSync } from 'node:fs';

const monthMs = 30 * 86_400_000;
/** A POSIX rule with an offset or with summer time, such as `CST-8` or `GMT0BST,M3.5.0/1,M10.5.0`. */
const ruleUnlessUtc = /^(<[^>]*>|[a-z]{3,})[+-]?(?![0:]+$)\d/i;

/** Names this host's time zone for a message, if it differs from UTC within a year of `nowMs`. */
export function hostZoneUnlessUtc(nowMs: number): string | undefined {
  const unnamed = 'a name such as Europe/Berlin';
  for (let month = 0; month <= 12; month++) {
    if (new Date(nowMs + month * monthMs).getTimezoneOffset() === 0) continue;
    return new Intl.DateTimeFormat().resolvedOptions().timeZone ?? unnamed;
  }
  return ruleUnlessUtc.test(systemRule()) ? unnamed : undefined;
}

/**
 * Node.js knows zones by name. It assumes UTC for most rules in `TZ`, and if another zone's file is mounted over
 * `/etc/localtime`, as is common in containers. Other programs follow the rule, which is also that file's last line.
 */
function systemRule(): string {
  const setting = process.env['TZ']?.replace(/^:/, '') ?? '/etc/localtime';
  if (!setting.startsWith('/')) return setting;
  try {
    return readFileSync(setting, 'latin1').trimEnd().split('\n').at(-1) ?? '';
  } catch {
    // Without the file, other programs use UTC too.
    return '';
  }
}

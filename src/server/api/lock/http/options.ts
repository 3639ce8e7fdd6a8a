/** Validates the request of Acquire, and fills in its defaults. */
import { parseDurationMs } from '../../../../base/argv.ts';
import { encodeIdentity } from '../../../../client/listing/identity.ts';
import { parseTeamUser, teamNamespace } from '../../../../proto/team.ts';
import type { CallContext } from '../../call-context.ts';
import type { Member } from '../../member.ts';
import { detailedError } from '../../wire/errors.ts';
import type { Message } from '../../wire/messages.ts';

export const lockNameBytesMax = 1_024;
const defaultTtlMs = 15_000;
/** After a recovery, all locks wait for the longest TTL that any has had. */
export const lockTtlHoursMax = 24;
/** Limits how long the member renews the key of a caller that has vanished without closing its connection. */
export const lockWaitHoursMax = 1;
/** Longer text is no duration, and is not parsed. */
const durationCharsMax = 32;

export interface AcquireOptions {
  /** With the prefix of the caller's team. */
  readonly name: Uint8Array;
  /** The value of the key, which identifies the caller. */
  readonly value: Uint8Array;
  readonly ttlMs: number;
  readonly waitMs: number;
}

/** Throws `RpcError`. */
export function parseAcquireOptions(
  { name, ttl, wait, label }: Message<'AcquireRequest'>,
  { caller, peer }: CallContext,
  { options: { minTtlSeconds } }: Member,
): AcquireOptions {
  if (name === '' || Buffer.byteLength(name) > lockNameBytesMax) {
    throw detailedError(
      'badLockRequest',
      `"name" must be text of 1 to ${lockNameBytesMax} bytes, such as "invoice/42"`,
    );
  }
  const user = parseTeamUser(caller?.user);
  return {
    name: Buffer.from(user === undefined ? name : teamNamespace(user.team) + name),
    value: encodeIdentity({ host: peer.replace(/:[^:]*$/, ''), pid: 0, label: label === '' ? undefined : label }),
    ttlMs:
      ttl === ''
        ? Math.max(defaultTtlMs, minTtlSeconds * 1_000)
        : parseDuration('ttl', ttl, minTtlSeconds, lockTtlHoursMax),
    waitMs: wait === '' ? 0 : parseDuration('wait', wait, 0, lockWaitHoursMax),
  };
}

function parseDuration(field: string, text: string, secondsMin: number, hoursMax: number): number {
  const ms = text.length > durationCharsMax ? undefined : parseDurationMs(text);
  if (ms !== undefined && ms >= secondsMin * 1_000 && ms <= hoursMax * 3_600_000) return Math.ceil(ms);
  const form = `a duration with a unit, from "${secondsMin}s" to "${hoursMax}h", such as "30s" or "2m"`;
  throw detailedError('badLockRequest', `"${field}" must be ${form}`);
}

/** The value of a lock's key: a JSON object that identifies the process that holds or awaits the lock. */
import { escapeControls } from './escape.ts';

export interface Identity {
  readonly host?: string | undefined;
  /** 0 for an HTTP lock, whose `host` is the address that its member saw. */
  readonly pid?: number | undefined;
  readonly label?: string | undefined;
  /** The slot that the holder of a semaphore has claimed. */
  readonly slot?: number | undefined;
  /** The holder could not renew its lease in time, and is about to delete the key. */
  readonly lost?: boolean;
  /** The holder has exceeded this maximum hold time, and is about to delete the key. */
  readonly maxHoldMs?: number | undefined;
  /** This process is about to delete the key with `unlock`. */
  readonly unlockedBy?: string | undefined;
}

/** Distinguishes an identity from an election's value with similar fields. */
const client = 'leasehold';
export const labelLengthMax = 200;
const utf8Encoder = new TextEncoder();
const utf8Decoder = new TextDecoder();

export function encodeIdentity({ label, ...rest }: Identity): Uint8Array {
  const text = typeof label === 'string' ? label.slice(0, labelLengthMax) : undefined;
  return utf8Encoder.encode(JSON.stringify({ client, ...rest, label: text }));
}

/** Any other value, such as that of an election's candidate, becomes the label. */
export function decodeIdentity(value: Uint8Array): Identity {
  if (value.length === 0) return {};
  const text = utf8Decoder.decode(value);
  const { client: writer, host, pid, label, slot, lost, maxHoldMs, unlockedBy } = parseObject(text);
  if (writer !== client || typeof host !== 'string' || typeof pid !== 'number') {
    return { label: text.slice(0, labelLengthMax) };
  }
  return {
    host: host.slice(0, labelLengthMax),
    pid,
    label: typeof label === 'string' ? label.slice(0, labelLengthMax) : undefined,
    lost: lost === true,
    ...(typeof slot === 'number' && { slot }),
    ...(typeof maxHoldMs === 'number' && { maxHoldMs }),
    ...(typeof unlockedBy === 'string' && { unlockedBy: unlockedBy.slice(0, labelLengthMax) }),
  };
}

function parseObject(text: string): Readonly<Record<string, unknown>> {
  try {
    return text.startsWith('{') ? JSON.parse(text) : {};
  } catch {
    return {};
  }
}

/** Returns one line, such as `web-1 pid 812 (order 42)`. It is empty if nothing is known. */
export function formatIdentity({ host, pid, label = '', slot }: Identity): string {
  const details = `${label === '' ? '' : ` (${label})`}${slot === undefined ? '' : `, slot ${slot}`}`;
  return escapeControls(host === undefined ? label : `${host}${pid === 0 ? '' : ` pid ${pid}`}${details}`);
}

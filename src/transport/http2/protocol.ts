/** HTTP/2 constants (RFC 9113 §6, §6.5.2, §7), and the connection error. */

export const frameTypes = {
  data: 0,
  headers: 1,
  priority: 2,
  resetStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const flags = { none: 0, ack: 0x1, endStream: 0x1, endHeaders: 0x4, padded: 0x8, priority: 0x20 } as const;

export const settingIds = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

export const errorCodes = {
  noError: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  cancel: 8,
  compression: 9,
  enhanceYourCalm: 11,
} as const;

/** The first bytes that a client sends. */
export const preface = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
export const frameHeaderBytes = 9;
/** The default SETTINGS_MAX_FRAME_SIZE. The server neither accepts nor sends larger payloads. */
export const framePayloadBytesMax = 16_384;
export const windowBytesDefault = 65_535;
/** The largest window, and the largest stream id. */
export const int31Max = 2 ** 31 - 1;
/** Size of a decoder's header table, unless settings change it. */
export const headerTableBytesDefault = 4_096;

/** Ends the connection with GOAWAY and this code. Thrown while bytes are read; carries no stack. */
export class ConnectionError extends Error {
  override readonly name = 'ConnectionError';
  readonly code: number;

  constructor(code: number, text: string) {
    const depth = Error.stackTraceLimit;
    Error.stackTraceLimit = 0;
    super(text);
    Error.stackTraceLimit = depth;
    this.code = code;
  }
}

export function protocolError(text: string): ConnectionError {
  return new ConnectionError(errorCodes.protocol, text);
}

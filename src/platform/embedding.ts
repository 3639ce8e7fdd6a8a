/** The link between an embedded member's process and its application (`src/embed`), over Node's IPC channel. */
import { rmSync } from 'node:fs';

/** Set for an embedded member: a temporary directory to delete if the application ends first, or else empty. */
export const embeddedVariable = 'EMBEDDED_LEASEHOLD';

export interface ReadyMessage {
  readonly clientUrls: readonly string[];
}

/** If this member is embedded, ends it with its application. Returns a function that reports that it serves clients. */
export function attachToApplication(): ((message: ReadyMessage) => void) | undefined {
  const tempDir = process.env[embeddedVariable];
  if (tempDir === undefined || process.send === undefined) return undefined;
  // A graceful shutdown would keep the ports and the directory from an application that is restarted at once.
  const kill = (): void => {
    try {
      if (tempDir !== '') rmSync(tempDir, { recursive: true, force: true, maxRetries: 3 });
    } finally {
      process.kill(process.pid, 'SIGKILL');
    }
  };
  if (!process.connected) kill();
  process.on('disconnect', kill);
  process.channel?.unref();
  return (message) => void process.send?.(message, () => {});
}

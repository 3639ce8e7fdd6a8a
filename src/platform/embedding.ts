/** The link between an embedded member's process and its application (`src/embed`), over Node's IPC channel. */
import { rmSync } from 'node:fs';

/** Set for an embedded member: a JSON array of the temporary directories to delete if the application ends first. */
export const embeddedVariable = 'EMBEDDED_LEASEHOLD';

/** PM2 and nodemon send these to all descendants of an application, which needs its member to release its locks. */
export const applicationSignals: readonly NodeJS.Signals[] = ['SIGINT', 'SIGUSR2'];

/** Asks a member that serves clients whether it leads. */
export const leaderQuery = 'leader?';

/** What a member sends to its application. */
export type MemberMessage =
  | { readonly type: 'ready'; readonly clientUrls: readonly string[] }
  | { readonly type: 'leadership'; readonly isLeader: boolean };

type ReportReady = (clientUrls: readonly string[], confirmLeadership: () => Promise<boolean>) => void;

/** If this member is embedded, ends it with its application. Returns a function that reports that it serves clients. */
export function attachToApplication(): ReportReady | undefined {
  const text = process.env[embeddedVariable];
  if (text === undefined || process.send === undefined) return undefined;
  const tempDirs = JSON.parse(text) as string[];
  // A graceful shutdown would keep the ports and the directory from an application that is restarted at once.
  const kill = (): void => {
    try {
      for (const path of tempDirs) rmSync(path, { recursive: true, force: true, maxRetries: 3 });
    } finally {
      process.kill(process.pid, 'SIGKILL');
    }
  };
  if (!process.connected) kill();
  process.on('disconnect', kill);
  process.channel?.unref();
  const send = (message: MemberMessage): void => void process.send?.(message, () => {});
  let confirm: (() => Promise<boolean>) | undefined;
  process.on('message', (message) => {
    if (message === leaderQuery) void confirm?.().then((isLeader) => send({ type: 'leadership', isLeader }));
  });
  return (clientUrls, confirmLeadership) => {
    confirm = confirmLeadership;
    send({ type: 'ready', clientUrls });
  };
}

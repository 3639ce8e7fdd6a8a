/** The types and helpers shared by the Unix and Windows implementations of a process tree. */

/** Identifies a tree. It can be passed to another process. */
export interface TreeId {
  /** A random name. On Unix, descendants inherit it in their environment, which identifies even orphans. */
  readonly name: string;
  /** The process that starts the command. It is not part of the tree. */
  readonly owner: number;
  /** The PID of the leader of the Unix session (`setsid`) created for the command, if any. It is part of the tree. */
  readonly leader?: number | undefined;
  /** The command's PID; undefined until it has started. */
  readonly root?: number | undefined;
  /** The Unix time (`Date.now()`) just before the command started. */
  readonly startedMs?: number;
}

export interface TreeMember {
  readonly pid: number;
  /** Whether it has left the command's Unix session. */
  readonly isDaemon: boolean;
  /** The PID of its parent, on Unix. */
  readonly parent?: number | undefined;
  /** Whether it is in the Unix process group of the tree's owner. */
  readonly isInOwnerGroup?: boolean;
}

/** What a signal does to a process. `caught` means that it runs a handler. */
export type SignalAction = 'default' | 'ignored' | 'caught';

/** A command and all its descendants. Implemented by `UnixProcessTree` and `WindowsProcessTree`. */
export interface ProcessTree {
  /** Finds the processes that are running now. */
  scan(): readonly TreeMember[];
  /** Asks the processes of the last scan to exit. Absent on Windows, which has no equivalent of SIGTERM. */
  terminate?(): void;
  /** Sends a stop signal to one process of the last scan. Absent on Windows too. */
  signal?(pid: number, signal: NodeJS.Signals): void;
  /** What a stop signal would do to a process now. Only Linux tells. */
  signalAction?(pid: number, signal: NodeJS.Signals): SignalAction | undefined;
  /** Kills the processes of the last scan. */
  kill(): void;
}

/** Sends a signal, and returns whether the target exists. Signal 0 only checks. */
export function signalPid(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/**
 * A process tree on Unix. A process group is not enough: a command on a terminal must stay in its caller's group, and
 * programs such as `timeout` and `setsid` leave theirs. A process is a member of the tree if its parent is, if a member
 * created its Unix session, if its environment contains the tree's random name, or if an earlier scan found it.
 */
import { type ProcessInfo, readProcessTable, readSignalAction } from './process-table.ts';
import { type ProcessTree, signalPid, type TreeId, type TreeMember } from './process-tree-contract.ts';

export class UnixProcessTree implements ProcessTree {
  readonly signalAction = readSignalAction;
  readonly #id: TreeId;
  readonly #readTable: typeof readProcessTable;
  /** The process that started the command. */
  #owner: ProcessInfo | undefined;
  /** Members by PID, oldest first. Before the first scan, only the command and its session leader are known. */
  #members = new Map<number, Partial<ProcessInfo>>();
  /** Sessions that members created. An empty one is dropped, because its ID can be reused. */
  #sessions = new Set<number>();
  /**
   * Sessions that the last scan dropped. A session can look empty if its last process forks and exits during a scan, so
   * the next scan checks again.
   */
  #droppedSessions: readonly number[] = [];

  constructor(id: TreeId, readTable: typeof readProcessTable = readProcessTable) {
    this.#id = id;
    this.#readTable = readTable;
    for (const pid of [id.leader, id.root]) {
      if (pid === undefined) continue;
      this.#members.set(pid, {});
      this.#sessions.add(pid);
    }
  }

  scan(): readonly TreeMember[] {
    try {
      this.#update(this.#readTable());
    } catch {
      // For example, `ps` cannot start at the process limit. The known members can still be stopped.
      for (const pid of this.#members.keys()) if (!signalPid(pid, 0)) this.#members.delete(pid);
    }
    const commandSessions = [undefined, this.#id.leader, this.#id.root, this.#owner?.session];
    return [...this.#members].map(([pid, { parent, group, session }]) => ({
      pid,
      parent,
      isDaemon: !commandSessions.includes(session),
      isInOwnerGroup: group !== undefined && group === this.#owner?.group,
    }));
  }

  terminate(): void {
    for (const target of this.#targets()) this.signal(target, 'SIGTERM');
  }

  signal(pid: number, signal: NodeJS.Signals): void {
    signalPid(pid, signal);
    // A stopped process handles the signal only once it continues.
    signalPid(pid, 'SIGCONT');
  }

  kill(): void {
    for (const target of this.#targets()) signalPid(target, 'SIGKILL');
  }

  /** Covers each process once. Whole groups are preferred, because they include children created since the scan. */
  #targets(): ReadonlySet<number> {
    const targets = [...this.#members].map(([pid, { group = 0, session = 0 }]) =>
      group > 1 && this.#sessions.has(session) ? -group : pid,
    );
    return new Set(targets);
  }

  #update(table: readonly ProcessInfo[]): void {
    this.#owner ??= table.find(({ pid }) => pid === this.#id.owner);
    // The ID of a session is reused only after the session has ended.
    for (const each of table) if (!this.#isKnown(each)) this.#sessions.delete(each.pid);
    const previousSessions = [...this.#sessions];
    for (const session of this.#droppedSessions) {
      if (!table.some(({ pid }) => pid === session)) this.#sessions.add(session);
    }
    const candidates = table.toSorted((a, b) => a.started - b.started);
    const found = new Set(candidates.filter((each) => this.#isMember(each)));
    // The iteration includes the processes that it adds.
    for (const { pid } of found) {
      for (const each of candidates) if (each.parent === pid || each.session === pid) found.add(each);
    }
    const members = candidates.filter((each) => found.has(each));
    const inOwnSession = members.filter(({ pid, session }) => pid === session || this.#sessions.has(session));
    this.#sessions = new Set(inOwnSession.map(({ session }) => session));
    this.#members = new Map(members.map((each) => [each.pid, each]));
    // The command may create a session and exit before the next scan.
    const { root } = this.#id;
    if (root !== undefined && this.#members.has(root)) this.#sessions.add(root);
    this.#droppedSessions = previousSessions.filter((session) => !this.#sessions.has(session));
  }

  #isKnown({ pid, started }: ProcessInfo): boolean {
    const known = this.#members.get(pid);
    return known !== undefined && (known.started ?? started) === started;
  }

  #isMember(info: ProcessInfo): boolean {
    const { session, started, environment } = info;
    if (this.#isKnown(info) || this.#sessions.has(session)) return true;
    // Reading an environment is slow, and a process older than the one that started the command cannot have inherited
    // the name.
    return started >= (this.#owner?.started ?? 0) && environment().includes(this.#id.name);
  }
}

/** The type of a command, and the context it runs in: arguments, flags, connections and output. */
import { type Suggestion, suggest } from '../../base/shell.ts';
import type { Client } from '../../client/client.ts';
import type { CallPlan, CallSettings } from '../../client/transport/calls.ts';
import type { CallName } from '../../client/wire/calls.ts';
import type { RequestOf, ResponseOf } from '../../client/wire/codec.ts';
import type { SecurityOptions } from './endpoints.ts';
import { badArgs } from './exit.ts';
import type { Flag } from './flags.ts';
import type { Environment, FlagValues } from './global-flags.ts';
import { parseInt64 } from './output/go-format.ts';
import type { Output, OutputKind, Sink } from './output/output.ts';
import type { ScreenSize, Style } from './output/style.ts';

/** Everything that a command may use. `createContext` in leasectl.ts implements it. */
export interface Context {
  readonly args: readonly string[];
  /** The part of `args` after `--`: a program to run, and its arguments. */
  readonly childArgv: readonly string[];
  /** The values of the command's flags and of the global flags. */
  readonly values: FlagValues;
  readonly sink: Sink;
  /** Prints in the chosen format. The first access throws if the command cannot print in it. */
  readonly output: Output;
  /** A client for all endpoints. */
  client(): Promise<Client>;
  /** Opens a client for other endpoints, which is closed after the command. `security` overrides the global flags. */
  clientFor(endpoints: readonly string[], security?: SecurityOptions): Promise<Client>;
  /** Sends one request to any available endpoint. */
  call<N extends CallName>(
    name: N,
    request: RequestOf<N>,
    plan: RetryPlan,
    settings?: CallSettings,
  ): Promise<ResponseOf<N>>;
  /** Sends a `localRead` request to one endpoint. */
  readFrom<N extends CallName>(endpoint: string, name: N, request: RequestOf<N>): Promise<ResponseOf<N>>;
  /** The endpoints as given; with `--cluster`, those that the members report. */
  endpoints(): Promise<readonly string[]>;
  /** All of standard input; empty on a terminal. */
  input(): Promise<Uint8Array>;
  /** Lines of standard input, as they arrive. */
  lines(): AsyncIterableIterator<string>;
  /** Prompts for a secret without echoing it. */
  promptSecret(prompt: string): Promise<string>;
  /** Fires when the user interrupts the command. Its reason is the name of the signal. */
  readonly interrupted: AbortSignal;
  /**
   * From now on, every stop signal fires `interrupted` instead of ending the process: also SIGHUP, SIGQUIT and repeated
   * signals.
   */
  trapStopSignals(): void;
  /** Call it when the command of `lock` or `once` starts. That command then decides the status after a stop signal. */
  onJobStart(): void;
  readonly isStderrTerminal: boolean;
  /** Returns the current size of the terminal. Undefined if stdout is not a terminal. */
  readonly screenSize: (() => ScreenSize) | undefined;
  /** Colours and line width of stdout. */
  readonly style: Style;
  readonly env: Environment;
}

/** Commands under one heading of help. */
export interface CommandGroup {
  readonly title: string;
  readonly commands: readonly Command[];
}

/** When a request may be retried: `read` and `repeatable` always, `once` only if it cannot have been applied. */
export type RetryPlan = CallPlan['kind'] | CallPlan;

/** A read that a member serves from its own state, even if it has no leader. */
export const localRead: CallPlan = { kind: 'read', withoutLeader: true };

export interface Command {
  /** The full name, such as `lease grant`. */
  readonly name: string;
  /** Arguments, as help shows them. */
  readonly usage?: string;
  readonly summary: string;
  /** A longer description for the command's help page. */
  readonly about?: string;
  /** Example command lines without `leasectl`, each with a description after a `#`. */
  readonly examples?: readonly string[];
  readonly flags?: readonly Flag[];
  /** Determines the supported output formats. The default is `responses`. */
  readonly prints?: OutputKind | ((values: FlagValues) => OutputKind);
  /** The name cannot be abbreviated, so that abbreviations of etcdctl's commands stay unambiguous. */
  readonly noAbbreviation?: true;
  /** The command handles interrupts itself, to clean up. */
  readonly handlesInterrupt?: true;
  run(context: Context): Promise<void>;
}

/** Parses a lease id, which users type in hexadecimal. */
export function parseLeaseId(text: string, errorPrefix = 'bad lease ID arg'): bigint {
  const parsed = parseInt64(text, 16);
  if (!parsed.ok) throw badArgs(`${errorPrefix} (${parsed.error}), expecting ID in Hex`);
  return parsed.value;
}

export function requireOneArgument({ args }: Context, message: string): string {
  const [text] = args;
  if (text === undefined || args.length !== 1) throw badArgs(message);
  return text;
}

/** Returns a quoted command for the same cluster and `--namespace`. A team's file supplies its default again. */
export function suggestCommand({ values }: Context, command: string, target: Suggestion = {}): string {
  const namespace = values.isGiven('namespace') ? values.text('namespace') : undefined;
  return suggest(command, { connection: values.connection, namespace, ...target });
}

/** The rest of a name that begins with the namespace, or else undefined. */
export function afterNamespace({ values }: Context, name: string): string | undefined {
  const namespace = values.text('namespace');
  return namespace !== '' && name.startsWith(namespace) ? name.slice(namespace.length) : undefined;
}

export function requireNoArguments({ args }: Context, message: string): void {
  if (args.length > 0) throw badArgs(message);
}

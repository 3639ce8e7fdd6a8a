/** The type of a command, and the context it runs in: arguments, flags, connections and output. */
import type { Client } from '../client/client.ts';
import type { CallPlan, CallSettings } from '../client/transport/calls.ts';
import type { RequestOf, ResponseOf } from '../client/wire/codec.ts';
import type { CallName } from '../client/wire/schema.ts';
import type { Caller } from './endpoints.ts';
import { badArgs } from './exit.ts';
import type { Flag } from './flags.ts';
import type { Environment, Values } from './global-flags.ts';
import { parseInt64 } from './go-text.ts';
import type { Output, Sink } from './output/answer.ts';
import type { Style } from './style.ts';

/** Everything that a command may use. */
export interface Context {
  readonly args: readonly string[];
  /** The part of `args` after `--`. */
  readonly program: readonly string[];
  readonly values: Values;
  readonly sink: Sink;
  /** Prints in the chosen format. The first access throws if the command cannot print in it. */
  readonly output: Output;
  /** A client for all endpoints. */
  client(): Promise<Client>;
  /** A client for other endpoints, also closed after the command. `as`: not who the global flags name. */
  clientOf(endpoints: readonly string[], as?: Caller): Promise<Client>;
  /** Makes one call, to any endpoint that answers. */
  call<N extends CallName>(name: N, request: RequestOf<N>, plan: Plan, settings?: CallSettings): Promise<ResponseOf<N>>;
  /** The endpoints as given; with `--cluster`, those that the members report. */
  endpoints(): Promise<readonly string[]>;
  /** All of standard input; empty on a terminal. */
  input(): Promise<Uint8Array>;
  /** Lines of standard input, as they arrive. */
  lines(): AsyncIterator<string>;
  /** Asks for a secret without echoing it. */
  secret(prompt: string): Promise<string>;
  /** Fires when the user interrupts the command. Its reason is the name of the signal. */
  readonly interrupted: AbortSignal;
  /** From now on, every stop signal fires `interrupted` instead of ending the process: also SIGHUP, SIGQUIT and repeated signals. */
  trapStopSignals(): void;
  /** Whether stderr is a terminal. */
  readonly isTerminal: boolean;
  /** Present size of the terminal on stdout; undefined if that is none. */
  readonly screenSize: (() => { readonly columns: number; readonly rows: number }) | undefined;
  /** Style of help on stdout. */
  readonly style: Style;
  /** The tool's environment variables. */
  readonly env: Environment;
}

/** Commands under one heading of help. */
export interface Group {
  readonly title: string;
  readonly commands: readonly Command[];
}

/** When a call may be retried; see `CallPlan`. */
export type Plan = CallPlan['kind'] | CallPlan;

type Printed = 'answers' | 'rows' | 'anything';

/** One command. */
export interface Command {
  /** Its words, such as `lease grant`. */
  readonly name: string;
  /** Arguments, as help shows them. */
  readonly usage: string;
  readonly summary: string;
  /** Further help. */
  readonly about?: string;
  /** Example command lines without `leasectl`, each with a description after a `#`. */
  readonly examples?: readonly string[];
  readonly flags: readonly Flag[];
  /** Kind of output, which limits the formats; `answers` by default. It may depend on flags. */
  readonly prints?: Printed | ((values: Values) => Printed);
  /** It has no short form: a word that is short for a command of etcdctl stays so. */
  readonly typedWhole?: true;
  /** The command handles interrupts itself, to clean up. */
  readonly endsItself?: true;
  run(context: Context): Promise<void>;
}

/** Parses a lease id, which users type in hexadecimal. */
export function leaseArgument(text: string, what = 'bad lease ID arg'): bigint {
  const parsed = parseInt64(text, 16);
  if (!parsed.ok) throw badArgs(`${what} (${parsed.why}), expecting ID in Hex`);
  return parsed.value;
}

/** Returns the command's single argument. */
export function onlyArgument({ args }: Context, mistake: string): string {
  const [text] = args;
  if (text === undefined || args.length !== 1) throw badArgs(mistake);
  return text;
}

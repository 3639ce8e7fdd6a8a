/**
 * leasectl, from command line to exit code. Does not use `process`: its program passes in everything. The client library is created when a
 * command first needs it.
 */
import { Client } from '../client/client.ts';
import { LeaseError } from '../client/errors.ts';
import type { Credentials } from '../client/transport/tokens.ts';
import { allCommands, groups, meant } from './commands.ts';
import type { Command, Context } from './context.ts';
import {
  type Caller,
  clientOptions,
  credentials,
  discoveredEndpoints,
  givenEndpoints,
  type ResolveServers,
} from './endpoints.ts';
import { errorText, reasonOf } from './errors.ts';
import { Exit, exitCodes } from './exit.ts';
import { type CommandLine, readLine } from './flags.ts';
import { type Environment, everywhere, Values } from './global-flags.ts';
import { commandHelp, familyHelp, overview } from './help.ts';
import { Output, type Sink } from './output/answer.ts';
import { type Style, styleOf } from './style.ts';
import { printReason, tlsOf, withCertificateErrors } from './tls.ts';
import { completed } from './tool-commands.ts';

/** The tool's environment. */
export interface World {
  readonly env: Environment;
  readonly sink: Sink;
  readonly interrupted: AbortSignal;
  /** As in `Context`. */
  trapStopSignals?(): void;
  /** All of standard input. */
  input(): Promise<Uint8Array>;
  /** Lines of standard input, as they arrive; by default taken from `input`. */
  lines?(): AsyncIterator<string>;
  /** Asks for a secret on the terminal, without echoing it. */
  secret?(prompt: string): Promise<string>;
  readonly resolveServers?: ResolveServers;
  /** Whether stdout and stderr are terminals. */
  readonly terminals?: { readonly out: boolean; readonly err: boolean };
  /** Width of the terminal, if there is one. */
  readonly columns?: number;
  /** As in `Context`. */
  readonly screenSize?: Context['screenSize'];
}

/** Runs one command line and returns its exit code. Never throws because of a user or a server. */
export async function leasectl(argv: readonly string[], world: World): Promise<number> {
  const { sink } = world;
  const clients: Client[] = [];
  try {
    if (argv[0] === '__complete') {
      sink.out(completed(argv.slice(1), allCommands));
      return exitCodes.ok;
    }
    const found = understand(argv, styleOf(isColoured(world), world.columns));
    if (typeof found === 'string') {
      sink.out(found);
      return exitCodes.ok;
    }
    const running = found.command.run(contextOf(found, world, clients));
    await (found.command.endsItself ? running : Promise.race([running, interruption(world.interrupted)]));
    return exitCodes.ok;
  } catch (error) {
    if (!(error instanceof Exit || error instanceof LeaseError)) throw error;
    const reason = error instanceof LeaseError ? reasonOf(error) : undefined;
    if (reason !== undefined) printReason(sink, reason);
    const text = error instanceof LeaseError ? errorText(error) : error.message;
    if (text !== '') sink.err(`Error: ${text}\n`);
    if (error instanceof Exit) return error.code;
    // etcdctl logs in before it starts a command.
    return error.code === 'auth_failed' ? exitCodes.badConnection : exitCodes.error;
  } finally {
    for (const client of clients) await client.close();
  }
}

/** Rejects when the user interrupts, whatever the command waits for. */
function interruption(interrupted: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    const end = (): void => reject(new Exit(exitCodes.interrupted, ''));
    if (interrupted.aborted) end();
    interrupted.addEventListener('abort', end);
  });
}

function isColoured({ env, terminals }: World): boolean {
  return terminals?.out === true && !env['NO_COLOR'] && env['TERM'] !== 'dumb';
}

interface Found extends CommandLine {
  readonly command: Command;
}

/** Finds the command and reads its flags, or returns the requested help. */
function understand(argv: readonly string[], style: Style): Found | string {
  const first = readLine(argv, [...everywhere, ...allCommands.flatMap(({ flags }) => flags)]);
  const asksForHelp = first.flags.get('help') === 'true' || first.args[0] === 'help';
  const words = first.args[0] === 'help' ? first.args.slice(1) : first.args;
  if (words.length === 0) return overview(groups, style);
  const found = meant(words);
  if ('family' in found) return familyHelp(found.family, allCommands, style);
  const { command } = found;
  if (asksForHelp) return commandHelp(command, style);
  const { flags, args, behindDashes } = readLine(argv, [...command.flags, ...everywhere]);
  const own = args.slice(found.words);
  return { command, flags, args: own, behindDashes: Math.min(own.length, behindDashes) };
}

function contextOf({ command, flags, args, behindDashes }: Found, world: World, clients: Client[]): Context {
  const values = new Values(command.flags, flags, world.env);
  const { sink, env, interrupted } = world;
  let output: Output | undefined;
  let shared: Promise<Client> | undefined;
  let auth: Promise<Credentials | undefined> | undefined;
  let given: Promise<readonly string[]> | undefined;
  const secret = (prompt: string): Promise<string> => {
    if (world.secret !== undefined) return world.secret(prompt);
    throw new Exit(exitCodes.badArgs, `${prompt.trim()} there is no terminal to ask on; give it with a flag`);
  };
  const who = (): Promise<Credentials | undefined> => {
    const [user, password, token] = [values.text('user'), values.text('password'), values.text('auth-jwt-token')];
    auth ??= credentials({ user, password, token }, secret);
    return auth;
  };
  const endpointList = async (): Promise<readonly string[]> => {
    if (values.text('discovery-srv') === '') return givenEndpoints(values);
    const found = await discoveredEndpoints(values, world.resolveServers ?? resolveServers);
    return found.length === 0 ? givenEndpoints(values) : found;
  };
  const open = async (endpoints: readonly string[], as?: Caller): Promise<Client> => {
    // Refuses a format that cannot print the answer, before any call.
    void context.output;
    const options = clientOptions(values, endpoints, as ?? { auth: await who(), tls: tlsOf(values) });
    const client = new Client(withCertificateErrors(options, sink));
    clients.push(client);
    return client;
  };
  const context: Context = {
    args,
    program: args.slice(args.length - behindDashes),
    values,
    sink,
    get output() {
      const style = { hex: values.isOn('hex'), valueOnly: values.isOn('print-value-only') };
      const prints = typeof command.prints === 'function' ? command.prints(values) : command.prints;
      output ??= new Output(sink, values.text('write-out'), style, prints ?? 'answers');
      return output;
    },
    client: () => {
      given ??= endpointList();
      shared ??= given.then((endpoints) => open(endpoints));
      return shared;
    },
    clientOf: open,
    call: async (name, request, plan, settings) => {
      const { core } = await context.client();
      return await core.calls.call(name, request, typeof plan === 'string' ? { kind: plan } : plan, settings);
    },
    endpoints: async () => {
      given ??= endpointList();
      if (!command.flags.some(({ name }) => name === 'cluster') || !values.isOn('cluster')) return await given;
      const { members } = await context.call('memberList', {}, { kind: 'read', withoutLeader: true });
      return members.flatMap(({ clientURLs }) => clientURLs);
    },
    input: () => world.input(),
    lines: () => world.lines?.() ?? linesOf(world.input()),
    secret,
    interrupted,
    trapStopSignals: () => world.trapStopSignals?.(),
    isTerminal: world.terminals?.err === true,
    screenSize: world.screenSize,
    style: styleOf(isColoured(world), world.columns),
    env,
  };
  return context;
}

async function resolveServers(name: string): ReturnType<ResolveServers> {
  const { resolveSrv } = await import('node:dns/promises');
  return await resolveSrv(name);
}

/** Complete lines; text after the last line end is dropped. */
async function* linesOf(input: Promise<Uint8Array>): AsyncGenerator<string, void, undefined> {
  yield* Buffer.from(await input)
    .toString()
    .split('\n')
    .slice(0, -1);
}

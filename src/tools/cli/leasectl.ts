/**
 * Runs leasectl from command line to exit code: finds the command, builds the `Context` that it runs in, and turns its
 * error into a message. The caller supplies the environment as a `Host`, so this file never uses `process`.
 */

import { onAbort } from '../../client/abort.ts';
import { Client } from '../../client/client.ts';
import { LeaseError } from '../../client/errors.ts';
import { escapeControls } from '../../client/listing/escape.ts';
import { teamOfCertificate } from '../../client/team.ts';
import type { Credentials } from '../../client/transport/tokens.ts';
import { teamNamespace } from '../../proto/team.ts';
import { allCommands, groups, resolveCommand } from './command-table.ts';
import { formatCompletions } from './completion.ts';
import { type Command, type Context, localRead } from './context.ts';
import {
  clientOptions,
  discoverEndpoints,
  parseEndpoints,
  type ResolveServers,
  resolveCredentials,
  type SecurityOptions,
} from './endpoints.ts';
import { badArgs, Exit, exitCodes, formatError, timeoutReason } from './exit.ts';
import { type CommandLine, parseCommandLine } from './flags.ts';
import { allGlobalFlags, FlagValues } from './global-flags.ts';
import { commandHelp, familyHelp, overviewHelp } from './help.ts';
import { Output } from './output/output.ts';
import { createStyle, type Style } from './output/style.ts';
import { loadSecurity, loadTlsOptions, printReason } from './tls.ts';

/** The part of a command's context that comes from the process. bin/main/leasectl.ts supplies it, except in tests. */
export interface Host
  extends Pick<Context, 'env' | 'sink' | 'interrupted' | 'input'>,
    Partial<Pick<Context, 'lines' | 'promptSecret' | 'trapStopSignals' | 'onJobStart' | 'screenSize'>> {
  readonly resolveServers?: ResolveServers;
  /** Called with the name of the command that is about to run. */
  readonly onCommand?: (name: string) => void;
  /** Whether stdout and stderr are terminals. */
  readonly terminals?: { readonly out: boolean; readonly err: boolean };
  /** Width of the terminal, if there is one. */
  readonly columns?: number;
}

/** Runs one command line and returns its exit code. Usage errors and server errors are printed, not thrown. */
export async function leasectl(argv: readonly string[], host: Host): Promise<number> {
  const { sink } = host;
  const clients: Client[] = [];
  try {
    const invocation = parseInvocation(argv, styleOf(host));
    if (typeof invocation === 'string') {
      sink.out(invocation);
    } else {
      host.onCommand?.(invocation.command.name);
      await runCommand(invocation.command, createContext(invocation, host, clients));
    }
    return exitCodes.ok;
  } catch (error) {
    if (!(error instanceof Exit || error instanceof LeaseError)) throw error;
    const reason = error instanceof LeaseError ? timeoutReason(error) : undefined;
    if (reason !== undefined) printReason(sink, reason);
    const text = error instanceof LeaseError ? formatError(error) : error.message;
    if (text !== '') sink.err(`Error: ${escapeControls(text, '\n\t')}\n`);
    if (error instanceof Exit) return error.code;
    // etcdctl authenticates while it connects, so it reports a failed login as a connection error.
    return error.code === 'auth_failed' ? exitCodes.badConnection : exitCodes.error;
  } finally {
    for (const client of clients) await client.close();
  }
}

/** Rejects as soon as the user interrupts, unless the command handles that itself. */
function runCommand(command: Command, context: Context): Promise<void> {
  const running = command.run(context);
  if (command.handlesInterrupt) return running;
  const interruption = new Promise<never>((_, reject) => {
    onAbort(context.interrupted, () => reject(new Exit(exitCodes.interrupted, '')));
  });
  return Promise.race([running, interruption]);
}

function styleOf({ env, terminals, columns }: Host): Style {
  return createStyle(terminals?.out === true && !env['NO_COLOR'] && env['TERM'] !== 'dumb', columns);
}

interface Invocation extends CommandLine {
  readonly command: Command;
}

/** Finds the command and reads its flags, or returns the requested help or completions. */
function parseInvocation(argv: readonly string[], style: Style): Invocation | string {
  if (argv[0] === '__complete') return formatCompletions(argv.slice(1), allCommands);
  if (argv.length === 1 && argv[0] === '--version') return parseInvocation(['version'], style);
  // The command is not known yet, so this first pass accepts the flags of all commands. One name, such as `--prefix`,
  // may be a switch of one command and take a value in another. Read as a switch, it is valid for both, so those lead.
  const allFlags = allCommands.flatMap(({ flags = [] }) => flags);
  const switches = allFlags.filter(({ kind }) => kind === 'switch');
  const firstPass = parseCommandLine(argv, [...allGlobalFlags, ...switches, ...allFlags]);
  const wantsHelp = firstPass.flags.get('help') === 'true' || firstPass.args[0] === 'help';
  const words = firstPass.args[0] === 'help' ? firstPass.args.slice(1) : firstPass.args;
  if (words.length === 0) return overviewHelp(groups, style);
  const match = resolveCommand(words);
  if ('family' in match) return familyHelp(match.family, allCommands, style);
  const { command } = match;
  if (wantsHelp) return commandHelp(command, style);
  const { flags, args, argsAfterDashes } = parseCommandLine(argv, [...(command.flags ?? []), ...allGlobalFlags]);
  const commandArgs = args.slice(match.wordCount);
  // `argsAfterDashes` counts the words after `--`. The command's name may be among them, and is not an argument.
  return { command, flags, args: commandArgs, argsAfterDashes: Math.min(commandArgs.length, argsAfterDashes) };
}

/** Returns the values of the flags. If the client's certificate is a team's, `--namespace` defaults to that team's. */
function readFlags({ flags: specs = [] }: Command, given: CommandLine['flags'], { env }: Host): FlagValues {
  const values = new FlagValues(specs, given, env);
  if (given.has('namespace') || !specs.some(({ name }) => name === 'namespace')) return values;
  const user = teamOfCertificate(loadTlsOptions(values)?.cert);
  if (user === undefined) return values;
  const defaultValue = teamNamespace(user.team);
  return new FlagValues(
    specs.map((flag) => (flag.name === 'namespace' ? { ...flag, defaultValue } : flag)),
    given,
    env,
  );
}

/**
 * The output, the credentials, the endpoints and the client are each created on first use, because many commands need
 * only some of them. Every client that is opened is added to `clients`, for the caller to close.
 */
function createContext({ command, flags, args, argsAfterDashes }: Invocation, host: Host, clients: Client[]): Context {
  const values = readFlags(command, flags, host);
  const { sink, env, interrupted } = host;
  let output: Output | undefined;
  let defaultClient: Promise<Client> | undefined;
  let auth: Promise<Credentials | undefined> | undefined;
  let configuredEndpoints: Promise<readonly string[]> | undefined;
  const promptSecret = (prompt: string): Promise<string> => {
    if (host.promptSecret !== undefined) return host.promptSecret(prompt);
    throw badArgs(`${prompt.trim()} cannot prompt without a terminal; pass it with a flag`);
  };
  const resolveEndpoints = async (): Promise<readonly string[]> => {
    if (values.text('discovery-srv') === '') return parseEndpoints(values);
    const found = await discoverEndpoints(
      values,
      host.resolveServers ?? (await import('node:dns/promises')).resolveSrv,
    );
    return found.length === 0 ? parseEndpoints(values) : found;
  };
  const openClient = async (endpoints: readonly string[], security?: SecurityOptions): Promise<Client> => {
    // This getter throws for an unsupported output format, which must happen before any request is sent.
    void context.output;
    if (security === undefined) {
      const [user, password, token] = [values.text('user'), values.text('password'), values.text('auth-jwt-token')];
      auth ??= resolveCredentials({ user, password, token }, promptSecret);
      security = { auth: await auth, ...loadSecurity(values, sink) };
    }
    const namespace = command.flags?.some(({ name }) => name === 'namespace') ? values.text('namespace') : '';
    const client = new Client({ ...clientOptions(values, endpoints, security, sink), ...(namespace && { namespace }) });
    clients.push(client);
    return client;
  };
  const context: Context = {
    args,
    childArgv: args.slice(args.length - argsAfterDashes),
    values,
    sink,
    get output() {
      const keyStyle = { hex: values.isOn('hex'), valueOnly: values.isOn('print-value-only') };
      const prints = typeof command.prints === 'function' ? command.prints(values) : command.prints;
      output ??= new Output(
        sink,
        values.text('write-out'),
        keyStyle,
        prints ?? 'responses',
        host.terminals?.out === true,
      );
      return output;
    },
    client: () => {
      configuredEndpoints ??= resolveEndpoints();
      defaultClient ??= configuredEndpoints.then((endpoints) => openClient(endpoints));
      return defaultClient;
    },
    clientFor: openClient,
    call: async (name, request, plan, settings) => {
      const { clientContext } = await context.client();
      return await clientContext.calls.call(name, request, typeof plan === 'string' ? { kind: plan } : plan, settings);
    },
    readFrom: async (endpoint, name, request) =>
      (await openClient([endpoint])).clientContext.calls.call(name, request, localRead),
    endpoints: async () => {
      configuredEndpoints ??= resolveEndpoints();
      const wantsAllMembers = command.flags?.some(({ name }) => name === 'cluster') && values.isOn('cluster');
      if (!wantsAllMembers) return await configuredEndpoints;
      const { members } = await context.call('memberList', {}, localRead);
      return members.flatMap(({ clientURLs }) => clientURLs);
    },
    input: () => host.input(),
    lines: () => host.lines?.() ?? splitLines(host.input()),
    promptSecret,
    interrupted,
    trapStopSignals: () => host.trapStopSignals?.(),
    onJobStart: () => host.onJobStart?.(),
    isStderrTerminal: host.terminals?.err === true,
    screenSize: host.screenSize,
    style: styleOf(host),
    env,
  };
  return context;
}

/** Yields complete lines. Text after the last newline is dropped. */
async function* splitLines(input: Promise<Uint8Array>): AsyncGenerator<string, void, undefined> {
  yield* Buffer.from(await input)
    .toString()
    .split('\n')
    .slice(0, -1);
}

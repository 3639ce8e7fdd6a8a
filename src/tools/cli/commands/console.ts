/** `leasectl console` serves the web console on loopback, and relays its requests as the command's user. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { LeaseError } from '../../../client/errors.ts';
import { openBrowser } from '../../../platform/open-browser.ts';
import { Connections } from '../console/connections.ts';
import { handleRequest } from '../console/handler.ts';
import { messageOf, needsLogin, Relay } from '../console/relay.ts';
import { type Command, type Context, localRead, requireNoArguments } from '../context.ts';
import { resolveCredentials, type SecurityOptions } from '../endpoints.ts';
import { badArgs, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { loadSecurity } from '../tls.ts';

/** The browser has read the file with the address by then. */
const openMsMax = 60_000;

export const webConsole: Command = {
  name: 'console',
  summary: 'Open the web console in a browser',
  about: `Serves the console on 127.0.0.1 until interrupted, as the user of --cluster-file or --user, and moves to another member if
one fails. The browser needs no certificate. The printed address contains a secret: whoever has it on this machine acts as
that user. See docs/operate/monitoring.md.`,
  examples: [
    '--cluster-file=billing/client.json console',
    'console --port=8379 --no-open  # for ssh -L 8379:127.0.0.1:8379',
  ],
  flags: [
    valueFlag('port', '0', 'The port on 127.0.0.1; by default any free one', 'number'),
    switchFlag('no-open', 'Only print the address. Otherwise $BROWSER or the default browser opens it.'),
  ],
  prints: 'anything',
  noAbbreviation: true,
  handlesInterrupt: true,
  async run(context) {
    const { values, sink, interrupted } = context;
    requireNoArguments(context, 'console takes no arguments');
    const port = Number(values.number('port'));
    if (port < 0 || port > 65_535) throw badArgs('--port must be between 1 and 65535');
    const [user, password, token] = [values.text('user'), values.text('password'), values.text('auth-jwt-token')];
    const auth = await resolveCredentials({ user, password, token }, context.promptSecret);
    const security = { auth, ...loadSecurity(values, sink) };
    using connections = new Connections(security.currentTls ?? (() => security.tls));
    const relay = new Relay(connections, await context.endpoints(), auth);
    await requireCluster(context, security, relay);
    const site = { secret: randomBytes(24).toString('base64url'), relay, flags: values.connectionWithVariables };
    const server = createServer((request, response) => {
      // The browser or a member has closed its connection, or the path is malformed.
      handleRequest(site, request, response).catch(() => response.destroy());
    });
    const url = `http://127.0.0.1:${await listen(server, port)}/${site.secret}/console`;
    sink.out(`${url}\n`);
    sink.err('The console is at this address until you press Ctrl-C. Keep it to yourself: it acts as your user.\n');
    const removeFile = values.isOn('no-open') ? () => {} : tryToOpen(url, context);
    setTimeout(removeFile, openMsMax).unref();
    if (!interrupted.aborted) await once(interrupted, 'abort');
    removeFile();
    server.close().closeAllConnections();
  },
};

/** Fails as other commands do. A missing user is no failure, because the page then asks for a password. */
async function requireCluster(context: Context, security: SecurityOptions, relay: Relay): Promise<void> {
  const signal = context.interrupted;
  const client = await context.clientFor(await context.endpoints(), security);
  await client.clientContext.calls.call('look', {}, localRead, { signal }).catch((error: unknown) => {
    if (!(error instanceof LeaseError)) throw error;
    if (error.code === 'unimplemented') throw generalError('the console needs leasehold, and this server is another');
    if (!error.message.includes('user name is empty')) throw error;
  });
  await client.close();
  const timeout = AbortSignal.timeout(2 * context.values.ms('command-timeout'));
  const response = await relay.send({
    method: 'POST',
    path: '/v1/cluster/look',
    signal: AbortSignal.any([signal, timeout]),
  });
  if (response.status === 200 || needsLogin(response)) return;
  throw generalError(
    response.status === 404
      ? 'the console needs the JSON API; start the members without --enable-grpc-gateway=false'
      : `the members' JSON API failed: ${messageOf(response) || `HTTP ${response.status}`}`,
  );
}

/** Returns the port. */
async function listen(server: Server, port: number): Promise<number> {
  await once(server.listen(port, '127.0.0.1'), 'listening').catch((error: Error) => {
    throw generalError(`--port: ${error.message}; choose another, or leave it out`);
  });
  return (server.address() as AddressInfo).port;
}

/** The printed address works without the file. */
function tryToOpen(url: string, { env, sink }: Context): () => void {
  try {
    return openBrowser(url, env);
  } catch (error) {
    sink.err(`Could not open a browser: ${(error as Error).message}\n`);
    return () => {};
  }
}

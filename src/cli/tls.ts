/** TLS of a command's connections: reads the files that etcdctl's flags name, and prints certificate errors. */
import { readFileSync } from 'node:fs';
import type { ClientOptions } from '../client/options.ts';
import { grpcConnect } from '../client/transport/grpc-channel.ts';
import type { NamedTlsOptions } from '../client/transport/tls.ts';
import { badArgs } from './exit.ts';
import type { Values } from './global-flags.ts';
import type { Sink } from './output/answer.ts';

/**
 * Undefined if no flag asks for TLS; endpoints with `https://` use it all the same. `prefix`: of the flags, as `dest-`. Throws an `Exit`
 * for a file that cannot be read.
 */
export function tlsOf(values: Values, prefix = ''): NamedTlsOptions | undefined {
  const label = (name: string): string => `--${prefix}${name} ${values.text(`${prefix}${name}`)}`.trim();
  const file = (name: string): Buffer | undefined => {
    const path = values.text(`${prefix}${name}`);
    if (path === '') return undefined;
    try {
      return readFileSync(path);
    } catch (error) {
      throw badArgs(`--${prefix}${name}: ${readError(error as NodeJS.ErrnoException, path)}`);
    }
  };
  const [ca, cert, key] = [file('cacert'), file('cert'), file('key')];
  if ((cert === undefined) !== (key === undefined))
    throw badArgs(`--${prefix}cert and --${prefix}key go together; give both, or neither`);
  const skips = prefix === '' && values.isOn('insecure-skip-tls-verify');
  const isAsked = ca !== undefined || cert !== undefined || skips || !values.isOn(`${prefix}insecure-transport`);
  // SRV records can be forged, so the certificate must name the domain that the user gave.
  const serverName = prefix === '' && !values.isOn('insecure-discovery') ? values.text('discovery-srv') : '';
  if (!isAsked && serverName === '') return undefined;
  return {
    names: { ca: label('cacert'), cert: label('cert'), key: label('key') },
    ...(serverName === '' ? {} : { serverName }),
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined || key === undefined ? {} : { cert, key }),
    ...(skips ? { verify: false } : {}),
  };
}

/** Node's message lacks the path if the file is a directory. */
function readError(error: NodeJS.ErrnoException, path: string): string {
  return error.path === undefined ? `${error.message} '${path}'` : error.message;
}

/** Prints certificate errors as they occur: some commands retry forever, and others report only etcdctl's text for a timeout. */
export function withCertificateErrors(options: ClientOptions, sink: Sink): ClientOptions {
  const connect = grpcConnect({
    tls: options.tls,
    // The command's options have these in milliseconds.
    pingMs: Number(options.ping),
    pingAnswerMs: Number(options.pingTimeout),
    onCertificateError: (message) => printReason(sink, message),
  });
  return { ...options, connect };
}

const printed = new WeakMap<Sink, string>();

/** Prints why connecting failed, unless all of it has been printed before. */
export function printReason(sink: Sink, reason: string): void {
  const before = printed.get(sink) ?? '';
  if (reason.split('; ').every((part) => before.includes(part))) return;
  printed.set(sink, `${before}${reason}\n`);
  sink.err(`${reason}\n`);
}

/**
 * gRPC server reflection, v1 and v1alpha, which have the same messages. Descriptors are built on the first request. An unknown name gets an
 * ErrorResponse, and the stream stays open.
 */

import type { ServiceMethods } from './access-levels.ts';
import type { Sparse } from './wire/codec.ts';
import { codes, rpcError } from './wire/errors.ts';
import { type ReflectionRequest, type ReflectionResponse, wire } from './wire/messages.ts';
import { type Descriptors, describeProtos } from './wire/schema/descriptors.ts';
import { type BidiStream, type Method, splitMethodName } from './wire/transport.ts';

const methodNames = [
  '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo',
  '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo',
];

type ResponseBody = Sparse<Omit<ReflectionResponse, 'validHost' | 'originalRequest' | 'messageResponse'>>;

/** `methods` holds the full names of all other served methods. The service adds its own. */
export function reflectionService(methods: readonly string[]): ServiceMethods {
  const names = [...methods, ...methodNames].map((name) => splitMethodName(name)[0]);
  const reflection = new Reflection([...new Set(names)].sort());
  const method: Method = { kind: 'bidi', call: reflection.call };
  return Object.fromEntries(methodNames.map((name) => [name, method]));
}

class Reflection {
  readonly #services: readonly string[];
  #descriptors: Descriptors | undefined;

  constructor(services: readonly string[]) {
    this.#services = services;
  }

  readonly call: BidiStream = (incoming, outgoing) => {
    /** Paths of the files already sent on this stream. */
    const sent = new Set<string>();
    incoming.listen({
      message: (bytes) => {
        const request = wire.ReflectionRequest.decode(bytes);
        const response = this.#respond(request, sent);
        const { host, messageRequest, ...fields } = request;
        const originalRequest = { host, ...omitUnset(fields) };
        if (outgoing.write(wire.ReflectionResponse.encode({ validHost: host, originalRequest, ...response }))) return;
        incoming.pause();
        outgoing.whenWritable().then(() => incoming.resume());
      },
      end: () => outgoing.end(),
    });
  };

  #getDescriptors(): Descriptors {
    this.#descriptors ??= describeProtos();
    return this.#descriptors;
  }

  #respond(request: ReflectionRequest, sent: Set<string>): ResponseBody {
    const { symbols, messages } = this.#getDescriptors();
    switch (request.messageRequest) {
      case 'listServices':
        return { listServicesResponse: { service: this.#services.map((name) => ({ name })) } };
      case 'fileByFilename':
        return this.#file(request.fileByFilename ?? '', sent);
      case 'fileContainingSymbol':
        return this.#file(symbols.get(request.fileContainingSymbol ?? ''), sent);
      case 'allExtensionNumbersOfType': {
        const baseTypeName = request.allExtensionNumbersOfType ?? '';
        return messages.has(baseTypeName) ? { allExtensionNumbersResponse: { baseTypeName } } : notFound('type');
      }
      case 'fileContainingExtension':
        // proto3 allows extensions only of Google's own options, which are not described.
        return notFound('extension');
      case undefined:
        throw rpcError('emptyReflectionRequest');
    }
  }

  /** A file and its imports, without those already sent on this stream. The file itself is always sent. */
  #file(path: string | undefined, sent: Set<string>): ResponseBody {
    const { files } = this.#getDescriptors();
    const first = files.get(path ?? '');
    if (first === undefined) return notFound('file or symbol');
    const found = [first];
    sent.add(first.path);
    // Grows during the loop.
    for (const { imports } of found) {
      for (const imported of imports) {
        const file = files.get(imported);
        if (file === undefined || sent.has(imported)) continue;
        sent.add(imported);
        found.push(file);
      }
    }
    return { fileDescriptorResponse: { fileDescriptorProto: found.map(({ encoded }) => encoded) } };
  }
}

function notFound(what: string): ResponseBody {
  return { errorResponse: { errorCode: codes.NotFound, errorMessage: `${what} not found` } };
}

/** Drops members of the oneof that were not sent. */
function omitUnset<T extends object>(fields: T): Partial<T> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null)) as Partial<T>;
}

/**
 * gRPC server reflection, v1 and v1alpha, which have the same messages. Descriptors are built on the first request. An
 * unknown name gets an ErrorResponse, and the stream stays open.
 */

import { type BidiStream, splitMethodName } from '../../transport/rpc/service.ts';
import { codes } from '../../transport/rpc/status.ts';
import type { ServiceMethods } from './rpc-traits.ts';
import { loadTypes, type Sparse } from './wire/codec.ts';
import { rpcError } from './wire/errors.ts';
import { describeFiles, type FileDescriptor, type FileDescriptors } from './wire/file-descriptors.ts';
import { type ReflectionRequest, type ReflectionResponse, wire } from './wire/messages.ts';

const methodNames = [
  '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo',
  '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo',
];

type ResponseBody = Sparse<Omit<ReflectionResponse, 'validHost' | 'originalRequest' | 'messageResponse'>>;

/** `methods` holds the full names of all other served methods. The service adds its own. */
export function reflectionService(methods: readonly string[]): ServiceMethods {
  const names = [...methods, ...methodNames].map((name) => splitMethodName(name)[0]);
  const services = [...new Set(names)].sort();
  const call: BidiStream = (incoming, outgoing) => {
    /** Paths of the files already sent on this stream. */
    const sent = new Set<string>();
    incoming.listen({
      message: (bytes) => {
        const request = wire.ReflectionRequest.decode(bytes);
        const response = respond(request, services, sent);
        const { host, messageRequest, ...fields } = request;
        const originalRequest = { host, ...fields };
        if (outgoing.write(wire.ReflectionResponse.encode({ validHost: host, originalRequest, ...response }))) return;
        incoming.pause();
        outgoing.whenWritable().then(() => incoming.resume());
      },
      end: () => outgoing.end(),
    });
  };
  return Object.fromEntries(methodNames.map((name) => [name, { kind: 'bidi', call }]));
}

function respond(request: ReflectionRequest, services: readonly string[], sent: Set<string>): ResponseBody {
  const { symbols, messages } = loadDescriptors();
  switch (request.messageRequest) {
    case 'listServices':
      return { listServicesResponse: { service: services.map((name) => ({ name })) } };
    case 'fileByFilename':
      return fileResponse(request.fileByFilename ?? '', sent);
    case 'fileContainingSymbol':
      return fileResponse(symbols.get(request.fileContainingSymbol ?? ''), sent);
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
function fileResponse(path: string | undefined, sent: Set<string>): ResponseBody {
  const first = findFile(path);
  if (first === undefined) return notFound('file or symbol');
  const found = [first];
  sent.add(first.path);
  // `found` grows during the loop.
  for (const { imports } of found) {
    for (const file of imports.map(findFile)) {
      if (file === undefined || sent.has(file.path)) continue;
      sent.add(file.path);
      found.push(file);
    }
  }
  const fileDescriptorProto = found.map(({ encoded }) => encoded);
  return { fileDescriptorResponse: { fileDescriptorProto } };
}

function findFile(path: string | undefined): FileDescriptor | undefined {
  return loadDescriptors().files.get(path ?? '');
}

let descriptors: FileDescriptors | undefined;

function loadDescriptors(): FileDescriptors {
  descriptors ??= describeFiles(loadTypes());
  return descriptors;
}

function notFound(what: string): ResponseBody {
  return { errorResponse: { errorCode: codes.NotFound, errorMessage: `${what} not found` } };
}

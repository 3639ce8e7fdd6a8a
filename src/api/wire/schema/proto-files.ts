/**
 * Parses the files in `proto/` into JSON-serializable types, methods and descriptors. This takes a tenth of a second, so for the bundled
 * programs it is done at build time.
 */
import { relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';
import { packageUrl } from '../../../platform/package-files.ts';
import { describeFiles, type SerializedDescriptors } from './build-descriptors.ts';

/** The gRPC method type, as used in metric labels. */
export type CallKind = 'unary' | 'client_stream' | 'server_stream' | 'bidi_stream';

export interface ProtoMethod {
  readonly kind: CallKind;
  /** Full names of its message types. */
  readonly request: string;
  readonly response: string;
  /** Paths of its `google.api.http` option, main binding first; empty if HTTP cannot reach it. */
  readonly paths: readonly string[];
}

export interface Protos {
  /** All types, in protobufjs's format. */
  readonly types: protobuf.INamespace;
  /** By full name: `/etcdserverpb.KV/Range`. */
  readonly methods: Readonly<Record<string, ProtoMethod>>;
  /** For server reflection. */
  readonly descriptors: SerializedDescriptors;
}

const protoFolder = packageUrl('proto/');
const protoFiles = [
  'etcd/rpc.proto',
  'etcd/auth_service.proto',
  'etcd/v3lock.proto',
  'etcd/v3election.proto',
  'leasehold/v1/lease.proto',
  'leasehold/v1/cluster.proto',
  'leasehold/v1/watch.proto',
  'leasehold/v1/kv.proto',
  'grpc/health/v1/health.proto',
  'grpc/reflection/v1/reflection.proto',
  'grpc/reflection/v1alpha/reflection.proto',
];

export function readProtoFiles(): Protos {
  const root = new protobuf.Root();
  // Method options can be read without Google's file that declares them.
  root.resolvePath = (_origin, target) =>
    target.startsWith('google/api/') ? null : fileURLToPath(new URL(target, protoFolder));
  root.loadSync([...protoFiles]);
  root.resolveAll();
  // Our files import each other by their paths within `proto/`.
  const descriptors = describeFiles(root, (fileName) =>
    relative(fileURLToPath(protoFolder), fileName).replaceAll(sep, '/'),
  );
  return { types: root.toJSON(), methods: Object.fromEntries(collectMethods(root)), descriptors };
}

function collectMethods(namespace: protobuf.NamespaceBase): [string, ProtoMethod][] {
  return namespace.nestedArray.flatMap((item) => {
    if (item instanceof protobuf.Service)
      return item.methodsArray.map((one): [string, ProtoMethod] => [
        `/${item.fullName.slice(1)}/${one.name}`,
        describeMethod(one),
      ]);
    return item instanceof protobuf.Namespace ? collectMethods(item) : [];
  });
}

function describeMethod(method: protobuf.Method): ProtoMethod {
  const { resolvedRequestType, resolvedResponseType } = method;
  if (resolvedRequestType === null || resolvedResponseType === null) throw new Error(`${method.fullName} has no types`);
  return {
    kind: callKind(method),
    request: resolvedRequestType.fullName.slice(1),
    response: resolvedResponseType.fullName.slice(1),
    paths: httpPaths(method),
  };
}

function callKind(method: protobuf.Method): CallKind {
  if (method.requestStream) return method.responseStream ? 'bidi_stream' : 'client_stream';
  return method.responseStream ? 'server_stream' : 'unary';
}

function httpPaths({ parsedOptions }: protobuf.Method): readonly string[] {
  const options = parsedOptions as readonly MethodOptions[] | null | undefined;
  const rules = (options ?? []).map((option) => option['(google.api.http)']).filter((rule) => rule !== undefined);
  return rules.flatMap((rule) => [rule, ...[rule.additional_bindings ?? []].flat()]).map((rule) => rule.post);
}

/** A method's options as protobufjs parses them. All of ours are POSTs with the whole body as the message. */
interface MethodOptions {
  readonly '(google.api.http)'?: HttpRule;
}
interface HttpRule {
  readonly post: string;
  /** protobufjs does not wrap a single binding in an array. */
  readonly additional_bindings?: HttpRule | readonly HttpRule[];
}

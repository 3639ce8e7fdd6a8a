/** Descriptors of the files in `proto/`, for server reflection. */
import { loadProtos } from './protos.ts';

/** One file: its encoded `google.protobuf.FileDescriptorProto`, and the files whose types it names. */
export interface FileDescriptor {
  readonly path: string;
  readonly encoded: Uint8Array;
  readonly imports: readonly string[];
}

export interface Descriptors {
  readonly files: ReadonlyMap<string, FileDescriptor>;
  /** Path of the file that declares a symbol, by the symbol's full name without a leading dot. */
  readonly symbols: ReadonlyMap<string, string>;
  readonly messages: ReadonlySet<string>;
}

/** Returns the descriptors of all files. They are rebuilt on every call, so cache the result. */
export function describeProtos(): Descriptors {
  const { files, symbols, messages } = loadProtos('descriptors');
  return {
    files: new Map(files.map((file) => [file.path, { ...file, encoded: Buffer.from(file.encoded, 'base64') }])),
    symbols: new Map(Object.entries(symbols)),
    messages: new Set(messages),
  };
}

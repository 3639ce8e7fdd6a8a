/** Reads a group of TLS files by path, and parses them again only when their contents have changed. */
import { readFile } from 'node:fs/promises';
import { PemError, type PemSource } from '../../credentials/pem.ts';
import { TlsConfigError } from './settings.ts';

/** By flag name; undefined if the flag is not set. */
type Paths = Readonly<Record<string, string | undefined>>;
/** The files that are set, by flag name. */
export type Sources = ReadonlyMap<string, PemSource>;

const readErrors: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file; check the path',
  EACCES: 'permission denied; make it readable for this user',
  EISDIR: 'it is a directory; name a file',
};

export function describeReadError(error: unknown): string {
  const { code = '', message } = error as NodeJS.ErrnoException;
  return readErrors[code] ?? message;
}

/** Returns a function that reads the files. It yields the same object or `TlsConfigError` while they are unchanged. */
export function fileLoader<T>(paths: Paths, parse: (sources: Sources) => Promise<T>): () => Promise<T> {
  let last: { readonly files: readonly TlsFile[]; readonly result: Promise<T> } | undefined;
  return async () => {
    const files: TlsFile[] = [];
    for (const [flag, path] of Object.entries(paths)) if (path !== undefined) files.push(await read(flag, path));
    if (last?.files.every(({ data }, index) => files[index]?.data.equals(data))) return await last.result;
    const result = parse(new Map(files.map((file) => [file.flag, file]))).catch((error: unknown) => {
      throw error instanceof PemError ? new TlsConfigError(error.message) : error;
    });
    last = { files, result };
    return await result;
  };
}

interface TlsFile extends PemSource {
  readonly flag: string;
  readonly data: Buffer;
}

async function read(flag: string, path: string): Promise<TlsFile> {
  const name = `--${flag}: ${path}`;
  try {
    return { flag, name, data: await readFile(path) };
  } catch (error) {
    throw new TlsConfigError(`${name}: ${describeReadError(error)}`);
  }
}

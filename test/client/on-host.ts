/** Lets the clients of one process appear to be on different hosts. */
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

/** The clients that `create` makes have this host name. */
export function onHost<T>(name: string, create: () => T): T {
  const { hostname } = os;
  os.hostname = () => name;
  syncBuiltinESMExports();
  try {
    return create();
  } finally {
    os.hostname = hostname;
    syncBuiltinESMExports();
  }
}

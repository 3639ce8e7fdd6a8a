/**
 * Keeps Node's sockets fast. V8 fixes the size of a class's objects at the seventh one, by the shapes that exist then. If it has just
 * collected the first six, as after dials that failed, it leaves no room for fields, and every later socket is a dictionary.
 */
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

const kept: Socket[] = [];

/** Call it before the first connection. `hasTls`: some will be secure. */
export function keepSocketShapes(hasTls: boolean): void {
  kept.push(new Socket());
  if (hasTls) kept.push(new TLSSocket(new Socket()).destroy());
}

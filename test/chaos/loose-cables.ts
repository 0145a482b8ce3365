// Cuts the connections of this process without a firewall or privileges. A cut is silent, like a pulled cable: nothing
// arrives, not even the news that the other side has closed, and all arrives late when it is mended.
//
// Only the side that has dialled knows whom a connection leads to. So a link between two processes is cut by giving each
// the other's ports.

import { Socket } from 'node:net';

/** The part of a socket that Node keeps to itself. `reading` says whether the stream wants data. */
interface Handle {
  reading: boolean;
  readStart(): number;
  readStop(): number;
  close(done?: () => void): void;
}

/** The port to which each open socket was dialled. */
const dialled = new Map<Socket, number>();
/** What each cut socket will do when it is mended. */
const held = new Map<Socket, Array<() => void>>();
let cutPorts: readonly number[] = [];

/** From now on these ports, and only these, cannot be reached. */
export function cutOff(ports: readonly number[]): void {
  cutPorts = ports;
  for (const [socket, steps] of [...held]) {
    if (ports.includes(dialled.get(socket)!)) continue;
    held.delete(socket);
    for (const step of steps) step();
  }
  for (const [socket, port] of dialled) if (ports.includes(port) && !held.has(socket)) hold(socket);
}

/** Ends all connections that this process has dialled, as a firewall does that forgets them. */
export function resetConnections(): void {
  for (const socket of dialled.keys()) {
    socket.destroy(Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' }));
  }
}

function hold(socket: Socket): void {
  const steps: Array<() => void> = [];
  held.set(socket, steps);
  const handle = (socket as unknown as { _handle: Handle | null })._handle;
  if (handle === null) return;
  let isClosed = false;
  // Gantry writes straight to a socket's descriptor if it has one, which would pass by the cut.
  Object.defineProperty(handle, 'fd', { value: -1, configurable: true });
  handle.readStop();
  handle.readStart = () => 0;
  handle.close = (done) => {
    isClosed = true;
    if (done !== undefined) setImmediate(done);
  };
  steps.push(() => {
    for (const name of ['fd', 'readStart', 'close']) Reflect.deleteProperty(handle, name);
    if (isClosed) handle.close();
    else if (handle.reading) handle.readStart();
  });
}

type Method = (this: Socket, ...args: unknown[]) => unknown;
const methods = Socket.prototype as unknown as Record<string, Method>;

for (const name of ['_write', '_writev', '_final']) {
  const original = methods[name]!;
  methods[name] = function (...args) {
    const steps = held.get(this);
    if (steps === undefined) original.apply(this, args);
    else steps.push(() => this.destroyed || original.apply(this, args));
  };
}

const { connect } = methods;
methods['connect'] = function (...args) {
  // net.connect passes its arguments on as one array.
  const [target] = args.flat() as [number | { port?: number | string }];
  const port = Number(typeof target === 'object' ? target.port : target);
  dialled.set(this, port);
  this.once('close', () => dialled.delete(this));
  if (!cutPorts.includes(port)) return connect!.apply(this, args);
  Object.assign(this, { connecting: true });
  held.set(this, [() => this.destroyed || connect!.apply(this, args)]);
  return this;
};

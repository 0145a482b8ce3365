// Preloaded into a server, so that a signal takes its connections away without a firewall or privileges.
//
//   SIGUSR2   resets all connections once
//   SIGURG    until the next SIGUSR2, nothing works but connections to its first port: clients reach a broker
//             that has lost its replicas and the controllers

import { readFileSync } from 'node:fs';
import { Socket } from 'node:net';

const conf = readFileSync(process.argv[process.argv.indexOf('-c') + 1]!, 'utf8');
const clientPort = Number(/^listenPort=(\d+)/m.exec(conf)?.[1]);
const sockets = new Set<Socket>();
let isIsolated = false;

function reset(socket: Socket): void {
  if (isIsolated && socket.localPort === clientPort) return;
  socket.destroy(Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' }));
}

function watch(socket: Socket): void {
  sockets.add(socket);
  socket.once('close', () => sockets.delete(socket));
  if (isIsolated) process.nextTick(reset, socket);
}

// However a socket was made, its owner listens for errors.
const { on } = Socket.prototype;
Socket.prototype.on = function (this: Socket, ...args: unknown[]): Socket {
  if (args[0] === 'error' && !sockets.has(this)) watch(this);
  return Reflect.apply(on, this, args);
};

for (const signal of ['SIGUSR2', 'SIGURG']) {
  process.on(signal, () => {
    isIsolated = signal === 'SIGURG';
    for (const socket of sockets) reset(socket);
  });
}

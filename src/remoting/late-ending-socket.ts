// A socket that passes on the end of its input when its server has time for it. Node reports all sockets that have ended
// in one turn, and its streams take about 10 µs for each. So ten thousand clients that leave together would stall the
// others.

import { Socket, type SocketConstructorOpts } from 'node:net';
import type { ConnectionHub } from './connection-hub.ts';

export class LateEndingSocket extends Socket {
  readonly #hub: Pick<ConnectionHub, 'cleanUp'>;

  constructor(options: SocketConstructorOpts, hub: Pick<ConnectionHub, 'cleanUp'>) {
    super(options);
    this.#hub = hub;
  }

  override push(chunk: unknown, encoding?: BufferEncoding): boolean {
    if (chunk !== null) return super.push(chunk, encoding);
    this.#hub.cleanUp(() => {
      if (this.destroyed) return;
      super.push(null);
      // A stream emits 'end' only when it is read.
      this.read(0);
    });
    return false;
  }
}

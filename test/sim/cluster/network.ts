// A network between named hosts. A connection keeps its bytes in order, but splits and delays them, and may end or
// fall silent at any byte.

import type { HANetwork, HAReceiver, HASocket } from '../../../src/cluster/replication/ha/index.ts';
import type { Life, Timeline } from './timeline.ts';

/** One end of a connection. */
class End implements HASocket {
  readonly host: string;
  readonly address: string;
  peer!: End;
  life: Life | undefined;
  receiver: HAReceiver | undefined;
  readonly #network: Network;
  #lastArrival = 0;
  #isSilent = false;

  constructor(network: Network, host: string, address: string) {
    this.#network = network;
    this.host = host;
    this.address = address;
  }

  /** Lets something happen at the other end, after all that was sent before. */
  send(arrive: () => void): void {
    const { time } = this.#network;
    this.#isSilent ||= this.#network.isCut(this.host, this.address);
    if (this.#isSilent) return;
    this.#lastArrival = Math.max(this.#lastArrival, time.now + this.#network.delay());
    time.at(this.#lastArrival, () => (this.peer.life === undefined ? arrive() : this.peer.life.run(arrive)));
  }

  write(bytes: Uint8Array, done?: () => void): void {
    if (!this.life?.isAlive) return;
    const { random } = this.#network.time;
    for (let at = 0; at < bytes.length;) {
      const length = random.int(4) === 0 ? 1 + random.int(bytes.length) : bytes.length;
      const piece = Buffer.from(bytes.subarray(at, at + length));
      at += length;
      this.send(() => {
        this.peer.receiver?.received(piece);
        piece.fill(0xee);
      });
    }
    if (done !== undefined) this.life.soon(done);
  }

  pause(): void {}
  resume(): void {}

  close(): void {
    if (!this.#network.ends.delete(this)) return;
    const { receiver } = this;
    this.receiver = undefined;
    this.life?.soon(() => receiver?.closed('the connection was closed'));
    this.send(() => this.peer.close());
  }
}

export class Network {
  readonly time: Timeline;
  readonly ends: Set<End> = new Set();
  readonly #cutUntil = new Map<string, number>();
  readonly #listeners = new Map<string, { life: Life; accept: (socket: HASocket) => HAReceiver | undefined }>();

  constructor(time: Timeline) {
    this.time = time;
  }

  delay(): number {
    return this.time.random.fraction() * 2;
  }

  /** Nothing gets from one host to the other for so long. The way back stays open. */
  cut(from: string, to: string, ms: number): void {
    this.#cutUntil.set(`${from} ${to}`, this.time.now + ms);
  }

  isCut(from: string, to: string): boolean {
    return (this.#cutUntil.get(`${from} ${to}`) ?? 0) > this.time.now;
  }

  /** Closes the connections of a host. */
  reset(host: string): void {
    for (const end of this.ends) if (end.host === host) end.close();
  }

  /** The network as one process sees it. The address of a host is its name. */
  of(host: string, life: Life): HANetwork {
    return {
      listen: (_host, port, accept) => {
        this.#listeners.set(host, { life, accept });
        return Promise.resolve({ port, close: () => this.#listeners.delete(host) });
      },
      connect: (address, receiver) => {
        const near = new End(this, host, address);
        const far = new End(this, address, host);
        const listener = this.#listeners.get(address);
        Object.assign(near, { peer: far, life, receiver });
        Object.assign(far, { peer: near, life: listener?.life.isAlive ? listener.life : undefined });
        this.ends.add(near).add(far);
        near.send(() => {
          if (far.life !== undefined && this.ends.has(far)) far.receiver = listener?.accept(far);
          if (far.receiver === undefined) far.close();
        });
        return near;
      },
    };
  }
}

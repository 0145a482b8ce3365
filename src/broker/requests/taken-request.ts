// A request that a handler has taken over, to answer it after a wait for messages or for the disk. The server reuses the
// request object, so this keeps its own copy of what the answer needs.

import type { Channel, ExtFields, Request } from '../../remoting/index.ts';
import { sendAnswer } from './connection-answers.ts';

export class TakenRequest {
  readonly channel: Channel;
  readonly opaque: number;
  readonly oneway: boolean;

  constructor(request: Request) {
    this.channel = request.channel;
    this.opaque = request.opaque;
    this.oneway = request.oneway;
  }

  get isWanted(): boolean {
    return this.channel.isOpen;
  }

  forget(): void {
    this.channel.drop(1);
  }

  /** Sends the response. One-way requests get none. */
  answer(code: number, remark: string, fields: ExtFields = {}, body?: Uint8Array): void {
    if (this.oneway) this.channel.drop(1);
    else sendAnswer(this.channel, code, this.opaque, remark, fields, body);
  }

  /** Sends a response that is encoded already, as `answer` does. */
  send(frame: Uint8Array, slab?: Buffer): void {
    if (this.oneway) this.channel.drop(1);
    else this.channel.send(frame, 1, slab);
  }
}

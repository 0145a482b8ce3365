// A request that a handler has taken over, to answer it after a wait for messages or for the disk. The server reuses the
// request object, so this keeps its own copy of what the answer needs.

import type { AnswerBody, Channel, ExtFields, Request } from '../../../remoting/index.ts';
import { sendAnswer } from './connection-answers.ts';

export class TakenRequest {
  readonly channel: Channel;
  readonly opaque: number;
  readonly oneway: boolean;
  /** The bytes of `channel.memory` that the request holds for its answer. */
  #heldBytes = 0;

  constructor(request: Request) {
    this.channel = request.channel;
    this.opaque = request.opaque;
    this.oneway = request.oneway;
  }

  get isWanted(): boolean {
    return this.channel.isOpen;
  }

  /**
   * Takes room for `bytes` more of messages, before they are read. Returns false if there is none. The room is given
   * back with the answer.
   */
  takeMemory(bytes: number): boolean {
    const { memory } = this.channel;
    if (memory === undefined) return true;
    if (!memory.hasRoom(bytes)) return false;
    memory.add(bytes);
    this.#heldBytes += bytes;
    return true;
  }

  releaseMemory(): void {
    if (this.#heldBytes === 0) return;
    const { local, memory } = this.channel;
    if (local === undefined) memory!.add(-this.#heldBytes);
    else memory!.releaseSoon(this.#heldBytes);
    this.#heldBytes = 0;
  }

  forget(): void {
    this.releaseMemory();
    this.channel.drop(1);
  }

  /** Sends the response. One-way requests get none. */
  answer(code: number, remark: string, fields: ExtFields = {}, body?: Uint8Array): void {
    this.releaseMemory();
    if (this.oneway) this.channel.drop(1);
    else sendAnswer(this.channel, code, this.opaque, remark, fields, body);
  }

  /** Sends a response that is encoded already, as `answer` does. */
  send(frame: Uint8Array, slab?: Buffer): void {
    this.releaseMemory();
    if (this.oneway) this.channel.drop(1);
    else this.channel.send(frame, 1, slab);
  }

  /** Sends a response that begins with `head`. Only a channel with `memory` can. */
  sendWithBody(head: Uint8Array, body: AnswerBody): void {
    this.releaseMemory();
    if (this.oneway) this.channel.drop(1);
    else this.channel.sendWithBody(head, body);
  }
}

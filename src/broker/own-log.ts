// Where the broker's services store their own messages, such as due messages and the records of pops. Normally that is
// the store. A slave that acts as master can't write to its store, so it sends them to other brokers (role/escape.ts).

import type { AckTarget, MessageStore, PutMessageStatus, PutRequest, PutResult, Watermarks } from '../store/index.ts';

/** The part of the store that takes messages. */
export interface MessageSink extends Pick<MessageStore, 'put' | 'park' | 'whenDurable'> {
  readonly watermarks: Pick<Watermarks, 'committed' | 'flushed'>;
}

export class OwnLog implements MessageSink {
  /** Changed only while the services that use it are stopped. */
  sink: MessageSink;

  constructor(sink: MessageSink) {
    this.sink = sink;
  }

  get watermarks(): MessageSink['watermarks'] {
    return this.sink.watermarks;
  }

  put(request: PutRequest, result: PutResult): void {
    this.sink.put(request, result);
  }

  park(offset: number, wait: boolean, target: AckTarget): void {
    this.sink.park(offset, wait, target);
  }

  whenDurable(offset: number, wait: boolean, done: (status: PutMessageStatus, reason: string) => void): void {
    this.sink.whenDurable(offset, wait, done);
  }
}

// Where the broker's services store their own messages, such as due messages and the records of pops. Normally that is
// the store. A slave that acts as master can't write to its store, so it sends them to other brokers (role/escape.ts).

import type {
  AckTarget,
  MessageStore,
  PutMessageStatus,
  PutRequest,
  PutResult,
  WaitLevel,
  Watermarks,
} from '../../store/index.ts';

/** The part of the store that takes messages. */
export interface MessageSink extends Pick<MessageStore, 'put' | 'park' | 'whenDurable'> {
  readonly watermarks: Pick<Watermarks, 'wrote' | 'committed' | 'flushed'>;
  /**
   * Only a store has this field. Its records from `limit` on are not confirmed yet, so a new master may cut them off.
   */
  readonly replication?: { readonly limit: number };
  /** Why the check points and acknowledgements of pops are refused, if there is no broker that takes them. */
  readonly popRefusal?: string | undefined;
  /** Only a store has this method. */
  flushLog?(): Promise<void>;
}

export class OwnLog implements MessageSink {
  /** Where the messages go at present. It is changed only while the services that use it are stopped. */
  sink: MessageSink;

  constructor(sink: MessageSink) {
    this.sink = sink;
  }

  get watermarks(): MessageSink['watermarks'] {
    return this.sink.watermarks;
  }

  /** The records before this offset will not be truncated from the log while this process runs. */
  get keptEnd(): number {
    return this.sink.replication?.limit ?? this.sink.watermarks.flushed;
  }

  /**
   * The records before this offset also survive a power failure. A service may save its progress only when the records
   * that it has stored for that progress are all before this offset.
   */
  get safeEnd(): number {
    return Math.min(this.keptEnd, this.sink.watermarks.flushed);
  }

  /** Whether all records are safe. */
  get isSafe(): boolean {
    return this.safeEnd >= this.sink.watermarks.wrote;
  }

  /**
   * Is called by a service whose progress waits for `safeEnd`. A quiet store would flush only after
   * flushCommitLogThoroughInterval, and a crash would repeat the work of all that time. The store reports a failure.
   */
  requestFlush(): void {
    const { flushed, committed } = this.sink.watermarks;
    if (flushed < committed) this.sink.flushLog?.().catch(() => {});
  }

  put(request: PutRequest, result: PutResult): void {
    this.sink.put(request, result);
  }

  park(offset: number, level: WaitLevel, target: AckTarget): void {
    this.sink.park(offset, level, target);
  }

  whenDurable(offset: number, wait: boolean, done: (status: PutMessageStatus, reason: string) => void): void {
    this.sink.whenDurable(offset, wait, done);
  }
}

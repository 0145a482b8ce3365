// Sends our own requests on one connection: it numbers, signs and encodes them, and applies the limits on open
// requests. pending-calls.ts holds each request until it is answered or times out.

import { encodeBinaryFrame } from './binary-header.ts';
import { FLAG_ONEWAY, SerializeType } from './codes.ts';
import type { ConnectionHub } from './connection-hub.ts';
import { LinkWatch, PROBE_FIELDS, type SilenceListener } from './link-watch.ts';
import { PendingCalls } from './pending-calls.ts';
import { type Sequence, sequenceOf } from './request-table.ts';
import { type Credentials, signedFields } from './signing.ts';
import type { Channel, ExtFields, ReplacedListener, ResponseCallback } from './types.ts';

type Fields = ExtFields | null | undefined;
type Body = Uint8Array | null | undefined;

/** The connection that carries the requests. */
export interface RequestChannel extends Pick<Channel, 'close' | 'isOpen' | 'remoteAddress' | 'send'> {
  /** Adds a frame with a JSON header to the output of this turn. */
  writeFrame(code: number, opaque: number, flag: number, remark: undefined, ext: Fields, body: Body): void;
}

export interface RequestOptions {
  hub: ConnectionHub;
  /** How the headers of our own requests are encoded. The default is JSON. */
  serializeType?: SerializeType;
  /** Signs our own requests. */
  credentials?: Credentials | undefined;
  /** With this, the connection is watched for silence. Only the side that has opened it can replace it. */
  silence?: SilenceListener | undefined;
}

export class OutgoingRequests {
  /**
   * The requests that await their answers. The channel passes answers on to this object, and calls its `fail` when the
   * connection closes.
   */
  readonly pending: PendingCalls;
  /** The channel tells it of all bytes that arrive, and stops it when the connection closes. */
  readonly watch: LinkWatch | undefined;
  readonly replacedListeners: ReplacedListener[] = [];
  /** Whether the connection is silent, and no other could be opened. */
  isUnreachable = false;
  /** The opaque of the last request of each sequence. Of sends, only one-way requests are noted. */
  readonly #last: Record<Sequence, number | undefined> = { sends: undefined, locks: undefined, offsets: undefined };
  readonly #channel: RequestChannel;
  readonly #hub: ConnectionHub;
  readonly #serializeType: SerializeType;
  readonly #credentials: Credentials | undefined;

  constructor(channel: RequestChannel, { credentials, hub, serializeType, silence }: RequestOptions) {
    const pending = new PendingCalls(hub.clock, () => channel.remoteAddress);
    const link = {
      get hasOpenCalls() {
        return pending.size > 0;
      },
      probe: (code: number) => this.probe(code),
    };
    this.pending = pending;
    this.watch = silence && new LinkWatch(hub.clock, link, silence);
    this.#channel = channel;
    this.#hub = hub;
    this.#serializeType = serializeType ?? SerializeType.JSON;
    this.#credentials = credentials;
  }

  /** Sends a request that gets no answer. On a closed connection it is dropped. */
  sendOneway(code: number, ext: Fields, body: Body): void {
    if (this.#channel.isOpen) this.#write(code, this.pending.nextOpaque(), FLAG_ONEWAY, ext, body);
  }

  /** Makes the peer send something, and returns the probe's opaque. The answer has no call, and is dropped. */
  probe(code: number): number {
    const opaque = this.pending.nextOpaque();
    if (this.#channel.isOpen) this.#write(code, opaque, 0, PROBE_FIELDS, null);
    return opaque;
  }

  /** Whether closing the connection now would fail a request, or could lose a message. */
  get hasUnfinished(): boolean {
    return this.pending.size > 0 || this.isUnderWay('sends');
  }

  /**
   * Tells whether a request of this sequence may still take effect. A send that has timed out does not count, since its
   * caller knows that its outcome is unknown. A late unlock or commit, however, would undo a newer request.
   */
  isUnderWay(sequence: Sequence): boolean {
    const last = this.#last[sequence];
    if (last !== undefined && !this.pending.hasArrived(last)) return true;
    return this.pending.has((code) => sequenceOf(code) === sequence);
  }

  /** Sends a request, and calls `done` exactly once. */
  request(code: number, ext: Fields, body: Body, timeoutMs: number, done: ResponseCallback): void {
    const { callLimit } = this.#hub;
    if (callLimit === undefined) this.#call(code, ext, body, timeoutMs, done);
    else {
      // The body is copied, because the request may have to wait, and the caller may reuse its buffer meanwhile.
      const copy = body && Buffer.from(body);
      callLimit.run(code, timeoutMs, done, (leftMs, ended) => this.#call(code, ext, copy, leftMs, ended));
    }
  }

  #call(code: number, ext: Fields, body: Body, timeoutMs: number, done: ResponseCallback): void {
    const ended = this.#hub.limits.closesOnTimeout === true ? this.#closingOnTimeout(done) : done;
    if (!this.#channel.isOpen) done(this.pending.closedError(code), undefined);
    else this.#write(code, this.pending.add(code, timeoutMs, ended), 0, ext, body);
  }

  #closingOnTimeout(done: ResponseCallback): ResponseCallback {
    return (error, response) => {
      if (error?.code === 'REMOTING_TIMEOUT') this.#channel.close('a request got no answer in time');
      done(error, response);
    };
  }

  #write(code: number, opaque: number, flag: number, fields: Fields, body: Body): void {
    const channel = this.#channel;
    const ext = this.#credentials === undefined ? fields : signedFields(this.#credentials, fields, body);
    if (this.#serializeType === SerializeType.ROCKETMQ) channel.send(encodeBinaryFrame(code, opaque, flag, ext, body));
    else channel.writeFrame(code, opaque, flag, undefined, ext, body);
    const sequence = sequenceOf(code);
    if (sequence !== undefined && (sequence !== 'sends' || flag === FLAG_ONEWAY)) this.#last[sequence] = opaque;
    this.watch?.wrote(this.#hub.now, code);
  }
}

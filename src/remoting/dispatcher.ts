// Routes each frame to the handler for its code. One request object serves all frames, because a handler returns before
// the next frame is read.

import { errorText, type FailStop, type Findings, GantryError, type Logger, reportBroken } from '../common/index.ts';
import { answerFault } from './answer-limit.ts';
import { FLAG_ONEWAY, RequestCode, ResponseCode } from './codes.ts';
import type { HubMember } from './connection-hub.ts';
import { decodeFrame } from './frame.ts';
import { FrameWriter } from './frame-writer.ts';
import { HeaderView } from './header-view.ts';
import type { KeptBody } from './kept-body.ts';
import { isProbeCode, PROBE_FIELD } from './link-watch.ts';
import { frameOf, LoopbackChannel } from './loopback-channel.ts';
import type { Reservation } from './memory-budget.ts';
import { expectCurrentSender, isOwnRequest, PROTOCOL_FIELDS } from './peer-protocol.ts';
import type {
  Channel,
  ExtFields,
  HeldRequest,
  Request,
  RequestGate,
  RequestGuard,
  RequestHandler,
  Responder,
} from './types.ts';
import type { UnsupportedCodes } from './unsupported-codes.ts';

const EMPTY = Buffer.alloc(0);
/** Handlers for codes below this are kept in an array. */
const DENSE_CODES = 1024;
/** The finding about a withheld refusal ends after this time. */
const WITHHELD_MS = 60_000;

/** Returns true if a response must not be sent. */
type Withholder = (code: number, remark: string | null | undefined) => boolean;

/** Sees a request before its handler does. Returns true if it has answered or deferred it in the handler's place. */
export type Diversion = (request: Request) => boolean;

/** The connection that carries responses: a socket, or an in-process channel. */
export interface ServedChannel extends Channel, HubMember {
  inFlight: number;
  readonly divert?: Diversion | undefined;
  /** The longest frame that the peer takes. A channel in this process has no frames. */
  readonly answerLimit?: number;
  /** The wall-clock time at which handling of the current input began. */
  readonly now: number;
  /** The writer of this turn. Callers must write whole frames. */
  readonly output: FrameWriter;
  respond(
    code: number,
    opaque: number,
    remark: string | null | undefined,
    ext: ExtFields | null | undefined,
    body: Uint8Array | null | undefined,
  ): void;
  /** Keeps the current request's body, `buffer[start, end)`, beyond the handler's call. */
  keepBody(buffer: Buffer, start: number, end: number): KeptBody;
  /** Hands over the current request's reservation in the memory budget, if it has one. */
  takeReservation?(): Reservation | undefined;
  /** Called when a request is held for later, and when it is released. */
  holdRequest(): void;
  releaseRequest(): void;
}

/** Gets each request frame of a channel; the body is `buffer[bodyStart, end)`. */
export type FrameHandler = (
  channel: ServedChannel,
  header: HeaderView,
  buffer: Buffer,
  bodyStart: number,
  end: number,
) => void;

/** The states of a request: not answered yet, answered, or to be answered later. */
const OPEN = 0;
const ANSWERED = 1;
const LATER = 2;

class FrameRequest implements Request {
  channel: ServedChannel;
  header: HeaderView = new HeaderView();
  buffer: Buffer = EMPTY;
  bodyStart = 0;
  bodyEnd = 0;
  code = 0;
  opaque = 0;
  oneway = false;
  now = 0;
  state = OPEN;
  readonly logger: Logger;
  readonly findings: Findings;
  readonly failStop: FailStop;
  readonly #dispatcher: FrameDispatcher;
  /** Responses to one-way requests are written here and dropped. */
  readonly #nowhere: FrameWriter = new FrameWriter();

  constructor(
    dispatcher: FrameDispatcher,
    channel: ServedChannel,
    logger: Logger,
    findings: Findings,
    failStop: FailStop,
  ) {
    this.logger = logger;
    this.findings = findings;
    this.failStop = failStop;
    this.channel = channel;
    this.#dispatcher = dispatcher;
  }

  bodyCopy(): Buffer {
    return Buffer.from(this.buffer.subarray(this.bodyStart, this.bodyEnd));
  }

  keepBody(): KeptBody {
    return this.channel.keepBody(this.buffer, this.bodyStart, this.bodyEnd);
  }

  respond(code: number, remark?: string | null, ext?: ExtFields | null, body?: Uint8Array | null): void {
    if (this.state !== OPEN) return;
    this.state = ANSWERED;
    if (code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) this.#dispatcher.unsupported?.note(this);
    if (this.oneway || this.#withholder?.(code, remark)) return;
    respondWithin(this, code, remark, ext, body);
  }

  /**
   * The Go client takes any answer to a send-back for success, and then forgets the message. It keeps the message only
   * if no answer comes, so its refusals are withheld. A loopback channel is answered, since it leads to another server.
   */
  get #withholder(): Withholder | undefined {
    const { channel, findings } = this;
    if (this.code !== RequestCode.CONSUMER_SEND_MSG_BACK || this.header.language !== 'GO') return undefined;
    if (channel instanceof LoopbackChannel) return undefined;
    return (code, remark) => {
      if (code === ResponseCode.SUCCESS) return false;
      findings.raise({
        id: 'send-back-refused',
        severity: 'warning',
        text: `The Go consumer at ${channel.remoteAddress} cannot return a failed message for a retry: ${remark}. It keeps the message, and tries it again by itself.`,
        advice:
          "Fix that cause. The group's offset in that queue cannot advance until the message " +
          'is consumed successfully, or the broker accepts it for a retry.',
        forMs: WITHHELD_MS,
      });
      return true;
    };
  }

  begin(code: number): FrameWriter {
    this.state = ANSWERED;
    const writer = this.oneway || !this.channel.isOpen ? this.#nowhere : this.channel.output;
    if (writer === this.#nowhere) writer.clear();
    writer.begin(code, this.opaque);
    return writer;
  }

  defer(): Responder {
    this.state = LATER;
    return new DeferredResponder(this, this.#withholder);
  }

  hold(): HeldRequest {
    this.state = LATER;
    const { buffer, header, bodyStart, bodyEnd } = this;
    // A request from this process comes as fields, so there is no frame to copy.
    const frame =
      this.channel instanceof LoopbackChannel
        ? frameOf(header, buffer.subarray(bodyStart, bodyEnd))
        : Buffer.from(buffer.subarray(header.start, bodyEnd));
    return new HeldFrame(this.#dispatcher, this, frame, this.#withholder);
  }

  takeOver(): void {
    this.state = LATER;
    this.channel.inFlight++;
  }
}

class DeferredResponder implements Responder {
  readonly channel: ServedChannel;
  readonly code: number;
  readonly opaque: number;
  /** Whether the peer still waits for the answer. */
  #open: boolean;
  /** A long request is likely to be held in memory until it is answered, so it keeps its reservation that long. */
  readonly #reservation: Reservation | undefined;
  readonly #withholder: Withholder | undefined;

  constructor({ channel, code, oneway, opaque }: FrameRequest, withholder?: Withholder) {
    this.#withholder = withholder;
    this.channel = channel;
    this.code = code;
    this.opaque = opaque;
    this.#open = !oneway;
    this.#reservation = oneway ? undefined : channel.takeReservation?.();
    if (this.#open) channel.inFlight++;
  }

  respond(code: number, remark?: string | null, ext?: ExtFields | null, body?: Uint8Array | null): void {
    if (!this.#open) return;
    this.giveUp();
    if (!this.#withholder?.(code, remark)) respondWithin(this, code, remark, ext, body);
  }

  /** Stops counting the request as in flight, and frees its reservation. This responder sends no answer afterwards. */
  protected giveUp(): void {
    if (!this.#open) return;
    this.#open = false;
    this.channel.inFlight--;
    this.#reservation?.release();
  }
}

class HeldFrame extends DeferredResponder implements HeldRequest {
  readonly #dispatcher: FrameDispatcher;
  /** A copy of the frame, from its header word on. */
  readonly #frame: Buffer;
  #isWaiting = true;

  constructor(dispatcher: FrameDispatcher, request: FrameRequest, frame: Buffer, withholder?: Withholder) {
    super(request, withholder);
    request.channel.holdRequest();
    this.#dispatcher = dispatcher;
    this.#frame = frame;
  }

  get bytes(): number {
    return this.#frame.length;
  }

  override respond(code: number, remark?: string | null, ext?: ExtFields | null, body?: Uint8Array | null): void {
    super.respond(code, remark, ext, body);
    this.#release();
  }

  again(): void {
    this.giveUp();
    this.#release();
    this.#dispatcher.handleHeld(this.channel, this.#frame);
  }

  #release(): void {
    if (!this.#isWaiting) return;
    this.#isWaiting = false;
    this.channel.releaseRequest();
  }
}

/** The table of handlers by request code. */
export class FrameDispatcher {
  gate: RequestGate | undefined;
  guard: RequestGuard | undefined;
  readonly unsupported: UnsupportedCodes | undefined;
  readonly #logger: Logger;
  readonly #findings: Findings;
  readonly #failStop: FailStop;
  /** The one request object. It is made for the first frame. */
  #request: FrameRequest | undefined;
  /** The header of a held request that is handled again. Like the request object, it is used for one at a time. */
  #heldHeader: HeaderView | undefined;
  readonly #dense: Array<RequestHandler | undefined> = new Array(DENSE_CODES).fill(undefined);
  readonly #others = new Map<number, RequestHandler>();
  #fallback: RequestHandler = notSupported;

  constructor(logger: Logger, findings: Findings, failStop: FailStop, unsupported?: UnsupportedCodes) {
    this.unsupported = unsupported;
    this.#logger = logger;
    this.#findings = findings;
    this.#failStop = failStop;
  }

  register(code: number, handler: RequestHandler): void {
    if (code >= 0 && code < DENSE_CODES) this.#dense[code] = handler;
    else this.#others.set(code, handler);
  }

  /** Sets the handler for unregistered codes. The default responds that the code is not supported. */
  setDefault(handler: RequestHandler): void {
    this.#fallback = handler;
  }

  /** Handles the copy that `Request.hold` has made. */
  handleHeld(channel: ServedChannel, frame: Buffer): void {
    this.#heldHeader ??= new HeaderView();
    const header = this.#heldHeader;
    this.handle(channel, header, frame, decodeFrame(frame, 0, frame.length, header), frame.length);
    header.release();
  }

  /** Handles one request frame. After a broken invariant, every request is answered with that failure. */
  handle(channel: ServedChannel, header: HeaderView, buffer: Buffer, bodyStart: number, end: number): void {
    this.#request ??= new FrameRequest(this, channel, this.#logger, this.#findings, this.#failStop);
    const request = this.#request;
    const { code } = header;
    if (isProbeCode(code) && header.get(PROBE_FIELD) !== undefined) {
      return channel.respond(ResponseCode.SUCCESS, header.opaque, null, PROTOCOL_FIELDS, null);
    }
    request.channel = channel;
    request.header = header;
    request.buffer = buffer;
    request.bodyStart = bodyStart;
    request.bodyEnd = end;
    request.code = code;
    request.opaque = header.opaque;
    request.now = channel.now;
    request.oneway = (header.flag & FLAG_ONEWAY) !== 0;
    request.state = OPEN;
    channel.meter?.received(code, request.opaque, request.oneway, request.now);
    const handler = (code >= 0 && code < DENSE_CODES ? this.#dense[code] : this.#others.get(code)) ?? this.#fallback;
    try {
      const failure = this.#failStop.failure;
      if (failure !== undefined) throw failure;
      const { divert } = channel;
      const isLocal = channel instanceof LoopbackChannel;
      const isAdmitted = this.guard === undefined || isLocal || this.guard.admits(request);
      // Gantry's own codes are not dense, so sends and pulls are spared the look-up.
      if (isAdmitted && code >= DENSE_CODES && !isLocal && isOwnRequest(code)) expectCurrentSender(request);
      if (isAdmitted && divert?.(request) !== true) {
        if (this.gate === undefined) handler(request);
        else this.gate(request, handler);
      }
      if (request.state === OPEN && !request.oneway) {
        this.#logger.error(`the handler of request ${code} gave no answer`);
        request.respond(ResponseCode.SYSTEM_ERROR, `no answer to request ${code}`);
      }
    } catch (error) {
      this.#answerError(request, error);
    }
    request.buffer = EMPTY;
  }

  #answerError(request: FrameRequest, thrown: unknown): void {
    const error = reportBroken(this.#failStop, thrown) ? this.#failStop.failure : thrown;
    const { code, channel } = request;
    const writer = channel.output;
    if (writer.isOpen) {
      writer.abandon();
      request.state = OPEN;
    }
    if (error instanceof GantryError) {
      request.respond(error.responseCode ?? ResponseCode.SYSTEM_ERROR, error.message);
      return;
    }
    this.#logger.error(`the handler of request ${code} failed: ${errorText(error)}`, {
      code,
      peer: channel.remoteAddress,
      stack: error instanceof Error ? error.stack : undefined,
    });
    request.respond(ResponseCode.SYSTEM_ERROR, errorText(error));
  }
}

/** Sends a response, or an error if the peer's frames are too short for it. */
function respondWithin(
  request: FrameRequest | DeferredResponder,
  code: number,
  remark: string | null | undefined,
  ext: ExtFields | null | undefined,
  body: Uint8Array | null | undefined,
): void {
  const { channel, opaque } = request;
  const fault = body ? answerFault(request.code, body, channel.answerLimit ?? Number.POSITIVE_INFINITY) : undefined;
  if (fault === undefined) channel.respond(code, opaque, remark, ext, body);
  else channel.respond(ResponseCode.SYSTEM_ERROR, opaque, fault, null, null);
}

function notSupported(request: Request): void {
  request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ` request type ${request.code} not supported`);
}

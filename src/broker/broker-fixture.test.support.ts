// The basis of the broker's tests: a context with a real store on an in-memory disk, a clock that is moved by hand, and
// requests and connections without sockets.

import { setImmediate } from 'node:timers/promises';
import { CollectingLogger, FakeClock, NO_FAIL_STOP, SeededRandom, serverReporters } from '../common/index.ts';
import { MemoryFileSystem } from '../io/index.ts';
import { hostField } from '../message/index.ts';
import {
  type Channel,
  decodeFrame,
  type ExtFields,
  FrameWriter,
  HeaderLayouts,
  HeaderView,
  type HeldRequest,
  KeptBody,
  LanguageCode,
  type RemotingResponse,
  type Request,
  type RequestHandler,
  type Responder,
  SlabPool,
} from '../remoting/index.ts';
import { MessageStore, type MessageStoreConfig, type PutResult } from '../store/index.ts';
import { type BrokerConfig, defaultBrokerConfig } from './base/broker-config.ts';
import { type InternalMessage, putInternal } from './base/internal-put.ts';
import { type BrokerContext, type BrokerContextOptions, createBrokerContext } from './broker-context.ts';
import { registerProcessors } from './request-processors.ts';
import type { ConsumerFilterManager } from './state/filter/consumer-filter-manager.ts';
import type { TopicConfig } from './state/topic/topic-config.ts';

/** A connection that records what is sent. */
export class FakeChannel implements Channel {
  static #ids = 0;
  readonly id: number = ++FakeChannel.#ids;
  readonly remoteAddress: string;
  readonly remoteHost: Uint8Array;
  readonly localAddress = '127.0.0.1:10911';
  isOpen = true;
  language = 'JAVA';
  version = 513;
  readonly slabs: SlabPool = new SlabPool(0);
  readonly output: FrameWriter = new FrameWriter();
  readonly sent: Array<{ code: number; ext: ExtFields }> = [];
  closedFor: string | undefined;
  unsentBytes = 0;
  /** The result of `invoke`. */
  answer: (code: number, ext: ExtFields, body: Uint8Array | null) => Promise<RemotingResponse> = () =>
    Promise.reject(new Error('nobody answers'));
  readonly #onClose: Array<() => void> = [];

  constructor(port = 50_000) {
    this.remoteAddress = `127.0.0.1:${port}`;
    this.remoteHost = hostField('127.0.0.1', port);
  }

  sendOneway(code: number, ext?: ExtFields | null): void {
    this.sent.push({ code, ext: ext ?? {} });
  }

  invoke(code: number, ext: ExtFields | null, body: Uint8Array | null): Promise<RemotingResponse> {
    return this.answer(code, ext ?? {}, body);
  }

  holdInput(): void {}

  resumeInput(): void {}

  close(reason: string): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.closedFor = reason;
    for (const fn of this.#onClose) fn();
  }

  onClose(fn: () => void): void {
    this.#onClose.push(fn);
  }

  get inFlight(): number {
    return 0;
  }

  request(): void {
    throw new Error('nobody answers');
  }

  /** Requests that wait for their response; what is sent later answers them. */
  readonly takenOver: FakeRequest[] = [];

  send(bytes: Uint8Array): void {
    const frames = Buffer.from(bytes);
    for (let at = 0; at < frames.length;) {
      const end = at + 4 + frames.readInt32BE(at);
      const header = new HeaderView();
      const bodyStart = decodeFrame(frames, at + 4, end, header);
      const ext = header.toObject();
      const index = this.takenOver.findIndex(({ opaque }) => opaque === header.opaque);
      const [request] = index < 0 ? [] : this.takenOver.splice(index, 1);
      request?.respond(header.code, header.remark ?? null, ext, frames.subarray(bodyStart, end));
      at = end;
    }
  }

  sendAll(writer: FrameWriter): void {
    this.send(writer.take().bytes);
  }

  sendWithBody(head: Uint8Array, body: { bytes: Uint8Array }): void {
    this.send(Buffer.concat([head, body.bytes]));
  }

  drop(): void {
    if (this.output.length > 0) this.send(this.output.take().bytes);
  }
}

/** The response of a handler. */
export interface Answer {
  code: number;
  remark: string | null;
  ext: Record<string, string>;
  body: Uint8Array;
}

/** A message for queue 0 of topic T, except for what `fields` changes. */
export function messageWith(fields: Partial<InternalMessage>): InternalMessage {
  return {
    topic: 'T',
    queueId: 0,
    flag: 0,
    sysFlag: 0,
    bornTimestamp: 1,
    bornHost: new FakeChannel().remoteHost,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: Buffer.from('x'),
    properties: new Map(),
    waitStoreMsgOK: true,
    ...fields,
  };
}

type Reach = NonNullable<BrokerContextOptions['reach']>;

/** A broker without sockets. */
export class BrokerFixture {
  readonly fs: MemoryFileSystem;
  readonly clock: FakeClock;
  readonly logger: CollectingLogger;
  readonly context: BrokerContext;
  /** Names of the topics that were registered with name servers. */
  readonly registered: string[] = [];
  readonly handlers: Map<number, RequestHandler> = new Map();
  /** Called after each request that was held and then handled again. */
  readonly turnEnds: Array<() => void> = [];
  /** Cached header layouts, as a server has them; undefined parses each header from scratch. */
  layouts: HeaderLayouts | undefined = new HeaderLayouts();

  private constructor(
    deps: { fs: MemoryFileSystem; clock: FakeClock; logger: CollectingLogger },
    store: MessageStore,
    config: BrokerConfig,
    filters: ConsumerFilterManager | undefined,
    reach: Reach | undefined,
  ) {
    this.fs = deps.fs;
    this.clock = deps.clock;
    this.logger = deps.logger;
    this.context = createBrokerContext({
      ...deps,
      ...serverReporters(deps, deps.clock),
      failStop: NO_FAIL_STOP,
      config,
      random: new SeededRandom(1),
      store,
      ...(filters === undefined ? {} : { filters }),
      ...(reach === undefined ? {} : { reach }),
      storeHost: hostField(config.brokerIP1, config.listenPort),
      registerTopics: (topics: readonly TopicConfig[]) => {
        for (const topic of topics) this.registered.push(topic.topicName);
      },
    });
  }

  /** Opens a small store at `/store`, with the files that `fs` contains. */
  static async open(
    options: {
      fs?: MemoryFileSystem;
      clock?: FakeClock;
      broker?: Partial<BrokerConfig>;
      store?: Partial<MessageStoreConfig>;
      /** The filters from which the store writes filter bits. */
      filters?: ConsumerFilterManager;
      /** Requests to other brokers. */
      reach?: Reach;
    } = {},
  ): Promise<BrokerFixture> {
    const clock = options.clock ?? new FakeClock();
    const fs = options.fs ?? new MemoryFileSystem({ clock, directories: ['/store/config'] });
    const logger = new CollectingLogger();
    let fixture: BrokerFixture | undefined;
    const store = await MessageStore.open(
      {
        storePathRootDir: '/store',
        mappedFileSizeCommitLog: 256 * 1024,
        mappedFileSizeConsumeQueue: 20_000,
        maxHashSlotNum: 100,
        maxIndexNum: 400,
        ...options.store,
      },
      {
        fs,
        clock,
        logger,
        memoryBytes: 1 << 30,
        processId: 1,
        isGiven: (key) =>
          fixture?.context.settings.isGiven(key) === true || key in { ...options.store, ...options.broker },
        filterBits: (...record) => options.filters?.bitsOf(...record),
      },
    );
    fixture = new BrokerFixture(
      { fs, clock, logger },
      store,
      { ...defaultBrokerConfig(), ...options.broker },
      options.filters,
      options.reach,
    );
    return fixture;
  }

  /** Stores a message without a handler, and waits until it is as durable as the settings promise. */
  put(message: InternalMessage): Promise<PutResult> {
    const { store, storeHost } = this.context;
    return new Promise((resolve) =>
      putInternal(store, { ...message, isNew: true }, storeHost, (_status, result) => resolve(result)),
    );
  }

  /** Waits until everything in the log is in its queues. */
  async dispatched(): Promise<void> {
    const { store } = this.context;
    while (store.watermarks.dispatched < store.watermarks.wrote) await setImmediate();
  }

  /** Registers the broker's handlers for all codes that have none yet. */
  registerRest(): void {
    const register = (code: number, handler: RequestHandler): void =>
      this.register(code, this.handlers.get(code) ?? handler);
    registerProcessors({ register }, this.context);
  }

  register(code: number, handler: RequestHandler): void {
    this.handlers.set(code, handler);
  }

  /**
   * Calls the handler of a request code and waits for the response. An exception becomes the response that the server
   * would send.
   */
  ask(
    code: number,
    fields: Record<string, string | number | boolean> = {},
    body: string | Uint8Array = '',
    channel: Channel = new FakeChannel(),
  ): Promise<Answer> {
    const handler = this.handlers.get(code);
    if (handler === undefined) {
      return Promise.resolve({
        code: 3,
        remark: ` request type ${code} not supported`,
        ext: {},
        body: new Uint8Array(0),
      });
    }
    const request = new FakeRequest(code, fields, body, channel, handler, this);
    request.handle();
    return request.answer;
  }
}

class FakeRequest implements Request, HeldRequest {
  static #opaques = 0;
  readonly channel: Channel;
  readonly code: number;
  readonly opaque: number = ++FakeRequest.#opaques;
  readonly oneway = false;
  readonly header: HeaderView;
  readonly buffer: Buffer;
  readonly bodyStart = 0;
  readonly bodyEnd: number;
  readonly answer: Promise<Answer>;
  readonly bytes = 0;
  readonly #handler: RequestHandler;
  readonly #broker: BrokerFixture;
  #resolve: (answer: Answer) => void = () => {};

  constructor(
    code: number,
    fields: Record<string, string | number | boolean>,
    body: string | Uint8Array,
    channel: Channel,
    handler: RequestHandler,
    broker: BrokerFixture,
  ) {
    this.#handler = handler;
    this.#broker = broker;
    this.code = code;
    this.channel = channel;
    this.buffer = typeof body === 'string' ? Buffer.from(body) : Buffer.from(body);
    this.bodyEnd = this.buffer.length;
    // Encodes the request as it would arrive on a connection.
    const writer = new FrameWriter();
    writer.begin(code, this.opaque, 0);
    writer.fields(fields);
    writer.endHeader();
    writer.endFrame();
    const { bytes } = writer.take();
    this.header = new HeaderView();
    decodeFrame(bytes, 4, bytes.length, this.header, broker.layouts);
    this.header.version = channel.version;
    this.header.languageCode = LanguageCode[channel.language as keyof typeof LanguageCode];
    this.answer = new Promise((resolve) => {
      this.#resolve = resolve;
    });
  }

  get now(): number {
    return this.#broker.clock.now();
  }

  respond(code: number, remark?: string | null, ext?: ExtFields | null, body?: Uint8Array | null): void {
    const texts = Object.entries(ext ?? {}).filter(([, value]) => value !== null && value !== undefined);
    this.#resolve({
      code,
      remark: remark ?? null,
      ext: Object.fromEntries(texts.map(([name, value]) => [name, String(value)])),
      body: body ?? new Uint8Array(0),
    });
  }

  again(): void {
    this.handle();
    for (const fn of this.#broker.turnEnds) fn();
  }

  handle(): void {
    try {
      this.#handler(this);
    } catch (error) {
      const responseCode = (error as { responseCode?: number }).responseCode ?? 1;
      this.respond(responseCode, (error as Error).message);
    }
  }

  hold(): HeldRequest {
    return this;
  }

  bodyCopy(): Buffer {
    return Buffer.from(this.buffer);
  }

  keepBody(): KeptBody {
    return new KeptBody(this.bodyCopy());
  }

  defer(): Responder {
    return this;
  }

  begin(): FrameWriter {
    throw new Error('answered by respond only');
  }

  takeOver(): void {
    (this.channel as FakeChannel).takenOver.push(this);
  }
}

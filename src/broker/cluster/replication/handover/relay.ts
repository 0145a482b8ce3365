// Intercepts all requests that need the master, before they reach their handlers. During a handover the requests are
// held. In a group with elections, every slave forwards them to its master, since it may have been the master in a
// client's route. RocketMQ has nothing like it: its clients keep a route for 30 s, and with a single broker group their
// sends fail for that long.
//
// A request is forwarded inside GANTRY_FORWARD, which this broker signs with its own key. The client's permissions have
// been checked here by then, and the request names its user for later checks. forwarded.ts is the other end.

import { callerFields } from '../../../../auth/index.ts';
import { errorText, GantryError } from '../../../../common/index.ts';
import {
  type Channel,
  type ExtFields,
  type HeldRequest,
  type Request,
  RequestCode,
  type RequestHandler,
  type Responder,
  ResponseCode,
  requestRow,
} from '../../../../remoting/index.ts';
import type { Rights } from '../../../base/rights.ts';
import { SUBSCRIPTION } from '../../../consume/pull/pull-message.ts';
import type { ConsumerManager } from '../../../state/client/consumer-manager.ts';
import type { Member } from '../role/member.ts';
import type { Forwarding } from './types.ts';

type Dependencies = Pick<Member, 'brokerAddress' | 'config' | 'peerClock' | 'reach' | 'role'> & {
  readonly consumers: ConsumerManager;
  readonly rights: Rights;
};

/** A broker counts as a former master for this long, which is four times as long as a client keeps a route. */
const FORMER_MASTER_MS = 120_000;
/** The timeout of a forwarded request is this long, plus the time that the request asks to wait for messages. */
const ANSWER_MS = 30_000;
const PROBE_MS = 3000;
const MAX_POLL_MS = 600_000;
/** Once held and forwarded requests exceed this many bytes, any connection that sends another is paused. */
const MAX_BYTES = 64 * 1024 * 1024;
/** Each request is counted as this many bytes plus its body. */
const REQUEST_BYTES = 1024;

/** What a former master knows of its clients. Its departure waits for them. */
interface Target {
  /** The broker that this one has handed over to. It is undefined after a failover. */
  readonly successor: string | undefined;
  readonly sinceMs: number;
  requests: number;
  lastSendMs: number;
  lastSender: string | undefined;
}

export class Relay {
  readonly #deps: Dependencies;
  /** Undefined unless requests are being held. */
  #held: HeldRequest[] | undefined;
  #heldBytes = 0;
  #awaited = 0;
  #target: Target | undefined;
  #forwardedBytes = 0;
  /** A master that has not answered a forwarded request, or takes none. */
  #unreached: string | undefined;
  #probe: Promise<unknown> | undefined;
  readonly #paused = new Set<Channel>();
  /** For each client, the brokers to which its requests were forwarded. They must be told when it disconnects. */
  readonly #told = new WeakMap<Channel, Set<string>>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
    deps.role.onReplaced = () => this.#beginForwarding();
  }

  /** Returns a handler that gets its requests through this relay. */
  around(handler: RequestHandler): RequestHandler {
    return this.holding((request) => {
      const master = this.#masterFor(request);
      if (master === undefined) handler(request);
      else this.#forward(master, request);
    });
  }

  /** Returns a handler whose requests are held during a handover, but never forwarded. */
  holding(handler: RequestHandler): RequestHandler {
    return (request) => (this.#held === undefined ? handler(request) : this.#hold(this.#held, request));
  }

  /**
   * Whether a client need not abandon the requests that it has sent here. Only a handover answers all that were open.
   */
  get isRelaying(): boolean {
    return this.#held !== undefined || this.#liveTarget()?.successor !== undefined;
  }

  /** The number of held requests whose senders wait for an answer. */
  get awaited(): number {
    return this.#awaited;
  }

  get forwarding(): Forwarding | undefined {
    const target = this.#liveTarget();
    if (target === undefined) return undefined;
    const now = this.#deps.peerClock.monotonic();
    const { lastSendMs, lastSender: from, requests, sinceMs } = target;
    const lastSend = from === undefined ? undefined : { agoMs: Math.round(now - lastSendMs), from };
    return { to: this.#addressOf(target), forMs: Math.round(now - sinceMs), requests, lastSend };
  }

  hold(): void {
    this.#held ??= [];
  }

  /**
   * Handles the held requests in their order, and returns their number. With `successor`, they and all later ones are
   * forwarded. Handlers must not call this.
   */
  release(successor?: string): number {
    const held = this.#held ?? [];
    this.#held = undefined;
    this.#heldBytes = 0;
    this.#awaited = 0;
    if (successor !== undefined) this.#beginForwarding(successor);
    this.#ease();
    for (const request of held) request.again();
    return held.length;
  }

  #beginForwarding(successor?: string): void {
    const sinceMs = this.#deps.peerClock.monotonic();
    this.#target = { successor, sinceMs, requests: 0, lastSendMs: 0, lastSender: undefined };
  }

  /** Returns undefined unless this broker was the master lately, and knows the present one. */
  #liveTarget(): Target | undefined {
    const { peerClock, role } = this.#deps;
    const target = this.#target;
    if (target !== undefined && (!role.isSlave || peerClock.monotonic() - target.sinceMs > FORMER_MASTER_MS)) {
      this.#target = undefined;
    }
    return (role.electedAddr ?? target?.successor) === undefined ? undefined : this.#target;
  }

  /** Returns the present master, since the successor may have handed over to another broker meanwhile. */
  #addressOf(target: Target): string {
    return this.#deps.role.electedAddr ?? target.successor!;
  }

  /** Returns the address to which a request is forwarded, or undefined if this broker answers it. */
  #masterFor({ code }: Request): string | undefined {
    const { role } = this.#deps;
    const target = this.#target && this.#liveTarget();
    if (target?.successor !== undefined) return this.#addressOf(target);
    if (!role.isSlave || role.isActing) return undefined;
    const master = role.electedAddr;
    if (master === undefined || this.#servesAsSlave(code, target !== undefined)) return undefined;
    if (master !== this.#unreached) return master;
    // The master is a Java broker, or out of reach. A slave's refusal lets the client try another group at once.
    this.#probe ??= this.#probeMaster(master);
    return undefined;
  }

  #servesAsSlave(code: number, isFormerMaster: boolean): boolean {
    const { config } = this.#deps;
    const { role, sequence } = requestRow(code);
    if (role === 'pull') return config.slaveReadEnable;
    // In strict mode the master asks its slaves for their own votes on a lock.
    if (sequence === 'locks') return config.lockInStrictMode;
    // The offsets of a former master may belong to messages that the group has lost.
    return code === RequestCode.QUERY_CONSUMER_OFFSET && !isFormerMaster && this.#deps.role.isOnline;
  }

  async #probeMaster(address: string): Promise<void> {
    const asked = this.#deps.reach.invoke(address, RequestCode.GANTRY_IS_RELAYING, {}, null, PROBE_MS);
    if ((await asked.catch(() => undefined))?.code === ResponseCode.SUCCESS) this.#unreached = undefined;
    this.#probe = undefined;
  }

  #hold(held: HeldRequest[], request: Request): void {
    if (!request.oneway) this.#awaited++;
    held.push(request.hold());
    this.#heldBytes += REQUEST_BYTES + request.bodyEnd - request.bodyStart;
    this.#press(request.channel);
  }

  #forward(address: string, request: Request): void {
    const { brokerAddress, peerClock, reach } = this.#deps;
    const { channel, code, header } = request;
    // For a moment, two slaves may each believe that the other is the master. No broker forwards a request twice.
    const via = header.get('gantryVia')?.split(';') ?? [];
    if (via.includes(brokerAddress)) {
      return request.respond(ResponseCode.SERVICE_NOT_AVAILABLE, 'the group has no master now');
    }
    const { kind, waitField } = requestRow(code);
    const pollMs = waitField === undefined ? 0 : Math.max(0, header.longOr(waitField, 0));
    const fields: ExtFields = {
      ...header.toObject(),
      ...(kind === 'pull' && this.#subscriptionOf(request)),
      ...callerFields(this.#deps.rights.callerOf(request)),
      gantryCode: code,
      gantryVia: [...via, brokerAddress].join(';'),
      gantryOneway: request.oneway,
      gantryClient: channel.id,
      gantryClientAddress: channel.remoteAddress,
      gantryLanguage: header.languageCode,
      gantryVersion: header.version,
    };
    const target = this.#target;
    if (target !== undefined) target.requests++;
    if (target !== undefined && kind === 'send') {
      target.lastSendMs = peerClock.monotonic();
      target.lastSender = channel.remoteAddress;
    }
    const body = request.bodyCopy();
    const bytes = REQUEST_BYTES + body.length;
    const responder = request.defer();
    // Requests that wait for messages don't count against MAX_BYTES, or they could keep connections paused for their
    // whole wait.
    if (pollMs === 0) this.#forwardedBytes += bytes;
    this.#press(channel);
    void reach
      .invoke(address, RequestCode.GANTRY_FORWARD, fields, body, ANSWER_MS + Math.min(pollMs, MAX_POLL_MS))
      .then((answer) => {
        if (answer.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) {
          throw new GantryError('REMOTING_CONNECT', 'it takes no forwarded requests');
        }
        responder.respond(answer.code, answer.remark, answer.ext, answer.body);
      })
      .catch((error: unknown) => {
        this.#unreached = address;
        refuse(responder, address, error);
      })
      .finally(() => {
        if (pollMs === 0) this.#forwardedBytes -= bytes;
        this.#ease();
      });
    this.#tellWhenGone(channel, address);
  }

  /**
   * Returns the fields that add the consumer's subscription to a forwarded pull. The new master may not know the
   * subscription, because a consumer with an old route has not sent a heartbeat to the new master.
   */
  #subscriptionOf({ channel, header }: Request): ExtFields {
    const sysFlag = header.int('sysFlag');
    if ((sysFlag & SUBSCRIPTION) !== 0) return {};
    const group = this.#deps.consumers.find(header.required('consumerGroup'));
    const data = (group?.subscriptionsOf(channel) ?? group?.subscriptions)?.get(header.required('topic'))?.data;
    if (data === undefined || data.subVersion < header.longOr('subVersion', 0)) return {};
    return { sysFlag: sysFlag | SUBSCRIPTION, subscription: data.subString, expressionType: data.expressionType };
  }

  /**
   * Tells the master when the client disconnects. Otherwise a pop that waits there would take messages for a client
   * that has gone.
   */
  #tellWhenGone(channel: Channel, address: string): void {
    const addresses = this.#told.get(channel) ?? new Set();
    if (addresses.has(address)) return;
    this.#told.set(channel, addresses.add(address));
    channel.onClose(() => {
      const fields = { gantryClient: channel.id, gantryGone: true };
      // If this fails, the connection between the brokers has ended, and the master has dropped all clients that were
      // forwarded over it.
      this.#deps.reach.invoke(address, RequestCode.GANTRY_FORWARD, fields, null, ANSWER_MS).catch(() => {});
    });
  }

  #press(channel: Channel): void {
    if (this.#heldBytes + this.#forwardedBytes <= MAX_BYTES) return;
    channel.holdInput();
    this.#paused.add(channel);
  }

  #ease(): void {
    if (this.#paused.size === 0 || this.#heldBytes + this.#forwardedBytes > MAX_BYTES / 2) return;
    for (const channel of this.#paused) channel.resumeInput();
    this.#paused.clear();
  }
}

/**
 * Answers a request that could not be forwarded. SERVICE_NOT_AVAILABLE makes a proxy send the request to another
 * broker, so that code is used only if the request has certainly not reached the master.
 */
function refuse(responder: Responder, master: string, error: unknown): void {
  const isUnsent = error instanceof GantryError && error.code === 'REMOTING_CONNECT';
  responder.respond(
    isUnsent ? ResponseCode.SERVICE_NOT_AVAILABLE : ResponseCode.SYSTEM_ERROR,
    `the master is ${master} now, and this broker cannot forward the request: ${errorText(error)}`,
  );
}

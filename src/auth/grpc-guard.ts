// All gRPC requests are checked here. RocketMQ does this in its AuthenticationPipeline and AuthorizationPipeline.

import { RequestCode, splitAddress } from '../remoting/index.ts';
import type { AccessControl } from './access-control.ts';
import type { Caller } from './caller.ts';
import type { Need } from './model.ts';
import { needsOf } from './request-needs.ts';
import { type SigningKey, sameSecret } from './signature.ts';
import type { CountedConnection } from './user-connections.ts';

const PACKAGE = 'apache.rocketmq.v2.';

export interface SignedCall {
  readonly headers: Readonly<Record<string, unknown>>;
  /** All calls of a connection have the same object here. */
  readonly peer: { readonly remoteAddress: string };
  readonly isConnected: boolean;
  disconnect(): void;
  probe(): () => boolean;
}

/** The name is empty if a whitelist has admitted the call without a valid signature. */
export type GrpcDecision = { readonly refusal: string } | { readonly refusal?: undefined; readonly username: string };

type Named = { readonly name: string } | null | undefined;

/** The fields in which requests name topics and groups. */
interface Message {
  readonly topic?: Named;
  readonly group?: Named;
  readonly messageQueue?: Message | null;
  readonly messages?: readonly Message[];
  readonly settings?: {
    readonly publishing?: { readonly topics: readonly Named[] } | null;
    readonly subscription?: { readonly group: Named; readonly subscriptions: readonly Message[] } | null;
  } | null;
}

export class GrpcGuard {
  readonly #access: AccessControl;
  /**
   * The last signature that was computed with each key. A client signs only the time, which changes once a second, so
   * most calls need no new computation.
   */
  readonly #last = new WeakMap<SigningKey, { time: string; signature: string }>();
  /** A stream's signature must be fresh only at its first message. */
  readonly #fresh = new WeakSet<SignedCall>();
  readonly #connections = new WeakMap<object, CountedConnection>();

  constructor(access: AccessControl) {
    this.#access = access;
  }

  /** `type` is the message's name without its package. */
  async decide(call: SignedCall, type: string, message: object): Promise<GrpcDecision> {
    const access = this.#access;
    const authorization = String(call.headers['authorization'] ?? '');
    const username = /[ ,]Credential=([^,/]*)/.exec(authorization)?.[1] ?? '';
    const signature = /[ ,]Signature=([^, ]*)/.exec(authorization)?.[1] ?? '';
    const time = String(call.headers['x-mq-date-time'] ?? '');
    const loading = access.accounts.load?.(username);
    if (loading !== undefined) await loading;
    const isSignedBy = (key: SigningKey): boolean =>
      sameSecret(this.#sign(key, time), signature.toLowerCase()) && this.#isFresh(call, time);
    const refusal = access.check({
      username,
      sourceIp: splitAddress(call.peer.remoteAddress).host,
      request: PACKAGE + type,
      isSignedBy,
      needs: () => grpcNeeds(type, message),
    });
    if (refusal !== undefined) return { refusal };
    const account = access.accounts.get(username);
    const { enabled, whitelist } = access.config.authentication;
    const isProven = account !== undefined && (!enabled || !whitelist.has(PACKAGE + type) || isSignedBy(account.key));
    if (!isProven) return { username: '' };
    const overQuota = account.isSuper ? undefined : access.connections.refusal(username, this.#connectionOf(call));
    return overQuota === undefined ? { username } : { refusal: overQuota };
  }

  #connectionOf(call: SignedCall): CountedConnection {
    const known = this.#connections.get(call.peer);
    if (known !== undefined) return known;
    const connection = {
      get isOpen() {
        return call.isConnected;
      },
      close: () => call.disconnect(),
      probe: () => call.probe(),
    };
    this.#connections.set(call.peer, connection);
    return connection;
  }

  #sign(key: SigningKey, time: string): string {
    if (this.#last.get(key)?.time !== time) this.#last.set(key, { time, signature: key.sign('hex', time) });
    return this.#last.get(key)!.signature;
  }

  #isFresh(call: SignedCall, time: string): boolean {
    const { clock, config } = this.#access;
    // Only a time is accepted as the signed text. Otherwise the signature of a remoting request would pass here.
    if (!/^\d[\dTZ:.+-]{7,34}$/.test(time)) return false;
    if (config.signatureAgeMs === 0 || this.#fresh.has(call)) return true;
    const signedAt = Date.parse(time.replace(/^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)/, '$1-$2-$3T$4:$5:'));
    if (Math.abs(clock.now() - signedAt) <= config.signatureAgeMs) this.#fresh.add(call);
    return this.#fresh.has(call);
  }
}

/** A call needs what the remoting request needs that does the same, so the rules of both protocols can't differ. */
function grpcNeeds(type: string, message: Message): Need[] {
  const as = (request: keyof typeof RequestCode, topic: Named, group?: Named): Need[] => {
    const fields: Record<string, string | undefined> = { topic: topic?.name, consumerGroup: group?.name };
    return needsOf(RequestCode[request], { cluster: '', field: (name) => fields[name] ?? '', body: () => ({}) });
  };
  const topic = message.topic ?? message.messageQueue?.topic;
  switch (type) {
    case 'SendMessageRequest':
      // Unlike RocketMQ, we check every message, not only the first.
      return (message.messages ?? []).flatMap((one) => as('SEND_MESSAGE', one.topic));
    case 'EndTransactionRequest':
      return as('END_TRANSACTION', topic);
    case 'RecallMessageRequest':
      return as('RECALL_MESSAGE', topic);
    case 'QueryRouteRequest':
      return as('GET_ROUTEINFO_BY_TOPIC', topic);
    case 'QueryOffsetRequest':
      return as('SEARCH_OFFSET_BY_TIMESTAMP', message.messageQueue?.topic);
    case 'HeartbeatRequest':
    case 'NotifyClientTerminationRequest':
      return as('UNREGISTER_CLIENT', undefined, message.group);
    case 'TelemetryCommand': {
      const { publishing, subscription } = message.settings ?? {};
      const needs = (publishing?.topics ?? []).flatMap((one) => as('SEND_MESSAGE', one));
      if (!subscription) return needs;
      const topics = [undefined, ...subscription.subscriptions.map((one) => one.topic)];
      return [...needs, ...topics.flatMap((one) => as('POP_MESSAGE', one, subscription.group))];
    }
    default:
      return as('POP_MESSAGE', topic, message.group);
  }
}

/** The calls that lead to requests for which a broker checks the client, by the codes of those requests. */
const CALLS: ReadonlyMap<number, string> = new Map([
  [RequestCode.SEND_MESSAGE_V2, `${PACKAGE}SendMessageRequest`],
  [RequestCode.POP_MESSAGE, `${PACKAGE}ReceiveMessageRequest`],
  [RequestCode.POP_LITE_MESSAGE, `${PACKAGE}ReceiveMessageRequest`],
  [RequestCode.PULL_MESSAGE, `${PACKAGE}PullMessageRequest`],
  [RequestCode.CONSUMER_SEND_MSG_BACK, `${PACKAGE}ForwardMessageToDeadLetterQueueRequest`],
  [RequestCode.END_TRANSACTION, `${PACKAGE}EndTransactionRequest`],
  [RequestCode.HEART_BEAT, `${PACKAGE}EndTransactionRequest`],
]);

/** Returns whom the requests for a gRPC client must name, by their codes. */
export function grpcCallers(access: AccessControl, username: string, address: string): Map<number, Caller> {
  const sourceIp = splitAddress(address).host;
  return new Map(
    Array.from(CALLS, ([code, call]) => [code, { username, sourceIp, isChecked: access.authorizes(call) }]),
  );
}

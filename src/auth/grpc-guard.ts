// All gRPC requests are checked here. RocketMQ does this in its AuthenticationPipeline and AuthorizationPipeline.

import { splitAddress } from '../remoting/index.ts';
import type { AccessControl } from './access-control.ts';
import type { Action, Need } from './model.ts';
import { groupNeed, topicNeed } from './request-needs.ts';
import { type SigningKey, sameSecret } from './signature.ts';

export interface SignedCall {
  readonly headers: Readonly<Record<string, unknown>>;
  readonly peer: { readonly remoteAddress: string };
}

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

  constructor(access: AccessControl) {
    this.#access = access;
  }

  /** Resolves to the reason for a refusal, or to undefined. `type` is the message's name without its package. */
  async refusal(call: SignedCall, type: string, message: object): Promise<string | undefined> {
    const authorization = String(call.headers['authorization'] ?? '');
    const username = /[ ,]Credential=([^,/]*)/.exec(authorization)?.[1] ?? '';
    const signature = /[ ,]Signature=([^, ]*)/.exec(authorization)?.[1] ?? '';
    const time = String(call.headers['x-mq-date-time'] ?? '');
    const loading = this.#access.accounts.load?.(username);
    if (loading !== undefined) await loading;
    return this.#access.check({
      username,
      sourceIp: splitAddress(call.peer.remoteAddress).host,
      request: `apache.rocketmq.v2.${type}`,
      isSignedBy: (key) => sameSecret(this.#sign(key, time), signature.toLowerCase()) && this.#isFresh(call, time),
      needs: () => needsOf(type, message),
    });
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

function needsOf(type: string, message: Message): Need[] {
  const topic = (named: Named, ...actions: Action[]): Need =>
    topicNeed(named?.name ?? '', actions, message.group?.name);
  const group = (named: Named): Need => groupNeed(named?.name ?? '', ['Sub']);
  switch (type) {
    case 'SendMessageRequest':
      // Unlike RocketMQ, we check every message, not only the first.
      return (message.messages ?? []).map((one) => topic(one.topic, 'Pub'));
    case 'EndTransactionRequest':
    case 'RecallMessageRequest':
      return [topic(message.topic, 'Pub')];
    case 'QueryRouteRequest':
      return [topic(message.topic, 'Pub', 'Sub')];
    case 'QueryOffsetRequest':
      return [topic(message.messageQueue?.topic, 'Sub', 'Get')];
    case 'HeartbeatRequest':
    case 'NotifyClientTerminationRequest':
      return message.group?.name ? [group(message.group)] : [];
    case 'TelemetryCommand': {
      const { publishing, subscription } = message.settings ?? {};
      const needs = (publishing?.topics ?? []).map((one) => topic(one, 'Pub'));
      if (!subscription) return needs;
      return [...needs, group(subscription.group), ...subscription.subscriptions.map((one) => topic(one.topic, 'Sub'))];
    }
    default:
      return [group(message.group), topic(message.topic ?? message.messageQueue?.topic, 'Sub')];
  }
}

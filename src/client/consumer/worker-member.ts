// Makes a Worker a member of its group, and tells its PopService which brokers have its topics.

import { MINUTE_MS } from '../../common/index.ts';
import type { StoredMessage } from '../../message/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { Events } from '../connection/events.ts';
import type { ConsumeFromWhere } from '../connection/heartbeat.ts';
import type { OwnProblem } from '../connection/readiness.ts';
import { noRouteWarning } from '../connection/route-warnings.ts';
import type { GroupPolicy } from '../fetch/pop-protocol.ts';
import type { PopSources } from '../fetch/pop-sources.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { ConcurrentContext, type MessageListener } from './consume-service.ts';
import type { RunningState } from './consumer-running-info.ts';
import { HandlerHost } from './handler-host.ts';
import { PopMember } from './pop-member.ts';
import { PopService } from './pop-service.ts';
import type { WorkerOptions } from './worker.ts';

const GROUP_DEFAULT_RETRIES = 16;

export class WorkerMember extends PopMember {
  protected readonly consumeType = 'CONSUME_PASSIVELY';
  protected readonly from: ConsumeFromWhere;
  readonly #options: WorkerOptions;
  readonly #listener: MessageListener;
  readonly #host: HandlerHost;
  readonly #service: PopService;

  constructor(client: ClientInstance, options: WorkerOptions, listener: MessageListener, events: Events) {
    super(client, options.group);
    this.from = options.consumeFromWhere ?? 'CONSUME_FROM_FIRST_OFFSET';
    this.#options = options;
    this.#listener = listener;
    const oneByOne = { ...options, consumeMessageBatchMaxSize: 1, messageModel: this.messageModel } as const;
    this.#host = new HandlerHost(client, oneByOne, events, { inOrder: options.order !== undefined });
    this.#service = new PopService(client, {
      ...options,
      ...this.#host.shared,
      listener,
      popInvisibleTime: options.popInvisibleTime ?? 30_000,
      failsWithErrors: true,
      notePolicy: (policy) => this.#notePolicy(policy),
      order: options.order,
      initMode: this.from === 'CONSUME_FROM_FIRST_OFFSET' ? 0 : 1,
      consumeTimeoutMs: Math.ceil((options.consumeTimeoutMinutes ?? Number.POSITIVE_INFINITY) * MINUTE_MS),
      waiter: this.waiter,
      protocol: this.protocol,
      subscription: (topic) => this.subscriptions.get(topic),
      giveUp: (message, lastError) => this.#host.sendBack.giveUp(message, lastError),
    });
  }

  setPaused(isPaused: boolean): void {
    this.#service.setPaused(isPaused);
  }

  protected get sources(): PopSources {
    return this.#service.sources;
  }

  protected override assignSources(): void {
    super.assignSources();
    for (const topic of this.unroutedTopics()) this.client.warn(noRouteWarning(this.group, topic));
  }

  override consumeDirectly(stored: StoredMessage, brokerName: string): Promise<object> {
    return this.#host.consumeDirectly(stored, brokerName, (messages, call) =>
      this.#listener(messages, new ConcurrentContext(call)),
    );
  }

  protected override onStart(): void {
    this.#host.shared.stalls.start();
  }

  protected override async onClose(): Promise<void> {
    await this.#host.finish(this.#service.stop(), this.#options.closeTimeoutMs ?? Number.POSITIVE_INFINITY);
    await this.leave();
    await this.#service.close();
    await this.#host.shared.trace?.close();
  }

  protected override problems(): OwnProblem[] {
    if (!this.isRunning()) return super.problems();
    return [...this.topics().flatMap((topic) => this.#refusals(topic)), ...this.#host.problems()];
  }

  protected runningState(): RunningState {
    return {
      concurrency: this.#host.shared.concurrency,
      orderly: this.#options.order !== undefined,
      popQueues: this.#service.sources.list(),
      consumed: this.#service.calls.counts,
    };
  }

  #notePolicy(policy: GroupPolicy | undefined): void {
    const { maxReconsumeTimes, retryDelayMs, retryPolicy } = this.#options;
    if (retryPolicy === 'worker') return;
    if (policy === undefined) {
      if (retryPolicy === undefined) return;
      const text = "retryPolicy 'group' needs Gantry 0.7, and a broker does not tell the group's retries";
      this.client.repeated.once(`${this.group} retries`, `${this.group}: ${text}`);
      return;
    }
    const { delaysMs, retries } = policy;
    const { shared } = this.#host;
    // Every group has a limit. One that nobody has chosen must not make an ordered Worker give up a message.
    const hasLimit = retries >= 0 && (retryPolicy === 'group' || retries !== GROUP_DEFAULT_RETRIES);
    const limit = hasLimit && maxReconsumeTimes === undefined ? retries : shared.maxReconsumeTimes;
    const delayOf = ({ reconsumeTimes }: ReceivedMessage) => delaysMs?.[reconsumeTimes] ?? delaysMs?.at(-1);
    shared.retries.setPolicy(limit, retryDelayMs ?? delayOf);
  }

  #refusals(topic: string): OwnProblem[] {
    const targets = this.popTargets(topic);
    if (typeof targets === 'string') return [{ code: 'no-assignment', text: targets, isFatal: true }];
    const sources = this.#service.sources.list().filter(({ queue }) => queue.topic === topic);
    const texts = sources.flatMap(({ refusal }) => refusal ?? []);
    return texts.map((text) => ({ code: 'no-broker', text, isFatal: texts.length === sources.length }));
  }
}

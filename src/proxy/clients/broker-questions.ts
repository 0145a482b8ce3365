// Forwards requests from brokers to a gRPC client's telemetry stream: check a transaction, print a stack trace, consume
// one message, unsubscribe from a lite topic. In RocketMQ, see ProxyChannel and GrpcClientChannel.

import type { Clock, Timer } from '../../common/index.ts';
import type { StoredMessage } from '../../message/index.ts';
import { type RemotingResponse, RequestCode, ResponseCode, toJsonBytes } from '../../remoting/index.ts';
import { answerOf } from '../brokers/brokers.ts';
import { toProtocolMessage } from '../messages/received-message.ts';
import { CHECK_MARK, encodeTransactionId } from '../messages/transaction-id.ts';
import { Code } from '../protocol/codes.ts';
import type { Settings, TelemetryCommand } from '../protocol/types.ts';

export interface AskedClient {
  readonly settings?: Settings | undefined;
  readonly command: ((command: TelemetryCommand) => void) | undefined;
}

interface OpenQuestion {
  readonly answer: (command: TelemetryCommand) => void;
  readonly timer: Timer;
}

export class BrokerQuestions {
  readonly #client: AskedClient;
  readonly #clock: Clock;
  readonly #answerMs: number;
  readonly #open = new Map<string, OpenQuestion>();
  #nonce = 0;

  constructor(client: AskedClient, clock: Clock, answerMs: number) {
    this.#client = client;
    this.#clock = clock;
    this.#answerMs = answerMs;
  }

  /** Forwards a broker's request. Returns undefined for requests that get no response. */
  ask(
    code: number,
    ext: Record<string, string>,
    stored: StoredMessage | undefined,
  ): Promise<RemotingResponse> | undefined {
    switch (code) {
      case RequestCode.CHECK_TRANSACTION_STATE:
        this.#recover(ext, stored);
        return undefined;
      case RequestCode.NOTIFY_UNSUBSCRIBE_LITE:
        this.#client.command?.({ notifyUnsubscribeLiteCommand: { liteTopic: ext['liteTopic'] ?? '' } });
        return undefined;
      case RequestCode.GET_CONSUMER_RUNNING_INFO:
        return this.#runningInfo();
      case RequestCode.CONSUME_MESSAGE_DIRECTLY:
        return this.#consumeDirectly(stored);
      default:
        return undefined;
    }
  }

  /** Handles a client's reply. Returns true if a request was waiting for it. */
  answered(command: TelemetryCommand): boolean {
    // The Node client answers a verification in the field `verifyMessageCommand` instead of `verifyMessageResult`.
    const nonce =
      (command.threadStackTrace ?? command.verifyMessageResult ?? command.verifyMessageCommand)?.nonce ?? '';
    const question = this.#open.get(nonce);
    if (question === undefined) return false;
    this.#open.delete(nonce);
    question.timer.cancel();
    question.answer(command);
    return true;
  }

  /** Asks the client about a transaction. It answers by calling EndTransaction, not on the telemetry stream. */
  #recover(ext: Record<string, string>, stored: StoredMessage | undefined): void {
    if (stored === undefined) return;
    const id = encodeTransactionId({
      brokerName: ext['bname'] ?? '',
      messageId: ext['transactionId'] ?? stored.messageId,
      queueOffset: Number(ext['tranStateTableOffset']),
      commitLogOffset: Number(ext['commitLogOffset']),
    });
    this.#client.command?.({
      recoverOrphanedTransactionCommand: {
        message: toProtocolMessage(stored, stored.topic),
        transactionId: id + CHECK_MARK,
      },
    });
  }

  async #runningInfo(): Promise<RemotingResponse> {
    const answer = await this.#put((nonce) => ({ printThreadStackTraceCommand: { nonce } }));
    if (answer === undefined) return refused('the client has no stream for commands');
    if (answer.status?.code !== Code.OK) return refused(answer.status?.message ?? 'the client has no stack trace');
    return success({
      jstack: answer.threadStackTrace?.threadStackTrace ?? '',
      properties: this.#client.settings?.clientProperties ?? {},
      subscriptionSet: [],
      mqTable: {},
      statusTable: {},
    });
  }

  async #consumeDirectly(stored: StoredMessage | undefined): Promise<RemotingResponse> {
    if (stored === undefined) return refused('the request holds no message');
    const message = toProtocolMessage(stored, stored.topic);
    const began = this.#clock.monotonic();
    const answer = await this.#put((nonce) => ({ verifyMessageCommand: { nonce, message } }));
    if (answer === undefined) return refused('the client has no stream for commands');
    const consumeResult = RESULTS.get(answer.status?.code ?? 0) ?? null;
    const spentTimeMills = Math.round(this.#clock.monotonic() - began);
    return success({ autoCommit: true, consumeResult, order: false, remark: 'from gRPC client', spentTimeMills });
  }

  /**
   * Sends a command and returns the reply, or a PROXY_TIMEOUT status if none comes in time. Returns undefined without a
   * stream.
   */
  #put(question: (nonce: string) => TelemetryCommand): Promise<TelemetryCommand | undefined> {
    const { command } = this.#client;
    if (command === undefined) return Promise.resolve(undefined);
    const nonce = String(++this.#nonce);
    return new Promise((resolve) => {
      const timer = this.#clock.after(this.#answerMs, () => {
        this.#open.delete(nonce);
        resolve({
          status: { code: Code.PROXY_TIMEOUT, message: `the client did not answer within ${this.#answerMs} ms` },
        });
      });
      this.#open.set(nonce, { answer: resolve, timer });
      command(question(nonce));
    });
  }
}

/** The names of RocketMQ's CMResult. */
const RESULTS: ReadonlyMap<number, string> = new Map([
  [Code.OK, 'CR_SUCCESS'],
  [Code.FAILED_TO_CONSUME_MESSAGE, 'CR_LATER'],
  [Code.MESSAGE_CORRUPTED, 'CR_RETURN_NULL'],
]);

function success(body: object): RemotingResponse {
  return answerOf(ResponseCode.SUCCESS, undefined, toJsonBytes(body));
}

function refused(remark: string): RemotingResponse {
  return answerOf(ResponseCode.SYSTEM_ERROR, remark);
}

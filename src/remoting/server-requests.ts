// Sends an administrative request by its name, and turns a refusal into an error. Commands and brokers both ask through
// this. The typed requests of the commands are in AdminRequests, so that a broker need not load the client.

import { BrokerError } from './broker-error.ts';
import { RequestCode, ResponseCode } from './codes.ts';
import type { ExtFields, Invoke, RemotingResponse } from './types.ts';

export type RequestName = keyof typeof RequestCode;

export class ServerRequests {
  protected readonly invoke: Invoke;
  protected readonly timeoutMs: number;

  constructor(invoke: Invoke, timeoutMs: number) {
    this.invoke = invoke;
    this.timeoutMs = timeoutMs;
  }

  /** @throws BrokerError for an answer that is neither a success nor `allowed`. Its text begins with `what`. */
  async ask(
    address: string,
    request: RequestName,
    fields: ExtFields | null,
    more: { body?: string | Uint8Array; allowed?: readonly number[]; what?: string } = {},
  ): Promise<RemotingResponse> {
    const body = more.body === undefined ? null : Buffer.from(more.body);
    const answer = await this.invoke(address, RequestCode[request], fields ?? {}, body, this.timeoutMs);
    if (answer.code === ResponseCode.SUCCESS || more.allowed?.includes(answer.code)) return answer;
    throw new BrokerError(more.what ?? request, address, answer);
  }
}

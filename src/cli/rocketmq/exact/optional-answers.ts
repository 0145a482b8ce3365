// A list of all topics or groups goes on if a broker fails. RocketMQ's tool hides that failure, and we name it.

import { type AdminRequests, BrokerError } from '../../../client/index.ts';
import { failureLine } from '../../../server/terminal/index.ts';
import { warn } from '../../client-side.ts';
import { TOOL_TIMEOUT_MS } from './sub-command.ts';

export class OptionalAnswers {
  hasFailed = false;
  readonly #requests: AdminRequests;
  /** These are not asked again, since each row would wait for them. */
  readonly #unreachable = new Set<string>();

  constructor(requests: AdminRequests) {
    this.#requests = requests.within(TOOL_TIMEOUT_MS);
  }

  /** Returns undefined after a failure. `what` says what is unknown then. */
  async from<T>(
    address: string | undefined,
    what: string,
    ask: (requests: AdminRequests, address: string) => Promise<T>,
  ): Promise<T | undefined> {
    if (address === undefined || this.#unreachable.has(address)) return undefined;
    try {
      return await ask(this.#requests, address);
    } catch (error) {
      this.hasFailed = true;
      const isRefused = error instanceof BrokerError;
      if (!isRefused) this.#unreachable.add(address);
      warn(`the list lacks ${isRefused ? what : `what only ${address} knows`}: ${failureLine(error)}`);
      return undefined;
    }
  }
}

// Tells the operator which requests a server refuses as unknown. Clients often swallow that answer.

import type { Logger } from '../common/index.ts';
import { requestName } from './request-table.ts';
import type { Request } from './types.ts';

/** A peer can make up any number of codes, so only this many are remembered and logged. */
const MAX_LOGGED_CODES = 64;

export class UnsupportedCodes {
  readonly #logger: Logger;
  readonly #logged = new Set<number>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Logs the request if it is the first with its code. */
  note({ channel, code }: Request): void {
    if (this.#logged.size === MAX_LOGGED_CODES || this.#logged.has(code)) return;
    this.#logged.add(code);
    const name = requestName(code);
    const request = name === undefined ? `request code ${code}` : `request code ${code} (${name})`;
    const rest = this.#logged.size < MAX_LOGGED_CODES ? 'this is logged once' : 'no further codes are logged';
    const peer = channel.remoteAddress;
    this.#logger.warn(`${peer} sent ${request}, which is not supported on this port; ${rest}`, { code, peer });
  }
}

// A complete service: it takes orders over HTTP, publishes each together with its database transaction, and bills them.
//
//   POST /orders   {"id":"17","cents":2500}
//   GET  /ready    200 or 503, for a readiness probe
//
// If the program has registered OpenTelemetry's SDK, the clients record spans and metrics with it.

import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import {
  InvalidBodyError,
  type Logger,
  RetryLaterError,
  TransactionProducer,
  UnrecoverableError,
  Worker,
} from 'gantry/client';
import { type Database, DuplicateOrder } from './database.ts';
import { type Order, orders } from './orders.ts';

export const GROUP = 'GID_billing';
const MAX_REQUEST_BYTES = 4096;
const MAX_BACK_OFF_MS = 600_000;

/** Charges an order. A message can come twice, so the bank must take the order's id as its idempotency key. */
export type Bank = (order: Order) => Promise<'paid' | 'declined' | { retryAfterMs: number }>;

export interface ServiceOptions {
  readonly namesrvAddr: string;
  readonly database: Database;
  readonly bank: Bank;
  readonly logger: Logger;
}

export class OrderService {
  readonly #options: ServiceOptions;
  readonly #producer: TransactionProducer;
  readonly #worker: Worker;
  readonly #server: Server;

  constructor(options: ServiceOptions) {
    this.#options = options;
    const { namesrvAddr, database, logger } = options;
    this.#producer = new TransactionProducer({
      namesrvAddr,
      logger,
      group: 'PID_orders',
      // With this, the broker can ask about the transactions of an earlier run before the first new order.
      topics: [orders.name],
      sendTimeoutMs: 10_000,
      check: async ({ msgId }) => ((await database.settle(msgId)) ? 'COMMIT_MESSAGE' : 'ROLLBACK_MESSAGE'),
    });
    this.#worker = new Worker({
      namesrvAddr,
      logger,
      group: GROUP,
      concurrency: 8,
      maxReconsumeTimes: 12,
      retryDelayMs: ({ reconsumeTimes }) => Math.min(2000 * 2 ** reconsumeTimes, MAX_BACK_OFF_MS),
      stalledAfterMs: 30_000,
      handler: orders.handler((order) => this.#bill(order)),
    });
    this.#worker.subscribe(orders.name, 'placed');
    this.#worker.on('connected', ({ server, address }) => logger.info(`connected to the ${server} at ${address}`));
    this.#worker.on('stalled', ({ message, forMs }) => logger.error(`${message.keys} has hung for ${forMs} ms`));
    this.#worker.on('handlerFailed', ({ message, outcome }) => {
      if (outcome === 'deadLetter') logger.error(`${message.keys} needs a person: gantry dead-letters read ${GROUP}`);
    });
    this.#server = createServer(async (request, response) => {
      const [status, body] = await this.#answer(request).catch((error: Error) => this.#refusal(error));
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
    });
  }

  /** Returns the port. The service starts without a broker too, and is not ready until there is one. */
  async start(port: number, host = '127.0.0.1'): Promise<number> {
    await Promise.all([this.#producer.start(), this.#worker.start()]);
    await once(this.#server.listen(port, host), 'listening');
    return (this.#server.address() as AddressInfo).port;
  }

  /** Finishes the requests and handlers that are under way. */
  async close(): Promise<void> {
    await new Promise((resolve) => this.#server.close(resolve));
    await this.#worker.close();
    await this.#producer.close();
  }

  async #answer(request: IncomingMessage): Promise<[status: number, body: object]> {
    if (request.url === '/ready') {
      const all = await Promise.all([this.#producer.readiness(), this.#worker.readiness()]);
      return [all.every(({ ready }) => ready) ? 200 : 503, all.flatMap(({ problems }) => problems)];
    }
    if (request.url !== '/orders' || request.method !== 'POST') return [404, { error: 'no such route' }];
    if (!(Number(request.headers['content-length']) <= MAX_REQUEST_BYTES)) return [413, { error: 'too long' }];
    const order = (await json(request)) as Order;
    const message = await orders.message(order, { tags: 'placed', keys: `order-${order?.id}` });
    await this.#producer.transact(message, ({ msgId }) => this.#options.database.save(order, msgId));
    return [201, { id: order.id }];
  }

  #refusal(error: Error): [status: number, body: object] {
    if (error instanceof InvalidBodyError || error instanceof SyntaxError) return [400, { error: error.message }];
    if (error instanceof DuplicateOrder) return [409, { error: error.message }];
    this.#options.logger.error(`an order was not taken: ${error.message}`);
    return [503, { error: 'try again' }];
  }

  /** Any other error, such as a bank that doesn't answer, is retried with the back-off. */
  async #bill(order: Order): Promise<void> {
    const { database, bank } = this.#options;
    if (await database.isPaid(order.id)) return;
    const answer = await bank(order);
    if (answer === 'declined') throw new UnrecoverableError('the card is declined');
    if (answer !== 'paid') throw new RetryLaterError(answer.retryAfterMs, 'the bank limits our rate');
    await database.markPaid(order.id);
  }
}

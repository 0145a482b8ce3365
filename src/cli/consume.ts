// `gantry consume TOPIC` prints messages, one a line. For a group, only what was printed counts as consumed.

import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import {
  ClientInstance,
  type ConsumeStatus,
  kindOfRouteWarning,
  PushConsumer,
  type ReceivedMessage,
  SimpleConsumer,
  TopicReader,
} from '../client/index.ts';
import { errorText, namesDenial, RETRY_MS } from '../common/index.ts';
import { ExitCode, safeText, untilSignal } from '../server/terminal/index.ts';
import {
  type ClientSideOptions,
  clientAddress,
  connectionOptions,
  quietLogger,
  refusalWithHint,
  stdoutClosed,
  withHints,
} from './client-side.ts';
import { messageJson } from './messages.ts';

export interface ConsumeOptions extends ClientSideOptions {
  group?: string;
  fromNow?: boolean;
  tags?: string;
  count?: number;
  json?: boolean;
  pop?: boolean;
}

type GroupOptions = ConsumeOptions & { group: string };

/** At most this many messages are taken at a time. */
const BATCH = 32;
/** With this short interval, a topic that does not exist yet is found soon after it is created. */
const ROUTE_MS = 1000;

/** Runs until `--count` messages were printed, or a signal comes. */
export async function consume(topic: string, options: ConsumeOptions): Promise<number> {
  // Listen for signals from the start: messages may be printed before the consumer has fully started.
  const interrupted = Promise.race([untilSignal(), stdoutClosed()]);
  const { group } = options;
  const read = options.pop === true ? consumeByPops : consumeByPulls;
  return withHints(clientAddress(options.namesrvAddr), () =>
    group === undefined ? look(topic, options, interrupted) : read(topic, { ...options, group }, interrupted),
  );
}

/** Returns a function that prints the client's warnings. If one explains a wait, it adds once that the command goes on. */
function warningPrinter(topic: string, options: ConsumeOptions): (text: string) => void {
  let hasTold = false;
  return (text) => {
    quietLogger.warn(text);
    const kind = kindOfRouteWarning(text);
    if (hasTold || kind === undefined) return;
    hasTold = true;
    const server = kind === 'no-server' ? `a name server answers at ${clientAddress(options.namesrvAddr)} and ` : '';
    quietLogger.warn(`this command keeps waiting until ${server}a broker has the topic ${topic}; Ctrl-C stops it`);
  };
}

/** Reads all queues, and leaves nothing on the brokers. */
async function look(topic: string, options: ConsumeOptions, interrupted: Promise<unknown>): Promise<number> {
  const count = options.count ?? Number.POSITIVE_INFINITY;
  const ending = new AbortController();
  const { signal } = ending;
  void interrupted.then(() => ending.abort());
  let printed = 0;
  let refusal: string | undefined;
  const printWarning = warningPrinter(topic, options);
  const warn = (text: string): void => {
    if (signal.aborted) return;
    if (printed > 0 || !namesDenial(text)) return printWarning(text);
    refusal = text;
    ending.abort();
  };
  const client = new ClientInstance({
    namesrvAddr: clientAddress(options.namesrvAddr),
    ...connectionOptions(options),
    pollNameServerIntervalMs: ROUTE_MS,
    logger: { ...quietLogger, warn },
  });
  const reader = new TopicReader(client, options.fromNow === true ? Date.now() : undefined);
  try {
    await reader.subscribe(topic, options.tags ?? '*');
    await reader.start();
    while (printed < count && !signal.aborted) {
      for (const message of await reader.take(ROUTE_MS, Math.min(BATCH, count - printed), signal)) {
        if (signal.aborted) break;
        printed++;
        if (process.stdout.write(lineOf(message, options))) continue;
        await once(process.stdout, 'drain', { signal }).catch(() => ending.abort());
      }
    }
  } finally {
    ending.abort();
    await reader.close();
  }
  if (refusal !== undefined) throw refusalWithHint(refusal);
  return ExitCode.OK;
}

/** Consumes the queues that this member of the group is given. */
async function consumeByPulls(topic: string, options: GroupOptions, interrupted: Promise<unknown>): Promise<number> {
  const count = options.count ?? Number.POSITIVE_INFINITY;
  let printed = 0;
  let ending = false;
  let hasPrinted = false;
  let finish = (_refusal?: string): void => {};
  const finished = new Promise<string | undefined>((resolve) => {
    finish = resolve;
  });
  const printWarning = warningPrinter(topic, options);
  // Messages in progress at exit are redelivered. That is expected, so don't warn about it.
  const warn = (text: string): void => {
    if (ending) return;
    // A refusal before the first message ends the command, which would otherwise wait for ever. After the first message
    // it is only a warning, because just one of several brokers may be refusing.
    if (namesDenial(text) && !hasPrinted) finish(text);
    else printWarning(text);
  };
  const consumer = new PushConsumer({
    namesrvAddr: clientAddress(options.namesrvAddr),
    ...connectionOptions(options),
    group: options.group,
    // CONSUME_FROM_LAST_OFFSET would deliver all of a queue whose first message is recent.
    ...(options.fromNow === true && { consumeFromWhere: 'CONSUME_FROM_TIMESTAMP', consumeTimestamp: Date.now() }),
    // Messages are handled one at a time, so that --count is exact and the output is in order within a queue.
    concurrency: 1,
    closeTimeoutMs: 1,
    pollNameServerIntervalMs: ROUTE_MS,
    logger: { ...quietLogger, warn },
    listener: async (messages): Promise<ConsumeStatus> => {
      for (const message of messages) {
        // Messages beyond --count stay unconsumed, because their listener never returns.
        if (printed >= count) await new Promise<never>(() => {});
        hasPrinted = true;
        await print(message, options);
        // Finish after the listener has returned, so that the last message counts as consumed.
        if (++printed >= count) setImmediate(finish);
      }
      return 'CONSUME_SUCCESS';
    },
  });
  consumer.subscribe(topic, options.tags ?? '*');
  await consumer.start();
  const refusal = await Promise.race([finished, interrupted.then(() => {})]);
  ending = true;
  await consumer.close();
  if (refusal !== undefined) throw refusalWithHint(refusal);
  return ExitCode.OK;
}

/** Consumes by pops from any queue, and acknowledges each printed line. */
async function consumeByPops(topic: string, options: GroupOptions, interrupted: Promise<unknown>): Promise<number> {
  let ending = false;
  const warn = warningPrinter(topic, options);
  const consumer = new SimpleConsumer({
    namesrvAddr: clientAddress(options.namesrvAddr),
    ...connectionOptions(options),
    group: options.group,
    ...(options.fromNow === true && { consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET' }),
    logger: { ...quietLogger, warn },
  });
  let acks: Array<Promise<unknown>> = [];
  void interrupted.then(async () => {
    ending = true;
    await Promise.allSettled(acks);
    await consumer.close();
  });
  const count = options.count ?? Number.POSITIVE_INFINITY;
  let printed = 0;
  // In a group of replicas each acknowledgement waits for their sync, so the next line does not wait for it.
  const printAll = async (messages: readonly ReceivedMessage[]): Promise<void> => {
    acks = [];
    try {
      for (const message of messages) {
        if (ending) break;
        await print(message, options);
        const ack = consumer.ack(message).then(() => printed++);
        // A failure is reported below.
        ack.catch(() => {});
        acks.push(ack);
      }
    } finally {
      await Promise.allSettled(acks);
    }
    await Promise.all(acks);
  };
  try {
    await consumer.start();
    await consumer.subscribe(topic, options.tags ?? '*');
    while (printed < count && !ending) {
      try {
        await printAll(await consumer.receive(Math.min(BATCH, count - printed)));
      } catch (error) {
        if (ending) break;
        if (printed === 0 && namesDenial(errorText(error))) throw error;
        warn(errorText(error));
        await delay(RETRY_MS);
      }
    }
  } finally {
    await consumer.close();
  }
  return ExitCode.OK;
}

function lineOf(message: ReceivedMessage, { json }: ConsumeOptions): string | Buffer {
  const line =
    json === true ? `${JSON.stringify(messageJson(message))}\n` : Buffer.concat([message.body, Buffer.from('\n')]);
  // A body must not control the terminal. Line breaks and tabs can't.
  return process.stdout.isTTY ? line.toString().replace(/[^\n\t]+/g, safeText) : line;
}

async function print(message: ReceivedMessage, options: ConsumeOptions): Promise<void> {
  // Wait until stdout accepts more data, so that a slow reader slows the consumer down and nothing piles up.
  if (process.stdout.write(lineOf(message, options))) return;
  await new Promise<void>((resolve) => process.stdout.once('drain', resolve));
}

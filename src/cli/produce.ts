// Runs `gantry produce`. Sends are pipelined; results are printed in input order.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Message, type MessageQueue, NotDurableError, Producer, type SendResult } from '../client/index.ts';
import { countOf, GantryError } from '../common/index.ts';
import { ASYNC_COMPRESSION_BYTES } from '../message/index.ts';
import { CommandFailure, ExitCode, failureLine, Progress, print, usage } from '../server/terminal/index.ts';
import {
  type ClientSideOptions,
  clientAddress,
  connectionOptions,
  quietLogger,
  withHint,
  withHints,
} from './client-side.ts';
import { bodyLines, fileBody, LineFault, RefusedInput } from './produce-input.ts';

export interface ProduceOptions extends ClientSideOptions {
  tags?: string;
  keys?: string;
  property: string[];
  /** In ms. */
  delay?: number;
  delayLevel?: number;
  shardingKey?: string;
  deduplicationId?: string;
  file?: string;
  lines?: boolean;
  messages?: boolean;
  fromLine?: number;
  group: string;
  json?: boolean;
  quiet?: boolean;
}

/** At most this many sends are under way at a time. */
const WINDOW = 64;
/** The producer's default compressMsgBodyOverHowmuch. */
const COMPRESSED_BYTES = 4096;
/** The default of messageDelayLevel has this many levels. A producer cannot ask a broker for its own number. */
const DEFAULT_DELAY_LEVELS = 18;
/** After these failures nobody knows whether the broker has stored the message. */
const UNANSWERED: ReadonlySet<string> = new Set(['REMOTING_TIMEOUT', 'REMOTING_CLOSED']);

interface Outgoing {
  readonly line: number;
  readonly message: Message;
  readonly queue?: MessageQueue | undefined;
}

/** What has become of the lines. */
interface Outcome {
  readonly failures: LineFault[];
  stored: number;
  lastSent: number;
  /** The first line that was not sent, if `isStopped` has ended the work. */
  stoppedAt?: number;
}

/** @throws CommandFailure if a message was not stored as asked. All that were stored are printed. */
export async function produce(topic: string, body: string | undefined, options: ProduceOptions): Promise<number> {
  const { deduplicationId, file, fromLine, messages } = options;
  const given = body === '-' ? undefined : body;
  if (given !== undefined && (file !== undefined || messages))
    usage('give only one of BODY, --file and --messages, which reads standard input');
  if (deduplicationId !== undefined && (given ?? file) === undefined) usage('--deduplication-id needs BODY or --file');
  if (fromLine !== undefined && !messages) usage('--from-line needs --messages');
  const single = file === undefined ? given : await fileBody(file);
  if ((options.delayLevel ?? 0) > DEFAULT_DELAY_LEVELS) {
    quietLogger.warn(
      `unless messageDelayLevel defines a level ${options.delayLevel}, a Gantry broker refuses the message, and a Java broker uses its highest level, which by default is ${DEFAULT_DELAY_LEVELS} (2 h); use --delay for a longer time`,
    );
  }
  const namesrvAddr = clientAddress(options.namesrvAddr);
  const limits = { ...connectionOptions(options), ...(options.answerMs && { sendTimeoutMs: options.answerMs }) };
  const producer = new Producer({ namesrvAddr, group: options.group, logger: quietLogger, ...limits });
  await producer.start();
  try {
    await withHints(namesrvAddr, async () => {
      if (single !== undefined) await sendOne(producer, message(topic, single, options), options);
      else await (messages ? resend : sendLines)(producer, topic, options);
    });
  } finally {
    await producer.close();
  }
  return ExitCode.OK;
}

async function sendOne(producer: Producer, one: Message, options: ProduceOptions): Promise<void> {
  const result = await storedResult(producer, one);
  printResult(result, options);
  if (result.status !== 'SEND_OK') throw unsafe(result);
}

/** A message that could still be lost fails the command, but is printed first, since consumers may get it. */
async function storedResult(producer: Producer, one: Message, queue?: MessageQueue): Promise<SendResult> {
  try {
    return await (queue === undefined ? producer.send(one) : producer.send(one, { queue }));
  } catch (error) {
    if (error instanceof NotDurableError) return error.result;
    throw error;
  }
}

async function sendLines(producer: Producer, topic: string, options: ProduceOptions): Promise<void> {
  async function* outgoing(): AsyncGenerator<Outgoing> {
    for await (const { body, line } of bodyLines(options.lines === true))
      yield { line, message: message(topic, body, options) };
  }
  // Closing stdin ends the input immediately. Otherwise a failure would be reported only after the next line.
  const outcome = await sendAll(producer, outgoing(), options, { onFailure: () => process.stdin.destroy() });
  if (outcome.failures.length > 0) throw new CommandFailure(failureText(outcome, options));
}

async function resend(producer: Producer, topic: string, options: ProduceOptions): Promise<void> {
  const { queueChooser, ResentMessages } = await import('./resent-messages.ts');
  const queueOf = queueChooser(await producer.publishQueues(topic));
  await using input = new ResentMessages(topic, options.fromLine ?? 1);
  const total = await input.check().catch((error: unknown) => {
    throw error instanceof CommandFailure ? new CommandFailure(`${error.message}. Nothing was sent`) : error;
  });
  if (total === 0) process.stderr.write('gantry: the input has no message, so nothing was sent\n');
  // On a terminal, the results show the progress.
  const bar = options.quiet || !process.stdout.isTTY ? new Progress('sending') : undefined;
  async function* outgoing(): AsyncGenerator<Outgoing> {
    let count = 0;
    for await (const { line, message: one, queueId } of input.all()) {
      bar?.update(count++, total);
      yield {
        line,
        message: withDelay(one, options),
        queue: one.shardingKey === undefined ? queueOf(queueId) : undefined,
      };
    }
  }
  let isStopped = false;
  const stop = (): void => {
    isStopped = true;
  };
  process.once('SIGINT', stop).once('SIGTERM', stop);
  const outcome = await sendAll(producer, outgoing(), options, { isStopped: () => isStopped }).finally(() => {
    process.off('SIGINT', stop).off('SIGTERM', stop);
    bar?.end();
  });
  const { failures, lastSent, stoppedAt, stored } = outcome;
  const next = failures[0]?.line ?? stoppedAt;
  if (next === undefined) return;
  const what =
    failures.length > 0 ? failureText(outcome, options) : `interrupted. Stored: ${countOf(stored, 'message')}`;
  const repeats = next <= lastSent ? `, which repeats those of the lines up to ${lastSent} that are stored` : '';
  throw new CommandFailure(`${what}. To go on, add --from-line ${next}${repeats}`);
}

/**
 * After a failure no further line is sent. Sends that are under way are awaited, so that every stored message is
 * printed. The failures are sorted by line.
 */
async function sendAll(
  producer: Producer,
  source: AsyncIterable<Outgoing>,
  options: ProduceOptions,
  { isStopped, onFailure }: { isStopped?: () => boolean; onFailure?: () => void },
): Promise<Outcome> {
  /** Each line under way has a promise here, which resolves when that line and all before it are printed. */
  const pending: Array<Promise<void>> = [];
  const outcome: Outcome = { failures: [], stored: 0, lastSent: 0 };
  const { failures } = outcome;
  const fail = (line: number, error: unknown): void => {
    failures.push(new LineFault(line, error));
    onFailure?.();
  };
  const send = async ({ line, message: one, queue }: Outgoing, before: Promise<void> | undefined): Promise<void> => {
    const result = await storedResult(producer, one, queue).catch((error) => fail(line, error));
    await before;
    if (result === undefined) return;
    outcome.stored++;
    printResult(result, options, line);
    if (result.status !== 'SEND_OK') fail(line, unsafe(result));
  };
  try {
    for await (const next of source) {
      if (failures.length > 0) break;
      // A line with a batch has several messages.
      if (isStopped?.() && next.line > outcome.lastSent) {
        outcome.stoppedAt = next.line;
        break;
      }
      outcome.lastSent = next.line;
      pending.push(send(next, pending.at(-1)));
      // The next message must not overtake one that is still being compressed.
      const { body, shardingKey } = next.message;
      if ((next.queue ?? shardingKey) !== undefined && body.length >= COMPRESSED_BYTES) {
        await (body.length >= ASYNC_COMPRESSION_BYTES ? pending.at(-1) : nextTurn());
      }
      if (pending.length >= WINDOW) await pending.shift();
    }
  } catch (error) {
    if (error instanceof RefusedInput) throw error;
    // After a failure, the input may end with an error because it was closed.
    if (failures.length === 0)
      failures.push(error instanceof LineFault ? error : new LineFault(outcome.lastSent + 1, error));
  }
  await pending.at(-1);
  failures.sort((a, b) => a.line - b.line);
  return outcome;
}

function failureText({ failures, lastSent, stored }: Outcome, options: ProduceOptions): string {
  const [first, ...others] = failures;
  const unanswered = failures.filter(({ cause }) => cause instanceof GantryError && UNANSWERED.has(cause.code));
  const lines = (some: LineFault[]): string => `${some.length === 1 ? 'line' : 'lines'} ${rangesText(some)}`;
  return [
    `line ${first!.line}: ${failureLine(withHint(clientAddress(options.namesrvAddr), first!.cause))}`,
    ...(others.length > 0 ? [`Also failed: ${lines(others)}`] : []),
    ...(unanswered.length > 0 ? [`Not answered, and perhaps stored: ${lines(unanswered)}`] : []),
    `Stored: ${countOf(stored, 'message')}`,
    `Nothing after line ${Math.max(lastSent, first!.line)} was sent`,
  ].join('. ');
}

/** Gives sorted line numbers as "3-5, 9". */
function rangesText(failures: readonly LineFault[]): string {
  const ranges: Array<[from: number, to: number]> = [];
  for (const { line } of failures) {
    const last = ranges.at(-1);
    if (last?.[1] === line - 1) last[1] = line;
    else ranges.push([line, line]);
  }
  return ranges.map(([from, to]) => (from === to ? `${from}` : `${from}-${to}`)).join(', ');
}

function message(topic: string, body: Uint8Array | string, options: ProduceOptions): Message {
  const result: Message = { topic, body };
  if (options.tags !== undefined) result.tags = options.tags;
  if (options.keys !== undefined) result.keys = options.keys.split(/\s+/).filter((key) => key !== '');
  if (options.deduplicationId !== undefined) result.deduplicationId = options.deduplicationId;
  if (options.shardingKey !== undefined) result.shardingKey = options.shardingKey;
  if (options.property.length > 0) {
    result.properties = Object.fromEntries(
      options.property.map((text) => [text.slice(0, text.indexOf('=')), text.slice(text.indexOf('=') + 1)]),
    );
  }
  return withDelay(result, options);
}

function withDelay(one: Message, { delay, delayLevel }: ProduceOptions): Message {
  if (delay) one.delayMs = delay;
  if (delayLevel !== undefined) one.delayLevel = delayLevel;
  return one;
}

function printResult(result: SendResult, options: ProduceOptions, line?: number): void {
  const { status, msgId, offsetMsgId, queue, queueOffset, isDuplicate } = result;
  // The offset of a delayed message is that in the broker's delay topic. A duplicate has the place of the first message,
  // which may have been delayed.
  const isDelayed = (!isDuplicate && Boolean(options.delay || options.delayLevel)) || undefined;
  if (options.json === true) {
    const { topic, brokerName, queueId } = queue;
    print(
      JSON.stringify({
        status,
        msgId,
        offsetMsgId,
        topic,
        brokerName,
        queueId,
        queueOffset,
        isDuplicate,
        isDelayed,
        line,
      }),
    );
  } else if (options.quiet !== true) {
    const rest = isDuplicate ? ' duplicate, not stored again' : isDelayed ? ' delayed' : `offset ${queueOffset}`;
    print(`${msgId}  ${queue.brokerName} queue ${queue.queueId} ${rest}`);
  }
}

function unsafe({ msgId, status }: SendResult): CommandFailure {
  return new CommandFailure(`message ${msgId} was stored, but not as safely as the broker is told to: ${status}`);
}

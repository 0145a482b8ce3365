// gantry produce TOPIC [BODY|-] sends each line as a message. Sends are pipelined; results are printed in input order.

import { isUtf8 } from 'node:buffer';
import { type Message, NotDurableError, Producer, type SendResult } from '../client/index.ts';
import { countOf, GantryError } from '../common/index.ts';
import { CommandFailure, ExitCode, failureLine, inputLines, print } from '../server/terminal/index.ts';
import {
  type ClientSideOptions,
  clientAddress,
  connectionOptions,
  quietLogger,
  withHint,
  withHints,
} from './client-side.ts';

export interface ProduceOptions extends ClientSideOptions {
  tags?: string;
  keys?: string;
  property: string[];
  /** In ms. */
  delay?: number;
  delayLevel?: number;
  shardingKey?: string;
  group: string;
  json?: boolean;
  quiet?: boolean;
}

/** At most this many sends are under way at a time. */
const WINDOW = 64;
/** The producer's default maxMessageSize. */
const MAX_LINE_BYTES = 4_194_304;
/** The default of messageDelayLevel has this many levels. A producer cannot ask a broker for its own number. */
const DEFAULT_DELAY_LEVELS = 18;
/** After these failures nobody knows whether the broker has stored the message. */
const UNANSWERED: ReadonlySet<string> = new Set(['REMOTING_TIMEOUT', 'REMOTING_CLOSED']);

/** @throws CommandFailure if a message was not stored as asked. All that were stored are printed. */
export async function produce(topic: string, body: string | undefined, options: ProduceOptions): Promise<number> {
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
      if (body === undefined || body === '-') await sendLines(producer, topic, options);
      else await sendOne(producer, message(topic, body, options), options);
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
async function storedResult(producer: Producer, one: Message): Promise<SendResult> {
  try {
    return await producer.send(one);
  } catch (error) {
    if (error instanceof NotDurableError) return error.result;
    throw error;
  }
}

/**
 * After a failure no further line is sent. Sends that are under way are awaited, so that every stored message is
 * printed.
 */
async function sendLines(producer: Producer, topic: string, options: ProduceOptions): Promise<void> {
  if (process.stdin.isTTY === true) process.stderr.write('Type a message a line; Ctrl-D ends.\n');
  /** Each line under way has a promise here, which resolves when that line and all before it are printed. */
  const pending: Array<Promise<void>> = [];
  const failures: LineFailure[] = [];
  let stored = 0;
  let lastSent = 0;
  let number = 0;
  let empty = 0;
  let foreign: number | undefined;
  const fail = (line: number, error: unknown): void => {
    failures.push({ line, error });
    // Closing stdin ends the loop below immediately. Otherwise the failure would be reported only after the next line.
    process.stdin.destroy();
  };
  const sendLine = async (line: number, body: Buffer, before: Promise<void> | undefined): Promise<void> => {
    const result = await storedResult(producer, message(topic, body, options)).catch((error) => fail(line, error));
    await before;
    if (result === undefined) return;
    stored++;
    printResult(result, options, line);
    if (result.status !== 'SEND_OK') fail(line, unsafe(result));
  };
  try {
    for await (const line of inputLines(process.stdin, MAX_LINE_BYTES)) {
      if (failures.length > 0) break;
      number++;
      if (line.length === 0) {
        empty++;
        continue;
      }
      if (foreign === undefined && !isUtf8(line)) {
        foreign = number;
        process.stderr.write(`gantry: line ${number} is not UTF-8: such lines are sent byte for byte\n`);
      }
      lastSent = number;
      pending.push(sendLine(number, line, pending.at(-1)));
      if (pending.length >= WINDOW) await pending.shift();
    }
  } catch (error) {
    // After a failure, the input ends with an error because it was closed above.
    if (failures.length === 0) fail(number + 1, error);
  }
  await pending.at(-1);
  if (number === 0) process.stderr.write('gantry: the input has no line, so nothing was sent\n');
  if (empty > 0) process.stderr.write(`gantry: left out empty lines (${empty}): a message has at least one byte\n`);
  if (failures.length > 0) throw new CommandFailure(failureText(failures, stored, lastSent, options));
}

interface LineFailure {
  readonly line: number;
  readonly error: unknown;
}

function failureText(failures: LineFailure[], stored: number, lastSent: number, options: ProduceOptions): string {
  const [first, ...others] = failures.sort((a, b) => a.line - b.line);
  const unanswered = failures.filter(({ error }) => error instanceof GantryError && UNANSWERED.has(error.code));
  const lines = (some: LineFailure[]): string => `${some.length === 1 ? 'line' : 'lines'} ${rangesText(some)}`;
  return [
    `line ${first!.line}: ${failureLine(withHint(clientAddress(options.namesrvAddr), first!.error))}`,
    ...(others.length > 0 ? [`Also failed: ${lines(others)}`] : []),
    ...(unanswered.length > 0 ? [`Not answered, and perhaps stored: ${lines(unanswered)}`] : []),
    `Stored: ${countOf(stored, 'message')}`,
    `Nothing after line ${Math.max(lastSent, first!.line)} was sent`,
  ].join('. ');
}

/** Gives sorted line numbers as "3-5, 9". */
function rangesText(failures: readonly LineFailure[]): string {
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
  if (options.delay) result.delayMs = options.delay;
  if (options.delayLevel !== undefined) result.delayLevel = options.delayLevel;
  if (options.shardingKey !== undefined) result.shardingKey = options.shardingKey;
  if (options.property.length > 0) {
    result.properties = Object.fromEntries(
      options.property.map((text) => [text.slice(0, text.indexOf('=')), text.slice(text.indexOf('=') + 1)]),
    );
  }
  return result;
}

function printResult(result: SendResult, options: ProduceOptions, line?: number): void {
  const { status, msgId, offsetMsgId, queue, queueOffset } = result;
  if (options.json === true) {
    const { topic, brokerName, queueId } = queue;
    print(JSON.stringify({ status, msgId, offsetMsgId, topic, brokerName, queueId, queueOffset, line }));
  } else if (options.quiet !== true) {
    print(`${msgId}  ${queue.brokerName} queue ${queue.queueId} offset ${queueOffset}`);
  }
}

function unsafe({ msgId, status }: SendResult): CommandFailure {
  return new CommandFailure(`message ${msgId} was stored, but not as safely as the broker is told to: ${status}`);
}

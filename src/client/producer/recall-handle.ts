import { checkArgument, GantryError, is, shown } from '../../common/index.ts';
import { decodeRecallHandle, encodeRecallHandle } from '../../message/index.ts';

/** Holds the parts of a `SendResult.recallHandle`. */
export interface RecallHandle {
  topic: string;
  brokerName: string;
  /** The time at which the message is due by the broker's clock, in ms since the Unix epoch. */
  timestamp: number;
  /** The message's UNIQ_KEY. */
  msgId: string;
}

/** Reads a `SendResult.recallHandle`. @throws GantryError MESSAGE */
export function parseRecallHandle(text: string): RecallHandle {
  const handle = decodeRecallHandle(checkArgument('recallHandle', text, is.text, undefined, 'MESSAGE'));
  const timestamp = Number(handle?.timestamp);
  const isWhole = handle !== undefined && unpadded(encodeRecallHandle(handle)) === unpadded(text);
  if (!isWhole || !handle.topic || !handle.brokerName || !handle.messageId || !Number.isSafeInteger(timestamp)) {
    throw new GantryError('MESSAGE', `${shown(text)} is no recall handle`);
  }
  const { topic, brokerName, messageId: msgId } = handle;
  return { topic, brokerName, timestamp, msgId };
}

function unpadded(text: string): string {
  return text.replace(/=+$/, '');
}

// Fills a group's dead-letter queue directly, for tests that need many letters.

import { putInternal } from '../broker/base/internal-put.ts';
import type { BrokerContext } from '../broker/index.ts';
import { makeDeadLetterTopic } from '../broker/operate/one-message/dead-letter-copy.ts';
import { PropertyName } from '../message/index.ts';
import { dlqTopic } from '../protocol/index.ts';

/** Stores one dead letter of `topic` for each error. The body, the key and by default the id of letter n are `letter-n`. */
export async function storeLetters(
  context: BrokerContext,
  { group, topic }: { group: string; topic: string },
  errors: readonly string[],
  idOf?: (n: number) => string,
): Promise<void> {
  const { clock, store, storeHost } = context;
  await makeDeadLetterTopic(context, group);
  const first = store.maxOffsetInQueue(dlqTopic(group), 0, false);
  const plain = { flag: 0, sysFlag: 0, preparedTransactionOffset: 0, waitStoreMsgOK: false };
  const origin = { bornTimestamp: clock.now(), bornHost: storeHost, reconsumeTimes: 1 };
  for (const [at, error] of errors.entries()) {
    const name = `letter-${first + at}`;
    const properties = new Map<string, string>([
      [PropertyName.RETRY_TOPIC, topic],
      [PropertyName.UNIQ_KEY, idOf?.(first + at) ?? name],
      [PropertyName.KEYS, name],
      [PropertyName.LAST_ERROR, error],
    ]);
    const letter = { ...plain, ...origin, topic: dlqTopic(group), queueId: 0, body: Buffer.from(name), properties };
    putInternal(store, letter, storeHost, () => {});
    if (at % 1000 === 999) await store.whenDispatched(store.watermarks.wrote);
  }
  await store.whenDispatched(store.watermarks.wrote);
}

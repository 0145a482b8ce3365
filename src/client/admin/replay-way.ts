// Decides where a dead letter goes so that only its group gets it. The command and the dashboard both ask here.
//
//   the group                                           the copy goes to
//   reads its retry topic                               that topic
//   pops without order                                  the retry topic of its pops, where the broker stores it
//   reads no retry topic, and alone reads the topic     that topic
//   reads no retry topic, and shares the topic          nowhere, unless the caller names a topic

import { normalTopicOf, PropertyName } from '../../message/index.ts';
import { type ReplayTarget, retryTopic } from '../../protocol/index.ts';

export type ReplayWay = { topic: string } | { isPopped: true } | { refusal: string };

/** Both functions get the topic to which the dead letter was sent at first. */
export interface ReplayFacts {
  targetOf(origin: string): ReplayTarget | Promise<ReplayTarget>;
  isOnlyReader(origin: string): boolean | Promise<boolean>;
}

export async function replayWay(
  group: string,
  properties: ReadonlyMap<string, string>,
  facts: ReplayFacts,
): Promise<ReplayWay> {
  const last = properties.get(PropertyName.RETRY_TOPIC) ?? '';
  const origin = normalTopicOf(last, group);
  const { isPopped, refusal, topic } = await facts.targetOf(origin);
  if (isPopped) return { isPopped };
  if (topic !== undefined) return { topic };
  // If the broker can't tell, the dead letter can: that of a group that pops names the retry topic that it came from.
  if (refusal === undefined) return { topic: origin === last ? retryTopic(group) : last };
  if (await facts.isOnlyReader(origin)) return { topic: origin };
  return {
    refusal: `the group ${group} gets no dead letter by way of a retry topic, because ${refusal}, and other groups may read ${origin} too; to send them there for all groups, run: gantry dead-letters replay ${group} --to ${origin}`,
  };
}

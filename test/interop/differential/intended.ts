// The differences from RocketMQ that the differential test may meet. Each is a row of docs/reference/compatibility.md.

import { SysFlag } from '../../../src/message/index.ts';
import { ResponseCode } from '../../../src/remoting/index.ts';
import type { Step } from './requests.ts';

export interface Outcome {
  readonly code: number;
  readonly facts: unknown;
  /** Where the queue ends after a step that may store messages. */
  readonly end: number;
  readonly remark: string | undefined;
}

export interface Intended {
  /** The beginning of the row. */
  readonly row: string;
  /** The two brokers hold different state afterwards, so the sequence ends. */
  readonly diverges?: boolean;
  /** `steps` is the sequence so far. Its last step got the two outcomes. */
  applies(steps: readonly Step[], gantry: Outcome, java: Outcome): boolean;
}

/** Returns how earlier steps have tried to end the transaction that the last step commits. */
function endsBeforeCommit(steps: readonly Step[]): unknown[] {
  const { fields, follows, name } = steps.at(-1)!;
  if (name !== 'END_TRANSACTION' || fields['commitOrRollback'] !== SysFlag.TRANSACTION_COMMIT) return [];
  const earlier = steps.slice(0, -1).filter((step) => step.follows?.step === follows!.step);
  return earlier.map((step) => step.fields['commitOrRollback']);
}

/** Returns whether the last step's group had popped its queue in order before a certain change of the topic. */
function wasPoppedBefore(steps: readonly Step[], isChange: (step: Step) => boolean): boolean {
  const { consumerGroup, queueId, topic } = steps.at(-1)!.fields;
  const ofTopic = steps.filter(({ fields }) => fields['topic'] === topic);
  const isPop = ({ fields }: Step): boolean =>
    fields['order'] === true && fields['consumerGroup'] === consumerGroup && fields['queueId'] === queueId;
  return ofTopic.slice(0, Math.max(0, ofTopic.findLastIndex(isChange))).some(isPop);
}

/** Returns whether the last step ends a transaction whose queue a step has tried to remove since its half message. */
export function endsInRemovedQueue(steps: readonly Step[]): boolean {
  const { follows, name, storesIn } = steps.at(-1)!;
  if (name !== 'END_TRANSACTION') return false;
  const since = steps
    .slice(steps.indexOf(follows!.step))
    .filter(({ fields }) => fields['topic'] === storesIn!['topic']);
  return since.some(
    (step) =>
      step.name === 'DELETE_TOPIC_IN_BROKER' || Number(step.fields['readQueueNums']) <= Number(storesIn!['queueId']),
  );
}

function isDeletedIn(steps: readonly Step[], topic: unknown): boolean {
  return steps.some(({ fields, name }) => name === 'DELETE_TOPIC_IN_BROKER' && fields['topic'] === topic);
}

export const INTENDED: readonly Intended[] = [
  {
    row: 'A look-up by key finds no message of a deleted topic',
    applies(steps, gantry, java) {
      const { fields, name } = steps.at(-1)!;
      if (name !== 'QUERY_MESSAGE' || !isDeletedIn(steps, fields['topic'])) return false;
      return new Set(gantry.facts as string[]).isSubsetOf(new Set(java.facts as string[]));
    },
  },
  {
    row: 'Delayed messages and open transactions are deleted with their topic',
    diverges: true,
    applies(steps, gantry) {
      const { follows, name, storesIn } = steps.at(-1)!;
      if (name !== 'END_TRANSACTION' || gantry.code !== ResponseCode.TOPIC_NOT_EXIST) return false;
      return isDeletedIn(steps.slice(steps.indexOf(follows!.step)), storesIn!['topic']);
    },
  },
  {
    row: 'A delayed or committed message whose queue has been removed',
    diverges: true,
    applies: (steps, gantry, java) => endsInRemovedQueue(steps) && gantry.code === 0 && gantry.end === java.end - 1,
  },
  {
    row: 'A transaction that is committed twice is stored once',
    diverges: true,
    applies: (steps, gantry, java) =>
      endsBeforeCommit(steps).includes(SysFlag.TRANSACTION_COMMIT) && gantry.code === 0 && gantry.end === java.end - 1,
  },
  {
    row: 'A commit that follows the rollback of its producer',
    diverges: true,
    applies: (steps, gantry, java) =>
      endsBeforeCommit(steps).includes(SysFlag.TRANSACTION_ROLLBACK) &&
      gantry.code !== 0 &&
      gantry.end === java.end - 1,
  },
  {
    row: 'Deleting a topic also discards its unfinished ordered pops',
    diverges: true,
    applies: (steps) => wasPoppedBefore(steps, ({ name }) => name === 'DELETE_TOPIC_IN_BROKER'),
  },
  {
    row: 'If a queue is removed from a topic, the broker forgets',
    diverges: true,
    applies: (steps) =>
      wasPoppedBefore(
        steps,
        ({ fields }) => Number(fields['readQueueNums']) <= Number(steps.at(-1)!.fields['queueId']),
      ),
  },
  {
    row: 'A group that has read a deleted topic is rewound',
    diverges: true,
    applies(steps, gantry) {
      const { name, fields } = steps.at(-1)!;
      return (
        name === 'PULL_MESSAGE' && gantry.code === ResponseCode.PULL_OFFSET_MOVED && isDeletedIn(steps, fields['topic'])
      );
    },
  },
  // Its commits are refused until it has pulled from there, which also shows when its offset is next used.
  {
    row: 'A group that has read a deleted topic is rewound',
    diverges: true,
    applies(steps) {
      const { name, fields } = steps.at(-1)!;
      const ofTopic = steps.filter((step) => step.fields['topic'] === fields['topic']);
      const deletion = ofTopic.findIndex((step) => step.name === 'DELETE_TOPIC_IN_BROKER');
      const isCommit = (step: Step): boolean =>
        step.name === 'UPDATE_CONSUMER_OFFSET' &&
        ['consumerGroup', 'queueId'].every((field) => step.fields[field] === fields[field]);
      const isOfOffset = name === 'QUERY_CONSUMER_OFFSET' || name === 'UPDATE_CONSUMER_OFFSET';
      return isOfOffset && deletion >= 0 && ofTopic.slice(deletion).some(isCommit);
    },
  },
];

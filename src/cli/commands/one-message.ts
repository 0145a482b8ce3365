// The commands that act on one message: `gantry dead-letters move` and `gantry cancel`.

import type { Command } from 'commander';
import { countOf, timeText } from '../../common/index.ts';
import type { CancelledMessage, MovedMessage } from '../../protocol/index.ts';
import { CommandFailure, print, printJson, safeText } from '../../server/terminal/index.ts';
import { type Cluster, clusterCommand, loadOperations, onCluster } from './cluster-command.ts';
import { yesOption } from './frame.ts';

const PREVIEW = 'Nothing was changed. Add --yes to do it.';
const IF_HUNG =
  'The group consumes in order: if its listener hangs, the queue may go on only after a restart of that consumer.';
const OUTCOMES: Readonly<Record<MovedMessage['outcome'], string>> = {
  preview: PREVIEW,
  fetched: 'Done. A consumer has got the new offset.',
  pending: 'Done. No consumer has got the new offset yet; "gantry lag" shows when the queue goes on.',
  'finished-meanwhile': 'The group has finished the message meanwhile, so its dead letter is a duplicate.',
};

export function addMove(deadLetters: Command): void {
  const description = 'Dead-letter the message that blocks a group. Without --yes it is a preview.';
  clusterCommand(deadLetters, 'move <group> <msgId>', description, {
    notes: `It must be the first unfinished message of its queue or key, which "gantry doctor" names.
A listener that never returns keeps its thread, and an ordered listener its queue, until the consumer is restarted.`,
    failsIf: 'the message blocks no queue of the group, or the dead letter could not be stored',
    examples: ['gantry dead-letters move billing 7F00000100002A9F0000000000000000 --yes'],
  })
    .option('--with-earlier', 'also dead-letter the unfinished messages before it, as for one in the middle of a batch')
    .addOption(yesOption())
    .action(onCluster(move));
}

export function addCancel(program: Command): void {
  clusterCommand(program, 'cancel <topic> <msgId>', 'Cancel a delayed message. Without --yes it is a preview.', {
    notes: 'It needs no recall handle, and also works for delay levels. "gantry trace KEY" shows the id of a message.',
    failsIf: 'the message is unknown, not delayed or due already, or other messages have its id',
    examples: ['gantry cancel reminders 7F00000100002A9F0000000000000000 --yes'],
  })
    .addOption(yesOption())
    .action(onCluster(cancel));
}

/** Asks one master after the other. A producer that has repeated its send may have stored the message on several. */
async function askEach<T, Fields extends { apply: boolean }>(
  cluster: Cluster,
  addresses: readonly string[],
  act: (cluster: Cluster, address: string, fields: Fields) => Promise<T | undefined>,
  fields: Fields,
  describe: (answer: T) => string[],
): Promise<T[]> {
  const answers: T[] = [];
  try {
    for (const address of addresses) {
      const found = await act(cluster, address, fields);
      if (found === undefined) continue;
      const answer: T = { address, ...found };
      answers.push(answer);
      if (!cluster.options.json) print(describe(answer).map(safeText).join('\n'));
    }
  } finally {
    if (cluster.options.json) printJson({ written: fields.apply && answers.length > 0, messages: answers });
  }
  return answers;
}

async function move(
  cluster: Cluster,
  group: string,
  msgId: string,
  { withEarlier, yes }: { withEarlier?: boolean; yes?: boolean },
): Promise<void> {
  const describe = ({
    earlier = [],
    isOrdered,
    key,
    outcome,
    queueId,
    queueOffset,
    repeated,
    topic,
  }: MovedMessage): string[] => [
    `Message ${msgId}, at offset ${queueOffset} in queue ${queueId} of ${topic}, goes to the dead letters of ${group}.`,
    ...earlier.map((id) => `So does the earlier message ${id}.`),
    ...(repeated > 0
      ? [`The group gets ${countOf(repeated, 'later message')} again, which it has fetched already.`]
      : []),
    ...(key === undefined ? [] : [`It blocks the key ${JSON.stringify(key)}.`]),
    key !== undefined && outcome === 'fetched' ? 'Done. The key goes on.' : OUTCOMES[outcome],
    ...(isOrdered && outcome !== 'finished-meanwhile' ? [IF_HUNG] : []),
  ];
  const { moveToDeadLetters } = await loadOperations();
  const fields = { group, msgId, withEarlier, apply: yes === true };
  const moved = await askEach(cluster, await cluster.mastersOf(group), moveToDeadLetters, fields, describe);
  if (moved.length > 0) return;
  throw new CommandFailure(
    `message ${msgId} is not the first unfinished one in a queue of ${group}, or the group pops without order and so is not blocked; see "gantry doctor"`,
  );
}

async function cancel(cluster: Cluster, topic: string, msgId: string, { yes }: { yes?: boolean }): Promise<void> {
  const describe = ({ dueMs, offsetMsgIds = [], wasCancelled }: CancelledMessage): string[] => [
    `Message ${msgId} of ${topic} is due at ${timeText(dueMs)}.`,
    ...(offsetMsgIds.length > 1 ? [`It is stored ${offsetMsgIds.length} times: ${offsetMsgIds.join(', ')}.`] : []),
    wasCancelled ? 'It is cancelled already.' : yes ? 'Done. It will not be delivered.' : PREVIEW,
  ];
  const addresses = [...new Set((await cluster.queues(topic)).map(({ address }) => address))];
  const { cancelMessage } = await loadOperations();
  const fields = { topic, msgId, apply: yes === true };
  if ((await askEach(cluster, addresses, cancelMessage, fields, describe)).length === 0) {
    throw new CommandFailure(`no message of ${topic} has the id ${msgId}; see "gantry trace"`);
  }
}

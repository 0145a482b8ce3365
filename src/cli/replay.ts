// `gantry dead-letters replay GROUP` sends the dead letters of a consumer group again, with their ids and keys.

import { replayDeadLetters } from '../client/index.ts';
import { CommandFailure, ExitCode, failureLine, printJson, safeText } from '../server/terminal/index.ts';
import { type ClientSideOptions, clientAddress, connectionOptions, quietLogger, withHints } from './client-side.ts';

export interface ReplayCommandOptions extends ClientSideOptions {
  to?: string;
  count?: number;
  quiet?: boolean;
  json?: boolean;
}

export async function replay(group: string, options: ReplayCommandOptions): Promise<number> {
  const namesrvAddr = clientAddress(options.namesrvAddr);
  let count = 0;
  const replayed = withHints(namesrvAddr, () =>
    replayDeadLetters({
      namesrvAddr,
      ...connectionOptions(options),
      zoneMode: false,
      group,
      logger: quietLogger,
      ...(options.to === undefined ? {} : { topic: options.to }),
      ...(options.count === undefined ? {} : { count: options.count }),
      onSent(message, { queue, queueOffset }) {
        count++;
        if (options.quiet === true) return;
        if (options.json === true) return printJson({ msgId: message.msgId, ...queue, queueOffset });
        process.stdout.write(
          `${safeText(message.msgId)}  ${queue.topic} ${queue.brokerName} queue ${queue.queueId} offset ${queueOffset}\n`,
        );
      },
    }),
  );
  const summary = (): string => `${count} dead letters of ${group} were sent again`;
  await replayed.catch((error) => {
    throw count === 0 ? error : new CommandFailure(`${failureLine(error)}. Before that, ${summary()}`);
  });
  const hint = count === 0 ? ', because none is waiting; "gantry dead-letters" lists the groups that have some' : '';
  process.stderr.write(`gantry: ${summary()}${hint}\n`);
  return ExitCode.OK;
}

// `gantry dead-letters replay GROUP` sends the dead letters of a consumer group again, with their ids and keys.

import { replayLetters } from '../client/index.ts';
import { countOf } from '../common/index.ts';
import { CommandFailure, ExitCode, failureLine, print, printJson, safeText } from '../server/terminal/index.ts';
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
  const asked = {
    namesrvAddr,
    ...connectionOptions(options),
    zoneMode: false,
    group,
    logger: quietLogger,
    ...(options.to === undefined ? {} : { topic: options.to }),
    ...(options.count === undefined ? {} : { count: options.count }),
  };
  const replayed = withHints(namesrvAddr, async () => {
    count = await replayLetters(asked, ({ msgId, queue, queueOffset }) => {
      count++;
      if (options.quiet === true) return;
      if (options.json === true) return printJson({ msgId, ...queue, queueOffset });
      print(`${safeText(msgId)}  ${queue.topic} ${queue.brokerName} queue ${queue.queueId} offset ${queueOffset}`);
    });
  });
  const summary = (): string =>
    `${countOf(count, 'dead letter')} of ${group} ${count === 1 ? 'was' : 'were'} sent again`;
  await replayed.catch((error) => {
    throw count === 0 ? error : new CommandFailure(`${failureLine(error)}. Before that, ${summary()}`);
  });
  const hint = count === 0 ? ', because none is waiting; "gantry dead-letters" lists the groups that have some' : '';
  process.stderr.write(`gantry: ${summary()}${hint}\n`);
  return ExitCode.OK;
}

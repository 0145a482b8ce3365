// This is `gantry reset`, with its checks, under the options and in the layout of RocketMQ's tool.

import { timeText } from '../../../common/index.ts';
import { usage } from '../../../server/terminal/index.ts';
import { warn } from '../../client-side.ts';
import { ownTime } from '../../commands/mqadmin-names.ts';
import { resetGroup, resetTime } from '../../commands/reset.ts';
import { printLine } from './java-text.ts';
import { type SubCommand, withoutUndefined } from './sub-command.ts';

const HEADING = 'start reset consumer offset by specified, group[%s], topic[%s]';
const TIMES = 'timestamp(string)[%s], timestamp(long)[%s]';

export const resetOffsetByTime: SubCommand = {
  description: 'Reset a consumer group to another time, without a preview.',
  options: {
    group: { letter: 'g', kind: 'required', text: 'the consumer group' },
    topic: { letter: 't', kind: 'required', text: 'the topic' },
    timestamp: { letter: 's', text: 'now, milliseconds since 1970, or the local time 2026-01-31#08:15:00:000' },
    force: { letter: 'f', text: 'with false, a broker with useServerSideResetOffset=false only rewinds' },
    broker: { letter: 'b', text: 'only this broker: host:port' },
    queue: { letter: 'q', text: 'only this queue' },
    offset: { letter: 'o', text: 'reset one queue to this offset, in place of a time' },
    cluster: { letter: 'c', text: 'only the brokers of this cluster' },
  },
  chosenBy: { broker: 'broker', cluster: 'cluster' },
  async run(cluster, line) {
    const group = line.text('group')!;
    const topic = line.text('topic')!;
    const time = line.text('timestamp');
    const offset = line.integer('offset', 0, Number.MAX_SAFE_INTEGER);
    if (time === undefined && offset === undefined) usage('-s (--timestamp) is required; see --help');
    const to = line.parsed('timestamp', timeOf);
    const queueId = line.integer('queue', -1) ?? -1;
    const isForce = line.boolean('force') ?? true;
    const given = withoutUndefined({ to, offset, queue: queueId < 0 ? undefined : queueId });
    const shownMs = time === 'now' ? Date.now() : (/^\d+$/.exec(time ?? '')?.[0] ?? to ?? 0);
    const { moves } = await resetGroup(cluster, group, topic, { ...given, isForce, yes: true }, false);
    const { broker } = cluster.options;
    if (broker !== undefined && queueId >= 0) {
      printLine(`${HEADING}, queueId[%s], broker[%s], ${TIMES}`, group, topic, queueId, broker, time ?? '', shownMs);
      return printLine('reset consumer offset to %s', moves[0]!.to);
    }
    printLine(`${HEADING}, force[%s], ${TIMES}`, group, topic, isForce, time ?? '', shownMs);
    const layout = '%-40s  %-40s  %-40s';
    printLine(layout, '#brokerName', '#queueId', '#offset');
    for (const move of moves) printLine(layout, move.brokerName.slice(0, 32), move.queueId, move.to);
  },
};

function timeOf(text: string): number {
  // Our own commands refuse such a number, since it is probably one of seconds.
  if (/^[1-9]\d{0,10}$/.test(text)) {
    warn(`-s is in milliseconds, so ${text} is read as ${timeText(Number(text))}`);
    return Number(text);
  }
  return resetTime(ownTime(text));
}

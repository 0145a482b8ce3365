// Runs `gantry store inspect`.

import { bytesText, countOf, countText, percentText, sumBy, timeText } from '../../common/index.ts';
import { type Inspection, inspectStore, KIND_NAMES } from '../../offline/index.ts';
import { folderFacts } from '../../server/log-folders.ts';
import { type Column, CommandFailure, facts, print, printJson, table } from '../../server/terminal/index.ts';
import { PLACES } from '../../store/tables/index.ts';
import { openStore, type StoreOptions, withProgress } from './open.ts';
import { failOnFaults, faultText, printEach } from './output.ts';

const LISTED = 20;
const BAR_WIDTH = 40;

export async function inspect(
  directory: string,
  options: StoreOptions & { topic?: string; all?: boolean },
): Promise<void> {
  const store = await openStore(directory, options);
  const whole = await withProgress('counting', (progress) => inspectStore(store, progress));
  const isWanted = ({ topic }: { topic: string }): boolean => topic === (options.topic ?? topic);
  const found = {
    ...whole,
    queues: whole.queues.filter(isWanted),
    groups: whole.groups.filter(isWanted),
    foreignFiles: store.foreignFiles(),
  };
  if (options.topic !== undefined && found.queues.length === 0) {
    throw new CommandFailure(found.lacksLibrary ?? `the store has no queue of ${options.topic}`);
  }
  if (options.json) printJson(found);
  else {
    const inFull = options.all || options.topic !== undefined;
    const parts = [
      summary(found),
      drawing(found),
      files(found),
      inFull ? queues(found) : topics(found),
      groups(found, inFull),
    ];
    print(parts.filter(Boolean).join('\n\n'));
    printEach('foreign', found.foreignFiles, 'yellow');
    printEach('corrupt', found.problems.map(faultText), 'red');
  }
  failOnFaults(found.problems.length);
}

function summary(found: Inspection): string {
  const { isClean, isDLedger, hasRocksDbQueues, queueKinds, tableLayout, log, kept, checkpoint, timerReadTime } = found;
  const synced = (field: string): string => timeText(checkpoint?.[`${field}MsgTimestamp`] || undefined);
  return facts([
    ['store', found.root],
    ['state', isClean ? 'shut down gracefully (no abort file)' : 'running or crashed (the abort file is there)'],
    [
      'note',
      isClean
        ? undefined
        : 'a running broker holds recent queue units and index slots in memory, so their files can be behind the log',
    ],
    ['log', `${bytesText(log.end - log.start)}, offsets ${log.start} to ${log.end}${isDLedger ? ', DLedger' : ''}`],
    ['messages', log.firstTime === undefined ? 'none' : `${timeText(log.firstTime)} to ${timeText(log.lastTime)}`],
    ['kept', kept && `${bytesText(kept.bytes)} of older messages in ${countOf(kept.files, 'file')}`],
    [
      'queues',
      hasRocksDbQueues ? `in ${queueKinds.map((kind) => KIND_NAMES[kind]).join(', and a copy in ')}` : undefined,
    ],
    ['tables', tableLayout === 'json' ? undefined : `in ${PLACES[tableLayout]}`],
    ['not read', found.lacksLibrary],
    [
      'checkpoint',
      checkpoint ? `log ${synced('physic')}, queues ${synced('logics')}, index ${synced('index')}` : 'none',
    ],
    ['timer', timerReadTime === undefined ? undefined : `delivered up to ${timeText(timerReadTime)}`],
    ['disk', found.diskUsed === undefined ? undefined : `${percentText(found.diskUsed)} used`],
    ...folderFacts(found.folders),
  ]);
}

function drawing({ watermarks }: Inspection): string {
  const { minimum, wrote } = watermarks;
  const names = ['wrote', 'flushed', 'dispatched', 'indexed', 'expired'] as const;
  const rows = names
    .map((name) => ({ name, at: watermarks[name] }))
    .filter((row): row is typeof row & { at: number } => row.at !== undefined);
  const filled = (at: number): number =>
    Math.floor(BAR_WIDTH * Math.min(1, Math.max(0, at - minimum) / Math.max(1, wrote - minimum)));
  const gap = (at: number): string =>
    at === wrote ? '' : `${bytesText(Math.abs(wrote - at))} ${at < wrote ? 'behind' : 'beyond the log'}`;
  return table(rows, [
    { title: 'WATERMARK', text: ({ name }) => name },
    {
      title: `${'OLDEST'.padEnd(BAR_WIDTH - 6)}NEWEST`,
      text: ({ at }) => '#'.repeat(filled(at)).padEnd(BAR_WIDTH, '.'),
      style: () => 'cyan',
    },
    { title: 'OFFSET', text: ({ at }) => String(at), right: true },
    {
      title: 'GAP',
      text: ({ name, at }) => (name === 'expired' ? `${bytesText(at - minimum)} may be removed` : gap(at)),
    },
  ]);
}

function files({ parts }: Inspection): string {
  return table(parts, [
    { title: 'PART', text: ({ name }) => name },
    { title: 'FILES', text: (part) => countText(part.files), right: true },
    { title: 'LENGTH', text: ({ bytes }) => bytesText(bytes), right: true },
  ]);
}

function topics(found: Inspection): string {
  const byTopic = Map.groupBy(found.queues, ({ topic }) => topic);
  const rows = Array.from(byTopic, ([topic, queues]) => ({
    topic,
    count: queues.length,
    messages: sumBy(queues, ({ messages }) => messages),
    bytes: sumBy(queues, ({ bytes }) => bytes),
  })).sort((a, b) => b.bytes - a.bytes);
  return listed(rows, false, [
    { title: 'TOPIC', text: ({ topic }) => topic },
    { title: 'QUEUES', text: ({ count }) => countText(count), right: true },
    { title: 'MESSAGES', text: ({ messages }) => countText(messages), right: true },
    { title: 'SIZE', text: ({ bytes }) => bytesText(bytes), right: true },
  ]);
}

function queues(found: Inspection): string {
  return listed(found.queues, true, [
    { title: 'TOPIC', text: ({ topic }) => topic },
    { title: 'QUEUE', text: ({ queueId }) => String(queueId), right: true },
    { title: 'MIN', text: ({ minOffset }) => String(minOffset), right: true },
    { title: 'MAX', text: ({ maxOffset }) => String(maxOffset), right: true },
    { title: 'SIZE', text: ({ bytes }) => bytesText(bytes), right: true },
  ]);
}

function groups(found: Inspection, inFull: boolean): string {
  return listed(found.groups, inFull, [
    { title: 'GROUP', text: ({ group }) => group },
    { title: 'TOPIC', text: ({ topic }) => topic },
    { title: 'LAG', text: ({ lag }) => countText(lag), right: true },
  ]);
}

function listed<Row>(rows: readonly Row[], inFull: boolean, columns: Column<Row>[]): string {
  if (rows.length === 0) return '';
  if (inFull || rows.length <= LISTED) return table(rows, columns);
  return `${table(rows.slice(0, LISTED), columns)}\n${countOf(rows.length - LISTED, 'more row')} with --all`;
}

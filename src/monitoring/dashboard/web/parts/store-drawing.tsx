// Draws the CommitLog twice: all of its files as blocks, and its end enlarged, with a lane for each watermark.

import { useRef } from 'preact/hooks';
import type { BucketView, Mark, Overview } from '../../api.ts';
import { wordsOf } from '../problem-text.ts';
import { bytes, count, duration, type Phrase, t, visible } from '../text.ts';
import { Card } from './basics.tsx';

const MAX_BLOCKS = 32;
const MIN_VIEW_BYTES = 4096;
/** The enlarged part has room for this many seconds of writing. */
const VIEW_SECONDS = 30;
const LANES: Array<[Mark, Phrase]> = [
  ['wrote', 'appended in memory'],
  ['committed', 'written to the file'],
  ['flushed', 'synced to the disk'],
  ['confirmed', 'safe to deliver'],
  ['dispatched', 'visible in the queues'],
];

const fileName = (start: number) => String(start).padStart(20, '0');
const percent = (value: number, from: number, to: number) =>
  `${100 * Math.max(0, Math.min(1, (value - from) / (to - from)))}%`;

/** In a cluster, `whose` says which broker the log belongs to. */
export function StoreDrawing({ overview, whose }: { overview: Overview; whose: string | undefined }) {
  const { marks, fileBytes, keptHours } = overview;
  const files = Math.floor((marks.wrote - marks.minimum) / fileBytes) + 1;
  const { from, to } = useView(overview);
  const note = t(
    '{0} in {1} × {2}, kept for {3} h',
    bytes(marks.wrote - marks.minimum),
    count(files),
    bytes(fileBytes),
    keptHours,
  );
  return (
    <Card title="CommitLog" note={note}>
      {whose && <p class="muted name">{visible(whose)}</p>}
      <Files overview={overview} files={files} />
      <div class="lanes">
        <p class="muted">{t('The end of the log, enlarged to {0}', bytes(to - from))}</p>
        {LANES.map(([mark, meaning]) => {
          const why = whyHeldUp(overview, mark);
          const behind = marks.wrote - marks[mark];
          return (
            <div key={mark} class={`lane ${why ? 'warn' : ''}`} data-mark={mark}>
              <span>
                <b>{t(mark)}</b> <span class="muted">{t(meaning)}</span>
              </span>
              <span class="track">
                <i key={from} style={{ width: percent(marks[mark], from, to) }} />
              </span>
              <span class="number" title={count(marks[mark])}>
                {mark === 'wrote' ? count(marks.wrote) : behind > 0 ? t('{0} behind', bytes(behind)) : t('up to date')}
              </span>
              {why && <p>{why}</p>}
            </div>
          );
        })}
        {overview.bucket && <BucketLane overview={overview} bucket={overview.bucket} from={from} to={to} />}
      </div>
    </Card>
  );
}

/** The bucket is always some seconds behind, so it is ignored when the enlarged range is chosen. */
function BucketLane({
  overview,
  bucket,
  from,
  to,
}: {
  overview: Overview;
  bucket: BucketView;
  from: number;
  to: number;
}) {
  const { behindBytes, behindMs, end, failures, requests, state, url } = bucket;
  const late = overview.problems.find(
    ({ id, place }) => id === 'backup-behind' && (place?.endsWith(overview.drawn.address) ?? true),
  );
  const why = bucket.problem ?? (late && wordsOf(late).text);
  const distance = behindBytes > 0 ? t('{0} behind', bytes(behindBytes)) : t('up to date');
  const facts = [
    url,
    state === 'standby' ? t('only the master uploads') : t('{0} stored', bytes(bucket.bytes)),
    behindMs > 0 && t('a restore would lack at most {0}', duration(behindMs)),
    t('requests: {0}, failed: {1}', count(requests), count(failures)),
  ];
  return (
    <div class={`lane ${why ? 'warn' : ''}`} data-mark="bucket">
      <span>
        <b>{t('bucket')}</b> <span class="muted">{t('safe in the backup')}</span>
      </span>
      <span class="track">
        <i key={from} style={{ width: percent(end, from, to) }} />
      </span>
      <span class="number" title={count(end)}>
        {state === 'standby' || state === 'starting' ? '–' : distance}
      </span>
      <p class="name">{visible(facts.filter(Boolean).join(' · '))}</p>
      {why && <p class="name">{visible(why)}</p>}
    </div>
  );
}

/** Says why a watermark is held up: it has a problem of its own, or it is waiting for an earlier stage that has one. */
function whyHeldUp({ marks, problems }: Overview, mark: Mark): string | undefined {
  const problemOf = (name: Mark) => problems.find(({ watermark }) => watermark === name);
  const own = problemOf(mark);
  if (own !== undefined) return wordsOf(own).text;
  if (marks[mark] === marks.wrote) return undefined;
  const earlier = LANES.slice(
    0,
    LANES.findIndex(([name]) => name === mark),
  );
  const [cause] = earlier.find(([name]) => marks[name] === marks[mark] && problemOf(name)) ?? [];
  return cause && t('Waits for "{0}".', t(cause));
}

/** Chooses the enlarged range. It stays until a watermark leaves it, so that one can see the watermarks move. */
function useView({ marks, samples }: Overview) {
  const view = useRef({ from: 0, to: 0 });
  const slowest = Math.min(...LANES.map(([mark]) => marks[mark]));
  const rate = Math.max(0, ...samples.slice(-VIEW_SECONDS).map((sample) => sample[3]));
  const size = 2 ** Math.ceil(Math.log2(Math.max(MIN_VIEW_BYTES, rate * VIEW_SECONDS, 3 * (marks.wrote - slowest))));
  const { from, to } = view.current;
  if (slowest < from || marks.wrote >= to || to - from > 8 * size) {
    const start = Math.max(0, slowest - size / 4);
    view.current = { from: start, to: start + size };
  }
  return view.current;
}

function Files({ overview: { marks, fileBytes, problems }, files }: { overview: Overview; files: number }) {
  const perBlock = Math.ceil(files / MAX_BLOCKS);
  const size = perBlock * fileBytes;
  const starts = Array.from({ length: Math.ceil(files / perBlock) }, (_, i) => marks.minimum + i * size);
  const problem = problems.find(({ watermark }) => watermark === 'minimum');
  return (
    <div>
      <div class="files">
        {starts.map((start) => (
          <span key={start} title={fileName(start)}>
            <i style={{ width: percent(marks.wrote, start, start + size) }} />
            {files === 1 && <code>{fileName(start)}</code>}
          </span>
        ))}
      </div>
      <div class="heading">
        <span class={`minimum ${problem ? 'warn' : ''}`} data-mark="minimum">
          <b>{t('minimum')}</b> {count(marks.minimum)} {problem && `· ${wordsOf(problem).text}`}
        </span>
        <span class="muted">{perBlock > 1 ? t('A block is {0} files', perBlock) : t('A block is a file')}</span>
      </div>
    </div>
  );
}

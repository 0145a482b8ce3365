// Retries, drops or dead-letters the selected jobs, after a preview of what would change and what would stay.

import type { ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { GroupDetail, JobAction, JobChange, ListedJob, Place, Previewed } from '../../api.ts';
import { change, post } from '../requests.ts';
import type { Query } from '../route.ts';
import { count, fromServer, type Phrase, t, visible } from '../text.ts';
import { Confirm, Done } from './confirm.tsx';
import { Dialog } from './forms.tsx';
import { MoveForm } from './message-actions.tsx';

/** Each field of a selection, in words. */
const CONDITIONS: Record<string, Phrase> = {
  topic: 'the topic is “{0}”',
  state: 'the state is “{0}”',
  key: 'the key is “{0}”',
  shardingKey: 'the sharding key is “{0}”',
  msgId: 'the id is “{0}”',
  error: 'the last error matches “{0}”',
  kind: 'the last error is “{0}”',
  filter: 'the row shows “{0}”',
};

/** In `confirm` and `done`, {0} is the number of jobs with its noun. */
type Words = Record<'title' | 'confirm' | 'effect' | 'done', Phrase>;

const ACTIONS: Record<JobAction, Words> = {
  retry: {
    title: 'Retry now',
    confirm: 'Retry {0} now',
    effect: 'A retried job does not run again at its old time.',
    done: 'Retried {0}.',
  },
  'dead-letter': {
    title: 'Dead-letter',
    confirm: 'Dead-letter {0}',
    effect: 'You can replay a dead letter later.',
    done: 'Moved {0} to the dead letters.',
  },
  drop: {
    title: 'Drop',
    confirm: 'Drop {0}',
    effect: 'A dropped job leaves no dead letter. This cannot be undone.',
    done: 'Dropped {0}.',
  },
};

const LETTER_ACTIONS: Partial<Record<JobAction, Words>> = {
  retry: {
    title: 'Replay',
    confirm: 'Replay {0}',
    effect: 'The copy keeps id, tag, keys and properties. The dead letter stays where it is.',
    done: 'Replayed {0}.',
  },
  drop: { ...ACTIONS.drop, effect: 'No replay will send a dropped letter. It stays readable until it expires.' },
};

export interface JobRequest {
  action: JobAction;
  selection: Query;
  /** The job whose row has asked for the action. */
  job?: ListedJob & { place: Place | undefined };
}

const jobCount = (jobs: number): string => t(jobs === 1 ? '{0} job' : '{0} jobs', count(jobs));
const letterCount = (letters: number): string =>
  t(letters === 1 ? '{0} dead letter' : '{0} dead letters', count(letters));

export function ActionButtons({ onAction }: { onAction(action: JobAction): void }) {
  const looks = { retry: 'primary', 'dead-letter': undefined, drop: 'danger' };
  return (Object.keys(ACTIONS) as JobAction[]).map((action) => (
    <button key={action} type="button" class={looks[action]} onClick={() => onAction(action)}>
      {t(ACTIONS[action].title)}
    </button>
  ));
}

interface DialogProps {
  detail: GroupDetail;
  request: JobRequest;
  onClose(hasChanged: boolean): void;
}

export function ActionDialog({ detail: { group, order = 'none' }, request, onClose }: DialogProps) {
  const hasChanged = useRef(false);
  const { action, job, selection } = request;
  const shown = job ? { key: job.key, msgId: job.msgId } : selection;
  // The actions on jobs leave a running job alone. But a hanging job of an ordered group blocks later messages, and
  // "gantry dead-letters move" can remove it.
  const blocking = action === 'dead-letter' && order !== 'none' && job?.state === 'running' && job.place;
  const onApply = () => {
    hasChanged.current = true;
  };
  return (
    <Dialog title={t(ACTIONS[action].title)} onClose={() => onClose(hasChanged.current || Boolean(blocking))}>
      {blocking ? (
        <>
          <Summary count={jobCount(1)} selection={shown} />
          <p class="notice warn">
            {t(
              'A Worker starts the next message only when its handler has ended. If the handler ignores its abort signal, restart that Worker afterwards.',
            )}
          </p>
          <MoveForm
            group={group.name}
            isByKey={order === 'key'}
            place={blocking}
            action={t('Dead-letter {0}', jobCount(1))}
          />
        </>
      ) : (
        <ActionForm of="jobs" request={{ ...selection, group: group.name, action }} onApply={onApply}>
          {(jobs) => <Summary count={jobs} selection={shown} />}
        </ActionForm>
      )}
    </Dialog>
  );
}

interface ActionProps {
  of: 'jobs' | 'letters';
  request: { action: JobAction; [field: string]: unknown };
  onApply?(): void;
  /** Says what is selected. It gets the number of jobs with its noun. */
  children(count: string): ComponentChildren;
}

export function ActionForm({ of, request: asked, onApply, children }: ActionProps) {
  const [withHeld, setWithHeld] = useState(false);
  const [changed, setChanged] = useState<number>();
  const { action } = asked;
  const request = { ...asked, withHeld };
  const [words, countOf] = of === 'jobs' ? [ACTIONS[action], jobCount] : [LETTER_ACTIONS[action]!, letterCount];
  const apply = async ({ expected }: JobChange & Previewed) => {
    onApply?.();
    setChanged(0);
    const done = await change('changeJobs', { ...request, expected, apply: true }, (progress) =>
      setChanged((before) => progress.changed ?? before),
    ).finally(() => setChanged(undefined));
    return (
      <>
        <Done isWhole={done.changed > 0}>{t(words.done, countOf(done.changed))}</Done>
        <Staying change={done} withHeld={withHeld} />
      </>
    );
  };
  return (
    <Confirm
      subject={request}
      load={() => post('changeJobs', request)}
      action={(preview) => t(words.confirm, countOf(preview.changed))}
      isDestructive={action === 'drop'}
      isPossible={(preview) => preview.changed > 0}
      apply={apply}
    >
      {(preview) => (
        <>
          {children(countOf(preview.changed))}
          {!('msgId' in asked && of === 'letters') && <Errors change={preview} />}
          <Staying change={preview} withHeld={withHeld} />
          {preview.held > 0 && (
            <label>
              <input
                type="checkbox"
                checked={withHeld}
                disabled={changed !== undefined}
                onChange={(event) => setWithHeld(event.currentTarget.checked)}
              />{' '}
              {t('Also change the jobs that a simple consumer holds. One that it still works on may run twice.')}
            </label>
          )}
          <p class={`notice ${action === 'drop' ? 'bad' : ''}`} role="status">
            {changed === undefined
              ? t(words.effect)
              : t('Changed so far: {0} of {1}. It goes on if you close this.', count(changed), count(preview.changed))}
          </p>
        </>
      )}
    </Confirm>
  );
}

/** Says how many jobs an action would change, and how they are selected. */
export function Summary({ count: jobs, selection }: { count: string; selection: Query | undefined }) {
  const conditions = Object.entries(CONDITIONS).flatMap(([name, phrase]) => {
    const value = selection?.[name];
    return value ? t(phrase, name === 'state' ? fromServer(value) : visible(value)) : [];
  });
  return (
    <p class="selection" role="status">
      <strong>{jobs}</strong>{' '}
      {conditions.length > 0
        ? t('where {0}.', conditions.join(t(' and ')))
        : selection && t('from the whole group, because no filter is set.')}
    </p>
  );
}

/** A filter may match a part of the text, and so select more errors than the user expects. */
function Errors({ change: { errors } }: { change: JobChange }) {
  if (errors.length === 0) return null;
  return (
    <ul class="errors" aria-label={t('Last error')}>
      {errors.map(({ count: jobs, error = t('No error was recorded') }) => (
        <li key={error}>
          <span class="line" title={visible(error)}>
            {visible(error)}
          </span>
          {count(jobs)}
        </li>
      ))}
    </ul>
  );
}

function Staying({ change, withHeld }: { change: JobChange; withHeld: boolean }) {
  const { dead, held, left, notes, ready, repeated, unmatched } = change;
  const staying = dead === undefined ? 'Jobs that stay because {1}: {0}.' : 'Dead letters that stay because {1}: {0}.';
  const running = change.running - held;
  return (
    <>
      {running > 0 && <p>{t('Running jobs stay as they are: {0}.', count(running))}</p>}
      {held > 0 && !withHeld && (
        <p>{t('Jobs that a simple consumer holds stay as they are: {0}. It cannot report a failure.', count(held))}</p>
      )}
      {left.map(({ count: jobs, msgIds, reason }) => (
        <p key={reason} class="notice warn">
          {t(staying, count(jobs), fromServer(reason))}{' '}
          <code>{visible([...msgIds, ...(msgIds.length > 0 && jobs > msgIds.length ? ['…'] : [])].join(', '))}</code>
        </p>
      ))}
      {ready > 0 && <p>{t('Retries that are due and go to the next consumer are not included: {0}.', count(ready))}</p>}
      {repeated !== undefined && (
        <p class="notice warn">
          {t(
            'Jobs that may still be delivered again, because a kill or a reset has put the offset back: {0}.',
            count(repeated),
          )}
        </p>
      )}
      {unmatched && dead !== undefined && (
        <p class="notice warn">{t('It has been replayed or dropped, or has expired.')}</p>
      )}
      {unmatched && dead === undefined && (
        <p class="notice warn">
          {t(
            'No selected job has this id or key: {0}. The page Messages shows where a message is.',
            visible([...unmatched.msgIds, ...unmatched.keys, ...(unmatched.shardingKeys ?? [])].join(', ')),
          )}
        </p>
      )}
      {notes.map((note) => (
        <p key={note}>{visible(note)}.</p>
      ))}
    </>
  );
}

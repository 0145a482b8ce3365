// The actions on one message. The preview of each is the message itself.

import type { ComponentChildren } from 'preact';
import type { MessageDetail, MessageFate, MessageRow, Place } from '../../api.ts';
import { change, get } from '../requests.ts';
import { dateTime, type Phrase, t, visible } from '../text.ts';
import { Facts } from './basics.tsx';
import { Confirm, Done } from './confirm.tsx';
import { Receipt, ReplayChoice } from './send.tsx';

const WHY_NOT_CANCELLED: Partial<Record<MessageFate['state'], Phrase>> = {
  visible: 'It is too late to cancel this message. It has been delivered to its topic.',
  recalled: 'This message is cancelled already.',
};

const placeIn = ({ broker, offset, queue, topic }: Place): Place => ({ broker, topic, queue, offset });
const isRetry = (topic: string): boolean => topic.startsWith('%RETRY%');

/** Shows enough of a message to recognise it. */
export function MessageFacts({ message, more }: { message: MessageRow; more: Array<[Phrase, string | undefined]> }) {
  const { id, keys, preview, tag } = message;
  const rows: typeof more = [...more, ['Tag', tag], ['Keys', keys], ['Body', preview ?? t('(no preview)')], ['Id', id]];
  return (
    <Facts
      rows={rows.flatMap(([label, value]): Array<[string, ComponentChildren]> => (value ? [[t(label), value]] : []))}
    />
  );
}

/** The broker has the last word if it could not find out the message's state. */
export function mayCancel({ heldFor, trace }: MessageDetail): boolean {
  const state = trace.messages[0]?.state ?? 'unknown';
  return heldFor !== undefined && !isRetry(heldFor) && (state === 'scheduled' || state === 'unknown');
}

export function CancelForm({ place }: { place: Place }) {
  const cancel = async () => {
    const { wasCancelled } = await change('cancel', place);
    return (
      <Done isWhole={!wasCancelled}>
        {t(wasCancelled ? 'This message is cancelled already.' : 'The message will not be delivered.')}
      </Done>
    );
  };
  return (
    <Confirm
      subject={place}
      load={() => get('message', place)}
      action={() => t('Apply')}
      isDestructive
      isPossible={mayCancel}
      apply={cancel}
    >
      {(message) => {
        const { atMs, state = 'unknown' } = message.trace.messages[0] ?? {};
        const due = state === 'scheduled' ? dateTime(atMs) : undefined;
        return (
          <>
            <MessageFacts
              message={message}
              more={[
                ['Topic', message.heldFor ?? message.place.topic],
                ['Due', due],
              ]}
            />
            <p class="notice warn">
              {mayCancel(message)
                ? t('This message will not be delivered. This cannot be undone.')
                : t(WHY_NOT_CANCELLED[state] ?? 'This message no longer waits, so it cannot be cancelled.')}
            </p>
          </>
        );
      }}
    </Confirm>
  );
}

interface MoveProps {
  group: string;
  isByKey: boolean;
  place: Place;
  /** The label of the button. */
  action?: string;
}

/** Moves the message that blocks a queue, or with `isByKey` a key, to the dead letters. */
export function MoveForm({ group, isByKey, place, action = t('Apply') }: MoveProps) {
  const move = async () => {
    const { outcome } = await change('move', { ...placeIn(place), group });
    return (
      <Done>
        {t('The message is a dead letter now.')}{' '}
        {outcome === 'finished-meanwhile' && t('The group has also finished it meanwhile.')}
      </Done>
    );
  };
  const effect = isByKey
    ? 'The key continues after offset {0}, and you can replay that message later. No other message is repeated.'
    : 'The queue continues after offset {0}, and you can replay that message later. Later messages that a consumer has fetched may be repeated.';
  const isFinished = ({ trace }: MessageDetail) =>
    trace.messages[0]?.groups.some((one) => one.group === group && one.state === 'passed') === true;
  return (
    <Confirm subject={placeIn(place)} load={() => get('message', placeIn(place))} action={() => action} apply={move}>
      {(message) => (
        <>
          <MessageFacts message={message} more={[['Topic', place.topic]]} />
          <p>{isFinished(message) ? t('The group has finished this message.') : t(effect, place.offset)}</p>
        </>
      )}
    </Confirm>
  );
}

/** Replays a dead letter, even if that has been done before. */
export function ResendForm({ place }: { place: Place }) {
  return (
    <Confirm
      subject={place}
      load={() => get('message', place)}
      action={() => t('Send')}
      apply={async (_, { to }) => <Receipt sent={await change('resend', { ...place, to })} />}
    >
      {(message) => {
        const { group, topic } = message.deadLetter!;
        return (
          <>
            <MessageFacts message={message} more={[['Topic', topic]]} />
            {!isOpenLetter(message) && <p class="notice warn">{t('It may have been replayed or dropped before.')}</p>}
            <ReplayChoice
              group={group}
              toTopic={topic && t('To the topic {0}, for all of its groups', visible(topic))}
            />
          </>
        );
      }}
    </Confirm>
  );
}

/** Returns whether a message is a dead letter that nobody has replayed or dropped. */
export function isOpenLetter({ deadLetter, trace }: MessageDetail): boolean {
  return trace.messages[0]?.groups.some(({ group, replay }) => group === deadLetter?.group && replay) === true;
}

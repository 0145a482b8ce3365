import { useState } from 'preact/hooks';
import type { Place } from '../../api.ts';
import { post } from '../requests.ts';
import { t } from '../text.ts';
import { Form } from './forms.tsx';

interface MoveProps {
  group: string;
  isByKey: boolean;
  place: Place;
  /** The label of the button. */
  action?: string;
}

/** Moves the message that blocks a queue, or with `isByKey` a key, to the dead letters. */
export function MoveForm({ group, isByKey, place, action = t('Apply') }: MoveProps) {
  const { broker, offset, queue, topic } = place;
  const [outcome, setOutcome] = useState<string>();
  if (outcome !== undefined) {
    return (
      <p class="notice good" role="status">
        {t('The message is a dead letter now.')}{' '}
        {outcome === 'finished-meanwhile' && t('The group has also finished it meanwhile.')}
      </p>
    );
  }
  const move = async () => setOutcome((await post('move', { broker, topic, queue, offset, group })).outcome);
  return (
    <Form action={action} onSubmit={move}>
      <p>
        {t(
          isByKey
            ? 'The key continues after offset {0}, and you can replay that message later. No other message is repeated.'
            : 'The queue continues after offset {0}, and you can replay that message later. Later messages that a consumer has fetched may be repeated.',
          offset,
        )}
      </p>
    </Form>
  );
}

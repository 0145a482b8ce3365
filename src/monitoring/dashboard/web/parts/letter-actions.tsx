// Replays or drops dead letters that nobody has replayed or dropped yet.

import { useState } from 'preact/hooks';
import type { MessageRow } from '../../api.ts';
import type { Query } from '../route.ts';
import { t } from '../text.ts';
import { ActionForm, Summary } from './job-actions.tsx';
import { MessageFacts } from './message-actions.tsx';
import { ReplayChoice } from './send.tsx';

export interface LetterRequest {
  action: 'retry' | 'drop';
  group: string;
  brokers: string[];
  /** The request is about this letter, or else about all that match `chosen`. */
  letter?: MessageRow & { offsetId: string; origin: string | undefined; error: string | undefined };
  chosen?: Query;
}

export function LetterForm({ action, brokers, chosen = {}, group, letter }: LetterRequest) {
  const [to, setTo] = useState('group');
  const selection = letter ? { msgId: letter.offsetId } : chosen;
  return (
    <ActionForm of="letters" request={{ ...selection, group, action, state: 'dead', brokers, to }}>
      {(count) => (
        <>
          <Summary count={count} selection={letter ? undefined : chosen} />
          {letter && (
            <MessageFacts
              message={letter}
              more={[
                ['Topic', letter.origin],
                ['Error', letter.error],
              ]}
            />
          )}
          {action === 'retry' && (
            <ReplayChoice group={group} toTopic={t('To their topics, for all groups')} onChoice={setTo} />
          )}
        </>
      )}
    </ActionForm>
  );
}

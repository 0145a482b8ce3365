import type { Sent } from '../../api.ts';
import { change } from '../requests.ts';
import { link, type Query } from '../route.ts';
import { t, visible } from '../text.ts';
import { BrokerField, Change, Field, Form, InputField, TopicField } from './forms.tsx';

export function SendButton({ topic }: { topic?: string | undefined }) {
  return (
    <Change key={location.hash} title={t('Send a message')}>
      <SendForm topic={topic} />
    </Change>
  );
}

function SendForm({ topic }: { topic: string | undefined }) {
  const send = async (values: Query) => <Receipt sent={await change('send', values)} />;
  return (
    <Form action={t('Send')} onSubmit={send} howToCheck={whereToLook}>
      <TopicField topic={topic} />
      <Field label={t('Body')}>
        <textarea name="body" rows={4} required autofocus={topic !== undefined} />
      </Field>
      <div class="row">
        <InputField label={t('Tag')} name="tag" />
        <InputField label={t('Keys')} name="keys" />
      </div>
      <div class="row">
        <BrokerField none={['', 'any']} />
        <InputField label={t('Queue')} name="queue" type="number" min={0} placeholder={t('any')} />
        <InputField label={t('Delay in seconds')} name="delay" type="number" min={0} placeholder="0" />
      </div>
      <Field label={t('Properties')}>
        <textarea name="properties" rows={2} placeholder={t('name=value, one on each line')} />
      </Field>
    </Form>
  );
}

/** The link opens another tab, so that the draft stays. */
function whereToLook({ delay, keys = '', topic }: Query) {
  const [key] = keys.trim().split(' ');
  const ofTopic = Number(delay) > 0 ? link('waiting') : link('messages', { topic });
  return (
    <a href={key ? link('messages', { topic, by: 'key', key }) : ofTopic} target="_blank" rel="noopener">
      {t('Look for the message before you send it again.')}
    </a>
  );
}

interface ChoiceProps {
  group: string;
  /** The label of the second choice, if there is one. */
  toTopic: string | undefined;
  onChoice?(to: string): void;
}

export function ReplayChoice({ group, toTopic, onChoice }: ChoiceProps) {
  const choice = (to: string, label: string) => (
    <label>
      <input type="radio" name="to" value={to} defaultChecked={to === 'group'} onChange={() => onChoice?.(to)} />{' '}
      {label}
    </label>
  );
  return (
    <>
      {choice('group', t('Only to the group {0}', visible(group)))}
      {toTopic && choice('topic', toTopic)}
    </>
  );
}

export function Receipt({ sent }: { sent: Sent }) {
  return (
    <p class="notice good" role="status">
      {t('Stored as')}{' '}
      <a class="mono" href={link('messages', { by: 'id', id: sent.offsetId })}>
        {visible(sent.id)}
      </a>
    </p>
  );
}

import { useState } from 'preact/hooks';
import type { MessageDetail, Sent } from '../../api.ts';
import { post } from '../requests.ts';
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
  const [sent, setSent] = useState<Sent>();
  const send = async (values: Query) => {
    setSent(undefined);
    setSent(await post('send', values));
  };
  return (
    <Form action={t('Send')} onSubmit={send}>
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
      {sent && <Receipt sent={sent} />}
    </Form>
  );
}

export function ResendForm({ message }: { message: Pick<MessageDetail, 'deadLetter' | 'place'> }) {
  const [sent, setSent] = useState<Sent>();
  const { group, topic } = message.deadLetter!;
  if (sent) return <Receipt sent={sent} />;
  return (
    <Form action={t('Send')} onSubmit={async ({ to }) => setSent(await post('resend', { ...message.place, to }))}>
      <ReplayChoice group={group} toTopic={topic && t('To the topic {0}, for all of its groups', visible(topic))} />
    </Form>
  );
}

/** `toTopic` is the label of the second choice, if there is one. */
export function ReplayChoice({ group, toTopic }: { group: string; toTopic: string | undefined }) {
  return (
    <>
      <label>
        <input type="radio" name="to" value="group" defaultChecked /> {t('Only to the group {0}', visible(group))}
      </label>
      {toTopic && (
        <label>
          <input type="radio" name="to" value="topic" /> {toTopic}
        </label>
      )}
      <p class="muted">{t('The copy keeps id, tag, keys and properties. The dead letter stays where it is.')}</p>
    </>
  );
}

function Receipt({ sent }: { sent: Sent }) {
  return (
    <p class="notice good" role="status">
      {t('Stored as')}{' '}
      <a class="mono" href={link('messages', { by: 'id', id: sent.offsetId })}>
        {visible(sent.id)}
      </a>
    </p>
  );
}

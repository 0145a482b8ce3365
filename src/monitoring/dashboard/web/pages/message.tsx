import { useContext, useState } from 'preact/hooks';
import type { MessageDetail, Place, RecordField } from '../../api.ts';
import { BrokerBadge, Card, Facts, Failure, Heading, Name, Progress } from '../parts/basics.tsx';
import { Fate } from '../parts/fate.tsx';
import { Change } from '../parts/forms.tsx';
import { LetterForm } from '../parts/letter-actions.tsx';
import { CancelForm, isOpenLetter, mayCancel, ResendForm } from '../parts/message-actions.tsx';
import { saveAs } from '../parts/save-as.ts';
import { get, Shared, useRead } from '../requests.ts';
import { link, type Query } from '../route.ts';
import { bytes, dateTime, indented, t, visible } from '../text.ts';

export function MessagePage({ query }: { query: Query }) {
  const loaded = useRead('message', query);
  const { data } = loaded;
  if (data === undefined) return <Progress of={loaded} />;
  const { heldFor, place } = data;
  return (
    <>
      <Heading
        title={t(data.deadLetter ? 'Dead letter' : 'Message')}
        note={
          <>
            <Name of="topic" name={heldFor ?? place.topic} />{' '}
            {heldFor === undefined && `· ${t('Queue')} ${place.queue} · ${t('Offset')} ${place.offset} `}
            <BrokerBadge name={place.broker} />
          </>
        }
      >
        {heldFor === undefined && (
          <a class="button" href={link('messages', { by: 'offset', ...place })}>
            {t('Show in its queue')}
          </a>
        )}
        <Actions message={data} />
      </Heading>
      <Progress of={loaded} />
      <Fate trace={data.trace} />
      <div class="columns">
        <Body message={data} />
        <Card title={t('Properties')}>
          <Facts rows={data.properties} />
        </Card>
        <Card title={t('Details')}>
          <Facts
            rows={[
              [t('Id'), data.id],
              [t('Offset id'), data.offsetId],
              [t('Stored'), dateTime(data.storedAt)],
              [t('Producer'), data.bornHost],
              [t('Retries'), data.retries],
            ]}
          />
        </Card>
      </div>
      <Card title={t('The record, byte by byte')} note={bytes(data.bytes)}>
        <div class="record mono">
          {data.fields.map((field) => (
            <FieldBytes key={field.name + field.start} field={field} />
          ))}
        </div>
      </Card>
    </>
  );
}

function Actions({ message }: { message: MessageDetail }) {
  const { home } = useContext(Shared);
  const { deadLetter, place, properties } = message;
  const error = new Map(properties).get('GANTRY_LAST_ERROR');
  return (
    <>
      <Change title={t('Cancel delivery')} isOffered={mayCancel(message)}>
        <CancelForm place={place} />
      </Change>
      {deadLetter && (
        <>
          <Change title={t('Drop')} isPrimary={false} isOffered={isOpenLetter(message)}>
            <LetterForm
              action="drop"
              group={deadLetter.group}
              brokers={[place.broker ?? home]}
              letter={{ ...message, origin: deadLetter.topic, error }}
            />
          </Change>
          <Change title={t('Send again')}>
            <ResendForm place={place} />
          </Change>
        </>
      )}
    </>
  );
}

function Body({ message: { body, place } }: { message: MessageDetail }) {
  const [error, setError] = useState(body.fault);
  const note = (
    <span class="row">
      {bytes(body.bytes)} {body.compressed && `· ${t('stored compressed')}`}
      <button type="button" onClick={() => download(place).catch(({ message }) => setError(message))}>
        {t('Download')}
      </button>
    </span>
  );
  return (
    <Card title={t('Body')} note={note}>
      <Failure error={error} />
      {body.text === undefined ? (
        <p class="empty">{t('The body is not text. Its first bytes are shown below.')}</p>
      ) : (
        <pre>{visible(indented(body.text))}</pre>
      )}
      {body.cut && <p class="muted">{t('This is only the start. The download has all of it.')}</p>}
    </Card>
  );
}

async function download(place: Place): Promise<void> {
  const content = Uint8Array.from(atob((await get('body', place)).base64), (character) => character.charCodeAt(0));
  saveAs(`${place.topic}-${place.queue}-${place.offset}.bin`, [content]);
}

function FieldBytes({ field }: { field: RecordField }) {
  const left = field.length - field.hex.length / 2;
  return (
    <div>
      <span class="muted">
        +{field.start} <b>{visible(field.name)}</b>
      </span>
      <span>{visible(field.value)}</span>
      <code>
        {field.hex.replace(/../g, '$& ')}
        {left > 0 && `… +${bytes(left)}`}
      </code>
    </div>
  );
}

// Makes a change in two steps: a preview, and then what the preview has shown. If the server finds that the preview no
// longer holds, nothing is changed, and a new preview takes its place.

import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Loaded, OUTDATED } from '../requests.ts';
import type { Query } from '../route.ts';
import { saved } from '../saved.ts';
import { fromServer, t, visible } from '../text.ts';
import { Progress } from './basics.tsx';
import { checkThePage, Form } from './forms.tsx';

interface ConfirmProps<Preview> {
  /** The preview is loaded again whenever this changes. */
  subject: unknown;
  load(): Promise<Preview>;
  /** Returns the label of the button. */
  action(preview: Preview): string;
  isDestructive?: boolean;
  isPossible?(preview: Preview): boolean;
  /** Returns what is shown in the place of the preview afterwards. */
  apply(preview: Preview, values: Query): Promise<ComponentChildren>;
  children(preview: Preview): ComponentChildren;
}

export function Confirm<Preview>(props: ConfirmProps<Preview>) {
  const { action, apply, children, isDestructive, isPossible, load, subject } = props;
  const [refusals, setRefusals] = useState<string[]>([]);
  const [preview, setPreview] = useState<Loaded<Preview> & { key?: string }>({});
  const [done, setDone] = useState<ComponentChildren>();
  const key = JSON.stringify([subject, refusals.length, saved('token')]);
  useEffect(() => {
    let isWanted = true;
    load().then(
      (data) => isWanted && setPreview({ data, key }),
      ({ message: error }) => isWanted && setPreview({ error, key }),
    );
    return () => {
      isWanted = false;
    };
  }, [key]);
  if (done) return <>{done}</>;
  const { data } = preview;
  const submit = (values: Query) =>
    apply(data!, values).then(setDone, (error: Error) => {
      if (error.cause !== OUTDATED) throw error;
      setRefusals([...refusals, error.message]);
    });
  return (
    <>
      {refusals.length > 0 && (
        <p class="notice warn" role="alert">
          <b>{t('Nothing was changed, because the preview no longer held. This is a new one.')}</b>{' '}
          {visible(fromServer(refusals.at(-1)!))}
        </p>
      )}
      {data === undefined ? (
        <Progress of={preview} />
      ) : (
        <Form
          action={action(data)}
          isDestructive={isDestructive}
          isDisabled={preview.key !== key || isPossible?.(data) === false}
          howToCheck={checkThePage}
          onSubmit={submit}
        >
          {children(data)}
        </Form>
      )}
    </>
  );
}

export function Done({ isWhole = true, children }: { isWhole?: boolean; children: ComponentChildren }) {
  return (
    <p class={`notice ${isWhole ? 'good' : 'warn'}`} role="status">
      {children}
    </p>
  );
}

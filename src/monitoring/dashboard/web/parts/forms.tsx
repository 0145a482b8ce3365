import type { ComponentChildren, ComponentProps } from 'preact';
import { useContext, useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Saved } from '../../api.ts';
import { LOG_IN, NO_ANSWER, Shared, UNKNOWN, useRead } from '../requests.ts';
import type { Query } from '../route.ts';
import { type Phrase, t, visible } from '../text.ts';
import { type Children, Failure } from './basics.tsx';

export function Dialog({ title, onClose, children }: { title: string; onClose(): void } & Children) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const element = dialog.current!;
    element.showModal();
    return () => element.close();
  }, []);
  // The browser also reports the closing of a dialog that the page has removed.
  const closed = (event: Event) => (event.currentTarget as Element).isConnected && onClose();
  return (
    <dialog ref={dialog} aria-label={title} onClose={closed}>
      <h2>{title}</h2>
      {children}
      <button type="button" class="close" aria-label={t('Close')} onClick={onClose}>
        ×
      </button>
    </dialog>
  );
}

interface ChangeProps extends Children {
  title: string;
  isPrimary?: boolean;
  /** If it turns false, the button goes, but an open dialog stays. */
  isOffered?: boolean;
}

/** A button that opens a dialog for a change, after a login if one is needed. */
export function Change({ title, isPrimary = true, isOffered = true, children }: ChangeProps) {
  const { asUser } = useContext(Shared);
  const [open, setOpen] = useState(false);
  return (
    <>
      {isOffered && (
        <button type="button" class={isPrimary ? 'primary' : undefined} onClick={() => asUser(() => setOpen(true))}>
          {title}
        </button>
      )}
      {open && (
        <Dialog title={title} onClose={() => setOpen(false)}>
          {children}
        </Dialog>
      )}
    </>
  );
}

interface FormProps extends Children {
  /** The label of the button. */
  action: string;
  isDestructive?: boolean | undefined;
  isDisabled?: boolean | undefined;
  isHidden?: boolean;
  /** What it returns is shown until the form is edited or submitted again. */
  onSubmit(values: Query): Promise<ComponentChildren | void> | void;
  onInput?(): void;
  /** A form that changes something says here how to find out whether it has, in case no answer comes. */
  howToCheck?(values: Query): ComponentChildren;
}

/** Submits one request at a time, and shows how it has ended. */
export function Form(props: FormProps) {
  const { action, children, howToCheck, isDestructive, isDisabled, isHidden, onInput, onSubmit } = props;
  const { logIn } = useContext(Shared);
  const [state, setState] = useState<{ busy?: boolean; outcome?: ComponentChildren; failure?: ComponentChildren }>({});
  const submit = async (event: Event) => {
    event.preventDefault();
    if (state.busy) return;
    const values = Object.fromEntries(new FormData(event.currentTarget as HTMLFormElement)) as Query;
    setState({ busy: true });
    try {
      setState({ outcome: (await onSubmit(values)) ?? undefined });
    } catch (error) {
      const { cause, message } = error as Error;
      if (message === LOG_IN) {
        logIn();
        setState({ failure: <Failure error={t('Nothing was done, because your login had ended. Try again.')} /> });
      } else if (cause === UNKNOWN && howToCheck) {
        setState({ failure: <Unknown reason={message}>{howToCheck(values)}</Unknown> });
      } else setState({ failure: <Failure error={message} /> });
    }
  };
  const edited = () => {
    if (state.outcome) setState({});
    onInput?.();
  };
  return (
    <form hidden={isHidden} onSubmit={submit} onInput={edited}>
      {children}
      {state.busy && howToCheck && <p role="status">{t('Working…')}</p>}
      {state.outcome}
      {state.failure}
      <button
        type="submit"
        class={isDestructive ? 'primary danger' : 'primary'}
        disabled={isDisabled}
        aria-disabled={state.busy}
      >
        {action}
      </button>
    </form>
  );
}

function Unknown({ reason, children }: { reason: string } & Children) {
  return (
    <p class="notice warn" role="alert">
      <b>{t('Unknown: no answer has come, so this may or may not have been done.')}</b> {children}{' '}
      {reason !== NO_ANSWER && <span class="muted">{visible(reason)}</span>}
    </p>
  );
}

export const checkThePage = (): string => t('Close this, and check the page before you repeat it.');

export function SavedNotice({ saved: { isChanged, risks } }: { saved: Saved }) {
  return (
    <p class={`notice ${isChanged && risks.length === 0 ? 'good' : 'warn'}`} role="status">
      {visible([t(isChanged ? 'Saved.' : 'Nothing was changed.'), ...risks].join(' '))}
    </p>
  );
}

export function Field({ label, children }: { label: string } & Children) {
  return (
    // biome-ignore lint/a11y/noLabelWithoutControl: the control is the child
    <label class="field">
      <span>{label}</span>
      {children}
    </label>
  );
}

export function InputField({ label, ...input }: { label: string } & ComponentProps<'input'>) {
  return (
    <Field label={label}>
      <input {...input} />
    </Field>
  );
}

/** Asks for one queue. Left empty, it means all queues. */
export function QueueField(props: { required: boolean; defaultValue: string | number | undefined }) {
  return <InputField label={t('Queue')} name="queue" type="number" min={0} placeholder={t('all')} {...props} />;
}

/** Suggests topics while one types. */
export function TopicField({ topic = '', required = true }: { topic: string | undefined; required?: boolean }) {
  const [filter, setFilter] = useState(topic);
  const { data } = useRead('topics', { filter, system: String(filter.startsWith('%')) }, 0);
  const id = useId();
  return (
    <>
      <InputField
        label={t('Topic')}
        name="topic"
        list={id}
        value={filter}
        required={required}
        autocomplete="off"
        onInput={(event) => setFilter(event.currentTarget.value)}
      />
      <datalist id={id}>
        {data?.rows.map(({ name }) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </>
  );
}

/**
 * Offers a choice only if there are several groups of brokers. `none` is the value and the label of the option that
 * chooses no particular broker.
 */
export function BrokerField({ broker, none }: { broker?: string | undefined; none: [string, Phrase] }) {
  const { brokers } = useContext(Shared);
  const [chosen, setChosen] = useState(broker ?? none[0]);
  const names = [...new Set([...brokers, broker ?? none[0]])].filter((name) => name !== none[0]);
  if (brokers.length < 2 && chosen === none[0]) return null;
  return (
    <Field label={t('Broker')}>
      <select name="broker" value={chosen} onInput={(event) => setChosen(event.currentTarget.value)}>
        <option value={none[0]}>{t(none[1])}</option>
        {names.map((name) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    </Field>
  );
}

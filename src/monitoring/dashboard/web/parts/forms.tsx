import type { ComponentProps } from 'preact';
import { useContext, useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Shared, useRead } from '../requests.ts';
import type { Query } from '../route.ts';
import { type Phrase, t } from '../text.ts';
import { type Children, Failure } from './basics.tsx';

export function Dialog({ title, onClose, children }: { title: string; onClose(): void } & Children) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const element = dialog.current!;
    element.showModal();
    return () => element.close();
  }, []);
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <h2>{title}</h2>
      {children}
      <button type="button" class="close" aria-label={t('Close')} onClick={onClose}>
        ×
      </button>
    </dialog>
  );
}

/** A button that opens a dialog for a change, after a login if one is needed. */
export function Change({ title, isPrimary = true, children }: { title: string; isPrimary?: boolean } & Children) {
  const { asUser } = useContext(Shared);
  const [open, setOpen] = useState(false);
  return (
    <>
      <button type="button" class={isPrimary ? 'primary' : undefined} onClick={() => asUser(() => setOpen(true))}>
        {title}
      </button>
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
  isDestructive?: boolean;
  isDisabled?: boolean;
  onSubmit(values: Query): unknown;
  onInput?(): void;
}

/** Submits one request at a time, and shows why it failed. */
export function Form({ action, isDestructive, isDisabled, onSubmit, onInput, children }: FormProps) {
  const [state, setState] = useState<{ busy?: boolean; error?: string }>({});
  const submit = async (event: Event) => {
    event.preventDefault();
    if (state.busy) return;
    setState({ busy: true });
    try {
      await onSubmit(Object.fromEntries(new FormData(event.currentTarget as HTMLFormElement)) as Query);
      setState({});
    } catch (error) {
      setState({ error: (error as Error).message });
    }
  };
  return (
    <form onSubmit={submit} onInput={onInput}>
      {children}
      <Failure error={state.error} />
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

import type { ComponentChildren } from 'preact';
import type { Joined } from '../../api.ts';
import type { Loaded } from '../requests.ts';
import { link } from '../route.ts';
import { count, fromServer, t, visible } from '../text.ts';

export type Children = { children?: ComponentChildren };

export function Heading({ title, note, children }: { title: string; note?: ComponentChildren } & Children) {
  return (
    <div class="heading">
      <div>
        <h1>{visible(title)}</h1>
        {note && <p class="muted">{note}</p>}
      </div>
      <div class="row">{children}</div>
    </div>
  );
}

export function Card({ title, note, children }: { title?: string; note?: ComponentChildren } & Children) {
  return (
    <section class="card" aria-label={title}>
      {title && (
        <div class="heading">
          <h2>{title}</h2>
          <span class="muted">{note}</span>
        </div>
      )}
      {children}
    </section>
  );
}

export function Statistic({ label, children }: { label: string } & Children) {
  return (
    <div class="card figure">
      <span class="muted">{label}</span>
      <strong>{children}</strong>
    </div>
  );
}

export function Failure({ error }: { error: string | undefined }) {
  return error === undefined ? null : (
    <p class="notice bad" role="alert">
      {visible(fromServer(error))}
    </p>
  );
}

/** Shows that data is on its way, why it did not come, or which brokers' parts are missing. */
export function Progress({ of }: { of: Loaded<unknown> }) {
  if (of.data === undefined && of.error === undefined) return <p class="empty">{t('Loading…')}</p>;
  const { missing } = (of.data ?? {}) as Joined;
  return (
    <>
      <Failure error={of.error} />
      {missing && (
        <div class="notice warn name" role="status">
          <b>{t('This page lacks the part of {0}.', visible(missing.map(({ broker }) => broker).join(', ')))}</b>
          {missing.map(({ broker, reason }) => (
            <p key={broker}>{visible(`${broker}: ${reason}`)}</p>
          ))}
        </div>
      )}
    </>
  );
}

/** Names the broker of a row, unless that is the one in the dashboard's process. */
export function BrokerBadge({ name }: { name: string | undefined }) {
  return name === undefined ? null : <span class="badge">{visible(name)}</span>;
}

export function Name({ of, name }: { of: 'topic' | 'group'; name: string }) {
  return (
    <a class="name" href={link(of, { name })}>
      {visible(name)}
    </a>
  );
}

/** A number with a bar that compares it with the other rows. */
export function Amount({
  value,
  among,
  isEstimate,
}: {
  value: number;
  among: number[];
  isEstimate?: boolean | undefined;
}) {
  return (
    <>
      {isEstimate && '~'}
      {count(value)}
      <span class="bar">
        <i style={{ width: `${(100 * value) / Math.max(1, ...among)}%` }} />
      </span>
    </>
  );
}

export function Facts({ rows }: { rows: Array<[string, ComponentChildren]> }) {
  return (
    <dl>
      {rows.map(([name, value]) => (
        <div key={name}>
          <dt>{visible(name)}</dt>
          <dd>{typeof value === 'string' ? visible(value) : value}</dd>
        </div>
      ))}
    </dl>
  );
}

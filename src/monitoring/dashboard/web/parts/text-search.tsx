// Runs a search by text and tag, which can be stopped, and whose result can be downloaded.

import { useEffect, useMemo, useState } from 'preact/hooks';
import type { Match, MessageRow, TextSearch } from '../../api.ts';
import { follow } from '../requests.ts';
import type { Query } from '../route.ts';
import { saved } from '../saved.ts';
import { count, t } from '../text.ts';
import { Card, Progress } from './basics.tsx';
import { saveAs } from './save-as.ts';

const MAX_SHOWN = 100;

interface State {
  data?: TextSearch;
  error?: string;
  hasEnded?: boolean;
}

export function TextResults({ query, table }: { query: Query; table(rows: MessageRow[]): preact.ComponentChild }) {
  const [state, setState] = useState<State>({});
  const stop = useMemo(() => new AbortController(), [saved('token')]);
  useEffect(() => {
    let matches: Match[] = [];
    const take = (part: TextSearch, hasEnded: boolean): void => {
      matches = [...matches, ...part.matches];
      setState({ data: { ...part, matches, isWhole: hasEnded && part.isWhole }, hasEnded });
    };
    follow('search', query, ({ search }) => search && take(search, false), stop.signal).then(
      (rest) => take(rest, true),
      ({ message }) => setState((last) => ({ ...last, hasEnded: true, error: stop.signal.aborted ? '' : message })),
    );
    return () => stop.abort();
  }, [stop]);
  const { data, hasEnded } = state;
  const matches = data?.matches ?? [];
  const download = () =>
    saveAs(
      `${query.topic}.jsonl`,
      matches.map(({ line }) => `${line}\n`),
    );
  const note = (
    <span class="row">
      {data && t('{0} found in {1} of {2} messages.', count(matches.length), count(data.read), count(data.total))}
      {!hasEnded && (
        <button type="button" onClick={() => stop.abort()}>
          {t('Stop')}
        </button>
      )}
      {hasEnded && matches.length > 0 && (
        <button type="button" onClick={download}>
          {t('Download')}
        </button>
      )}
    </span>
  );
  return (
    <Card title={t('Results')} note={note}>
      <Progress of={state} />
      {hasEnded && !data?.isWhole && !state.error && (
        <p class="notice warn" role="status">
          {t('The search has ended early, so there may be more. The command gantry topics cat has no limit.')}
        </p>
      )}
      {matches.length > MAX_SHOWN && (
        <p class="muted">{t('The oldest {0} are shown. The download has all that were found.', MAX_SHOWN)}</p>
      )}
      {(data?.isWhole || matches.length > 0) && table(matches.slice(0, MAX_SHOWN).map(({ row }) => row))}
    </Card>
  );
}

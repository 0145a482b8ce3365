// Sends the page's requests to the API, and polls it.

import { createContext } from 'preact';
import { useContext, useEffect, useRef, useState } from 'preact/hooks';
import type { ProgressLine, Reads, Writes } from '../api.ts';
import { type Values, withQuery } from './route.ts';
import { saved } from './saved.ts';

const TIMEOUT_MS = 15_000;
const MAX_INTERVAL_MS = 10_000;
const CHANGED = 'gantry-changed';
export const NO_ANSWER = 'The broker does not answer.';
export const LOG_IN = 'Please log in.';
/** An error has the HTTP status as its `cause`. These say that a preview no longer holds, and that no answer has come. */
export const OUTDATED = 412;
export const UNKNOWN = 504;

/**
 * Every page can use this state. `brokers` names the groups of brokers, and `home` is the group that is meant by a row
 * without a `broker`. `asUser` runs an action, after a login if one is needed. `logIn` asks for a login in any case.
 */
export const Shared = createContext({
  paused: false,
  brokers: [] as string[],
  home: '',
  asUser: (action: () => void) => action(),
  logIn: () => {},
});

type OnProgress = (progress: ProgressLine['progress']) => void;

/** The time limit begins again whenever a part of the answer arrives, so a long change may take as long as it needs. */
async function request<T>(path: string, init: RequestInit = {}, onProgress?: OnProgress): Promise<T> {
  const headers = {
    accept: onProgress || init.method === 'POST' ? 'application/x-ndjson' : 'application/json',
    'content-type': 'application/json',
    'x-gantry-token': saved('token'),
  };
  const limit = new AbortController();
  let timer = setTimeout(() => limit.abort(), TIMEOUT_MS);
  let response: Response;
  let json: T & { error?: string; status?: number };
  try {
    const signal = AbortSignal.any([limit.signal, ...(init.signal ? [init.signal] : [])]);
    response = await fetch(`api/${path}`, { ...init, headers, signal });
    const last = await lastLine(response, (line) => {
      clearTimeout(timer);
      timer = setTimeout(() => limit.abort(), TIMEOUT_MS);
      onProgress?.((JSON.parse(line) as ProgressLine).progress);
    });
    json = JSON.parse(last);
  } catch {
    throw new Error(NO_ANSWER, { cause: UNKNOWN });
  } finally {
    clearTimeout(timer);
  }
  if (!response.ok || json.error !== undefined) throw new Error(json.error, { cause: json.status ?? response.status });
  return json;
}

/** Returns the text after the last line break of an answer, and passes on each line before it as it arrives. */
async function lastLine(response: Response, onLine: (line: string) => void): Promise<string> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = (rest + part.value).split('\n');
    rest = lines.pop()!;
    for (const line of lines) onLine(line);
  }
  return rest;
}

export const get = <Name extends keyof Reads>(name: Name, values: Values) =>
  request<Reads[Name]>(withQuery(name, values));

/** Reads with lines of progress, until the answer has come or `signal` is aborted. */
export const follow = <Name extends keyof Reads>(
  name: Name,
  values: Values,
  onProgress: OnProgress,
  signal: AbortSignal,
) => request<Reads[Name]>(withQuery(name, values), { signal }, onProgress);

export const post = <Name extends keyof Writes>(name: Name, values: object, onProgress?: OnProgress) =>
  request<Writes[Name]>(name, { method: 'POST', body: JSON.stringify(values) }, onProgress);

/** Posts a change, and then has the page load its data again. A change that has failed may be done in part. */
export const change = <Name extends keyof Writes>(name: Name, values: object, onProgress?: OnProgress) =>
  post(name, values, onProgress).finally(() => document.dispatchEvent(new Event(CHANGED)));

export interface Loaded<T> {
  data?: T | undefined;
  error?: string;
}

/**
 * Loads data immediately, and again when `key` or the login changes, after each change by the user, and every `intervalMs`
 * unless that is 0. After a failure the old data stays, unless the server has refused the request. It also stays when the
 * login has ended, because an open dialog would vanish with it.
 */
export function usePolling<T>(key: string, load: (last?: T) => Promise<T>, intervalMs: number): Loaded<T> {
  const [state, setState] = useState<Loaded<T>>({});
  const last = useRef<T | undefined>(undefined);
  useEffect(() => {
    let timer: number | undefined;
    let newest = 0;
    let tookBefore = 0;
    const poll = async () => {
      clearTimeout(timer);
      const own = ++newest;
      const start = performance.now();
      const next: Loaded<T> = await load(last.current).then(
        (data) => ({ data }),
        ({ message, cause: status = 500 }) => ({
          error: message,
          data: status >= 500 || message === LOG_IN ? last.current : undefined,
        }),
      );
      if (own !== newest) return;
      last.current = next.data;
      setState(next);
      // Slow answers suggest a busy broker, so the next request waits longer. This happens only after two slow answers
      // in a row: a single one is usual when a broker has just stopped answering, which is when the page should update
      // quickly.
      const took = performance.now() - start;
      const restMs = Math.min(MAX_INTERVAL_MS, Math.max(intervalMs, 10 * Math.min(took, tookBefore)));
      tookBefore = took;
      if (intervalMs > 0) timer = window.setTimeout(poll, document.hidden ? MAX_INTERVAL_MS : restMs);
    };
    void poll();
    const events = intervalMs > 0 ? [CHANGED, 'visibilitychange'] : [CHANGED];
    for (const name of events) document.addEventListener(name, poll);
    return () => {
      newest++;
      clearTimeout(timer);
      for (const name of events) document.removeEventListener(name, poll);
    };
  }, [key, intervalMs, saved('token')]);
  return state;
}

export function useRead<Name extends keyof Reads>(name: Name, values: Values, intervalMs = 2000) {
  const { paused } = useContext(Shared);
  return usePolling<Reads[Name]>(withQuery(name, values), () => get(name, values), paused ? 0 : intervalMs);
}

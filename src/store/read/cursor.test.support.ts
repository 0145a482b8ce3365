import type { MessageStore } from '../message-store.ts';
import type { Cursor } from './cursor.ts';
import type { GetRequest, GetResult } from './get.ts';

type Call = Promise<void> | undefined;

interface Interceptors {
  select?(request: GetRequest, select: Cursor['select'], result: GetResult): Call;
  copy?(copy: () => Call): Call;
}

/** Leads the calls of a store's cursors through the interceptors, until the returned function is called. */
export function interceptReads(store: MessageStore, { select, copy }: Interceptors): () => void {
  const original = store.cursor;
  store.cursor = (result) => {
    const cursor = original.call(store, result);
    const realSelect = cursor.select.bind(cursor);
    const realCopy = cursor.copy.bind(cursor);
    if (select !== undefined) cursor.select = (request) => select(request, realSelect, cursor.result);
    if (copy !== undefined) {
      cursor.copyAtOnce = () => false;
      cursor.copy = (target, at) => copy(() => realCopy(target, at));
    }
    return cursor;
  };
  return () => {
    store.cursor = original;
  };
}

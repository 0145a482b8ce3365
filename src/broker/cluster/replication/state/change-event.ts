// Describes an administrative request for the history: who has changed what. Only names are recorded, and never the
// body of a request, which may hold a password.

import { listText, type NewEvent } from '../../../../common/index.ts';
import { type Request, RequestCode } from '../../../../remoting/index.ts';
import { senderOf } from '../../../base/requests/sender.ts';
import type { Changes } from './changes.ts';

const NAMES = new Map<number, string>(Object.entries(RequestCode).map(([name, code]) => [code, name]));
/** The handlers of these requests record more telling events themselves. */
const DESCRIBED_BY_HANDLER: readonly number[] = [
  RequestCode.INVOKE_BROKER_TO_RESET_OFFSET,
  RequestCode.UPDATE_BROKER_CONFIG,
  RequestCode.GANTRY_DEAD_LETTER_MESSAGE,
  RequestCode.GANTRY_CANCEL_MESSAGE,
  RequestCode.GANTRY_SET_QUOTA,
  RequestCode.GANTRY_DELETE_QUOTA,
  RequestCode.RESUME_CHECK_HALF_MESSAGE,
  RequestCode.END_TRANSACTION,
];
const MAX_NAMED = 5;

/**
 * Reads a request while its header is still valid. The returned function makes the event, once it is known what the
 * request has changed. It returns undefined if that is nothing.
 */
export function changeEvent(request: Request): (changes: Changes) => NewEvent | undefined {
  const { code, header } = request;
  if (DESCRIBED_BY_HANDLER.includes(code)) return () => undefined;
  const [by, topic] = [senderOf(request), header.get('topic')];
  const group = header.get('group') ?? header.get('groupName') ?? header.get('destGroup');
  return (changes) => {
    const changed = changes.kinds.filter((kind) => changes.has(kind));
    if (changed.length === 0) return undefined;
    const parts = changed.map((kind) => {
      const isGone = (key: string): boolean => kind.entries?.entry(key) === undefined;
      const keys = changes.keysOf(kind).map((key, at) => (at < MAX_NAMED && isGone(key) ? `${key} (removed)` : key));
      return `${kind.title}: ${listText(keys, MAX_NAMED)}`;
    });
    const onlyKey = (name: string): string | undefined => {
      const keys = changed.filter((kind) => kind.name === name).flatMap((kind) => changes.keysOf(kind));
      return keys.length === 1 ? keys[0] : undefined;
    };
    const text = `${NAMES.get(code)} has changed ${parts.join('; ')}.`;
    return { kind: 'change', text, by, topic: topic ?? onlyKey('topics'), group: group ?? onlyKey('groups') };
  };
}

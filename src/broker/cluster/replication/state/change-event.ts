// Describes an administrative request for the history: who has changed what. Only names are recorded, and never the
// body of a request, which may hold a password.

import { listText, type NewEvent } from '../../../../common/index.ts';
import type { Request } from '../../../../remoting/index.ts';
import { senderOf } from '../../../base/requests/sender.ts';
import type { Changes } from './changes.ts';

const MAX_NAMED = 5;

/**
 * Reads a request while its header is still valid. The returned function makes the event, once it is known what the
 * request has changed. It returns undefined if that is nothing.
 */
export function changeEvent(request: Request): (changes: Changes) => NewEvent | undefined {
  const { header } = request;
  const by = senderOf(request);
  const topic = header.get('topic');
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
      const kind = changed.find((one) => one.name === name);
      const keys = kind === undefined ? [] : changes.keysOf(kind);
      return keys.length === 1 ? keys[0] : undefined;
    };
    const text = `Changed ${parts.join('; ')}.`;
    return { kind: 'change', text, by, topic: topic ?? onlyKey('topics'), group: group ?? onlyKey('groups') };
  };
}

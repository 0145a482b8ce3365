// Names of lite topics. A lite topic is a small topic below a parent topic. Its messages are stored as messages of the
// parent, and listed in a light queue (LMQ) of this name:
//
//   %LMQ%$<parent>$<lite>      queue id 0
//
// Unlike RocketMQ, we don't accept every text as a lite topic, because some can't work: "/" is not possible in a folder
// name, "," separates names in INNER_MULTI_DISPATCH, and another "$" hides the parent.

import { LIGHT_QUEUE_PREFIX, lightQueueOf } from '../../../protocol/index.ts';

const PREFIX = `${LIGHT_QUEUE_PREFIX}$`;
const SEPARATOR = '$';
/** All file systems accept folder names of up to this many bytes. */
const MAX_BYTES = 255;

/** Returns whether a queue belongs to a lite topic. Checks only the beginning of the name. */
export function isLiteQueue(name: string): boolean {
  return name.startsWith(PREFIX);
}

/** Returns whether a queue belongs to a lite topic below this parent. */
export function isLiteQueueOf(name: string, parent: string): boolean {
  return name.startsWith(`${PREFIX}${parent}${SEPARATOR}`);
}

/** Returns the parent and lite topic of a queue, or undefined if the name has another form. */
export function liteParts(name: string): { parent: string; lite: string } | undefined {
  if (!isLiteQueue(name)) return undefined;
  const at = name.indexOf(SEPARATOR, PREFIX.length);
  if (at === -1 || at === PREFIX.length || at === name.length - 1) return undefined;
  if (name.indexOf(SEPARATOR, at + 1) !== -1) return undefined;
  return { parent: name.slice(PREFIX.length, at), lite: name.slice(at + 1) };
}

/** Returns why a lite topic can't have this name, or undefined. */
export function liteTopicFault(parent: string, lite: string): string | undefined {
  const shown = JSON.stringify(lite);
  for (let i = 0; i < lite.length; i++) {
    const c = lite.charCodeAt(i);
    // Control characters, "$", "," and "/" are refused.
    if (c < 32 || c === 127 || c === 36 || c === 44 || c === 47) {
      return `the lite topic ${shown} may not contain ${JSON.stringify(lite[i])}`;
    }
  }
  const bytes = Buffer.byteLength(lightQueueOf(parent, lite));
  return bytes > MAX_BYTES ? `the lite topic ${shown} is too long: its queue's name has ${bytes} bytes` : undefined;
}

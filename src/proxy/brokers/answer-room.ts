// Makes the messages that a proxy fetches from another process fit its memory budget. The size of an answer is not known
// in advance, and a request that waits for messages can't hold room for the longest one. So the proxy names the room that
// it has. If the next messages are longer, a Gantry broker keeps them and names their size. The proxy then waits for that
// room, and asks again. Java brokers ignore the field.

import {
  type AnswerMemory,
  LACKED_BYTES,
  LONG_ANSWER_BYTES,
  type RemotingResponse,
  type RequestKind,
  ROOM_BYTES,
  requestRow,
} from '../../remoting/index.ts';

type Fields = Record<string, string>;

/** The kinds of requests that fetch messages, each with the fields that keep it from waiting for them. */
const AT_ONCE: Partial<Record<RequestKind, Fields>> = {
  pop: { pollTime: '0', bornTime: '0' },
  pull: { suspendTimeoutMillis: '0' },
};
/** A pop may find a longer message in another queue each time. */
const MAX_REPEATS = 3;

/**
 * Sends a request with `send`. If it fetches messages and no room becomes free for them, the result is the broker's
 * answer without messages, after which the client asks again.
 */
export function askWithRoom<T extends RemotingResponse | undefined>(
  memory: AnswerMemory,
  { code, ext }: { readonly code: number; readonly ext: Fields },
  send: (ext: Fields) => Promise<T>,
): Promise<T> {
  const atOnce = AT_ONCE[requestRow(code).kind];
  return atOnce === undefined ? send(ext) : fetchMessages(memory, ext, atOnce, send);
}

async function fetchMessages<T extends RemotingResponse | undefined>(
  memory: AnswerMemory,
  ext: Fields,
  atOnce: Fields,
  send: (ext: Fields) => Promise<T>,
): Promise<T> {
  let answer = await send({ ...ext, [ROOM_BYTES]: String(memory.hasRoom(0) ? LONG_ANSWER_BYTES : 0) });
  for (let repeats = 0; repeats < MAX_REPEATS; repeats++) {
    const bytes = Number(answer?.ext[LACKED_BYTES] ?? 0);
    if (!(bytes > 0 && (await memory.take(bytes)))) break;
    try {
      answer = await send({ ...ext, ...atOnce, [ROOM_BYTES]: String(bytes) });
    } finally {
      memory.releaseSoon(bytes);
    }
  }
  return answer;
}

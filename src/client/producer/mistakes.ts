// Finds messages that could be sent, but would hardly do what their author meant.

import { GantryError, shown, timeText } from '../../common/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { Message } from '../message/message-types.ts';
import { looksLikeTagList } from '../message/subscription.ts';

/** As seconds, these times lie between the years 2001 and 5138. As ms, they lie before 1974. */
const MIN_SECONDS = 1e9;
const MAX_SECONDS = 1e11;

/** @throws GantryError MESSAGE */
export function checkMistakes({ clock, repeated }: ClientInstance, { topic, tags, deliverAt }: Message): void {
  if (tags !== undefined && looksLikeTagList(tags)) {
    repeated.once(
      `tags ${topic}`,
      `a message to ${topic} has the tags ${shown(tags)}, but a message has only one tag, so a subscription to a part of that text does not get it; send one tag, or use properties and an SQL92 filter`,
    );
  }
  if (deliverAt !== undefined && deliverAt >= MIN_SECONDS && deliverAt < MAX_SECONDS && clock.now() > MAX_SECONDS) {
    throw new GantryError(
      'MESSAGE',
      `deliverAt in a message to ${topic} is ${deliverAt}, which is ${timeText(deliverAt)}; give ms since the Unix epoch or a Date, not seconds`,
    );
  }
}

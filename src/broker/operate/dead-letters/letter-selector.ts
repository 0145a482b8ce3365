// Decides which dead letters a request selects. It applies the selection of jobs, and the further fields of the
// dashboard's page of dead letters.

import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import type { Request } from '../../../remoting/index.ts';
import { excerptOf } from '../../base/message-excerpt.ts';
import { JobSelector, type SelectorContext } from '../jobs/job-selector.ts';
import { originOf } from '../one-message/replay-target.ts';

export class LetterSelector {
  readonly jobs: JobSelector;
  /** The only letter that is selected, if the request names one by its place. It may be settled already. */
  readonly place: { readonly queueId: number; readonly queueOffset: number } | undefined;
  readonly #untilMs: number;
  readonly #withoutError: boolean;
  readonly #text: string | undefined;
  /** Most letters have the same topic as the letter before. */
  #lastTopic: { readonly name: string; readonly isIncluded: boolean } | undefined;

  constructor(context: SelectorContext, request: Request, isChange: boolean) {
    const { header } = request;
    this.jobs = new JobSelector(context, request, isChange);
    const hasPlace = header.get('queueOffset') !== undefined;
    this.place = hasPlace ? { queueId: header.int('queueId'), queueOffset: header.long('queueOffset') } : undefined;
    this.#untilMs = header.longOr('untilMs', Number.MAX_SAFE_INTEGER);
    this.#withoutError = header.bool('withoutError', false);
    this.#text = header.get('contains')?.toLowerCase();
  }

  /** Returns the topic to which a letter was sent. A letter that does not say counts as sent to its own topic. */
  topicOf(letter: StoredMessage): string {
    return originOf(letter, this.jobs.group) || letter.topic;
  }

  async matches(letter: StoredMessage): Promise<boolean> {
    const topic = this.topicOf(letter);
    if (letter.storeTimestamp > this.#untilMs || !this.#includes(topic)) return false;
    if (this.#withoutError && letter.properties.get(PropertyName.LAST_ERROR)) return false;
    if (this.#text !== undefined && !shows(letter, this.jobs.group, this.#text)) return false;
    return await this.jobs.matchesRecord(letter, topic);
  }

  #includes(topic: string): boolean {
    const { group } = this.jobs;
    if (this.#lastTopic?.name !== topic) {
      this.#lastTopic = { name: topic, isIncluded: this.jobs.includesQueue({ group, topic, queueId: 0 }) };
    }
    return this.#lastTopic.isIncluded;
  }
}

/** Returns whether a letter's row in the dashboard shows a text. A row shows no id, so only a whole id matches. */
function shows(letter: StoredMessage, group: string, text: string): boolean {
  if ([letter.messageId, letter.offsetMessageId].some((id) => id.toLowerCase() === text)) return true;
  const { keys, preview, tag } = excerptOf(letter);
  const shown = [originOf(letter, group), letter.properties.get(PropertyName.LAST_ERROR), tag, keys, preview];
  return shown.some((one) => one?.toLowerCase().includes(text));
}

// Replays or drops the selected dead letters of one request, or previews that. A letter is marked as settled only when its
// copy is durable, so a crash can replay a letter twice, but can't lose it.
//
// `gantry dead-letters replay` uses the same action, with all letters selected. Only for a Java broker, or for a topic
// that the letters' broker lacks, does the command send the copies itself.

import { countOf, countText, newList } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import { dlqTopic, type LetterCopy, type LetterRange, MAX_NAMED_JOBS } from '../../../protocol/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { PutMessageStatus } from '../../../store/index.ts';
import { putInternal } from '../../base/internal-put.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { MAX_SETTLED_RANGES } from '../../state/offset/replayed-letters.ts';
import type { JobTally } from '../jobs/job-tally.ts';
import { dropNotes } from '../trace/drop-notes.ts';
import type { LetterReplay } from './letter-replay.ts';
import type { LetterBatch, Position } from './letter-scan.ts';

export type ActionContext = Pick<
  BrokerContext,
  'clock' | 'config' | 'logger' | 'recordEvent' | 'replayed' | 'role' | 'state' | 'store' | 'storeHost'
>;

export interface AskedAction {
  readonly group: string;
  readonly by: string;
  readonly limit: number;
  readonly isPreview: boolean;
  /** It is undefined for a drop. */
  readonly replay: LetterReplay | undefined;
}

/** The copies of at most so many letters, or bytes of their bodies, are stored together and share a sync. */
const MAX_WAITING_LETTERS = 256;
const MAX_WAITING_BYTES = 1024 * 1024;

export class LetterAction {
  readonly copies: LetterCopy[] = [];
  readonly #context: ActionContext;
  readonly #asked: AskedAction;
  readonly #tally: JobTally;
  readonly #position: Position;
  /** The letters that this request has replayed or dropped, by the id of their queue. */
  readonly #ranges = new Map<number, LetterRange[]>();
  readonly #firstIds: string[] = [];
  /** The letters that are chosen for a replay, and whose copies are not stored yet. */
  #waiting: StoredMessage[] = [];
  #waitingBytes = 0;

  constructor(context: ActionContext, asked: AskedAction, tally: JobTally, position: Position) {
    this.#context = context;
    this.#asked = asked;
    this.#tally = tally;
    this.#position = position;
    // The earlier requests of an action have put their ranges into the table already.
    if (!asked.isPreview) position.addedRanges = 0;
  }

  async change(batch: LetterBatch): Promise<void> {
    const { isPreview, limit, replay } = this.#asked;
    // A waiting letter counts against the limit only if its topic takes the copy.
    const mayReachLimit = this.#tally.changed + this.#waiting.length + batch.letters.length > limit;
    if (mayReachLimit) await this.#replayWaiting();
    const chosen: StoredMessage[] = [];
    for (const letter of batch.letters) {
      const way = await replay?.wayOf(letter);
      if (way !== undefined && 'left' in way) this.#tally.leave(way.left, letter.messageId);
      else if (this.#tally.changed + chosen.length < limit) chosen.push(letter);
    }
    for (const { queueOffset } of chosen) this.#expectRoom(batch, queueOffset);
    if (isPreview) this.#tally.changed += chosen.length;
    else if (replay === undefined) this.#drop(batch.queueId, chosen);
    else for (const letter of chosen) await this.#replayLater(letter);
  }

  async #replayLater(letter: StoredMessage): Promise<void> {
    const isFull = this.#waiting.length >= MAX_WAITING_LETTERS;
    if (isFull || this.#waitingBytes + letter.body.length > MAX_WAITING_BYTES) await this.#replayWaiting();
    // The letter's bytes are a part of all that was read with it, which must not stay in memory.
    this.#waiting.push({ ...letter, body: Buffer.from(letter.body) });
    this.#waitingBytes += letter.body.length;
  }

  /** Counts the ranges that the table would have with one more letter, and refuses the request if they are too many. */
  #expectRoom({ settled, start }: LetterBatch, offset: number): void {
    const at = this.#position;
    if (offset < start || settled.rangeAt(offset) !== undefined) return;
    // A letter at the front needs no range, because the offset of the replay passes it.
    const followsSettled =
      offset === start || offset === at.lastChosen + 1 || settled.rangeAt(offset - 1) !== undefined;
    at.addedRanges += 1 - Number(followsSettled) - Number(settled.rangeAt(offset + 1) !== undefined);
    at.lastChosen = offset;
    if (followsSettled || settled.ranges.length + at.addedRanges <= MAX_SETTLED_RANGES) return;
    refuse(
      ResponseCode.SYSTEM_ERROR,
      `the selected dead letters lie between so many others that the broker would have to remember more than ` +
        `${countText(MAX_SETTLED_RANGES)} ranges of them. Use --limit, and replay or drop the oldest of the others before you go on`,
    );
  }

  #drop(queueId: number, letters: readonly StoredMessage[]): void {
    const { clock, store, storeHost } = this.#context;
    const { by, group } = this.#asked;
    const msgIds = letters.map(({ messageId }) => messageId);
    // The notes let `gantry trace` tell a dropped letter from a replayed letter.
    for (const note of dropNotes(this.#context, { group, topic: dlqTopic(group), queueId }, by, msgIds, clock.now())) {
      const { reason, status } = putInternal(store, note, storeHost, () => {});
      if (status !== PutMessageStatus.PUT_OK) refuse(ResponseCode.SYSTEM_ERROR, `the drop is not stored: ${reason}`);
    }
    for (const letter of letters) this.#note(letter);
  }

  async #replayWaiting(): Promise<void> {
    const letters = this.#waiting;
    if (letters.length === 0) return;
    this.#waiting = [];
    this.#waitingBytes = 0;
    const results = await this.#asked.replay!.store(letters);
    for (const [at, result] of results.entries()) {
      if (result.status === 'rejected') continue;
      if ('left' in result.value) {
        this.#tally.leave(result.value.left, letters[at]!.messageId);
      } else {
        this.copies.push({ msgId: letters[at]!.messageId, letterOffset: letters[at]!.physicalOffset, ...result.value });
        this.#note(letters[at]!);
      }
    }
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  #note({ messageId, physicalOffset, queueId, queueOffset }: StoredMessage): void {
    const ranges = this.#ranges.getOrInsertComputed(queueId, newList);
    const first = ranges.at(-1)?.[1] === queueOffset - 1 ? ranges.pop()![0] : queueOffset;
    ranges.push([first, queueOffset, physicalOffset]);
    this.#tally.changed++;
    if (this.#firstIds.length < MAX_NAMED_JOBS) this.#firstIds.push(messageId);
  }

  /**
   * Stores the last copies, and marks the changed letters as settled. This must be called even if the action has failed,
   * since it may have stored some copies. The answer to the request waits until the marks are saved and replicated.
   */
  commit(): Promise<void> {
    return this.#replayWaiting().finally(() => this.#settle());
  }

  async #settle(): Promise<void> {
    const { logger, recordEvent, replayed, role, state, store } = this.#context;
    const { by, group, replay } = this.#asked;
    if (this.#ranges.size === 0) return;
    await store.flushLog();
    if (role.isSlave) refuse(ResponseCode.SYSTEM_ERROR, 'this broker is no longer the master of its group');
    for (const [queueId, ranges] of this.#ranges) replayed.add(group, queueId, ranges);
    const { changed: count } = this.#tally;
    const text = `An operator has ${replay ? 'replayed' : 'dropped'} ${countOf(count, 'dead letter')} of ${group}.`;
    logger.warn(`${text} Requested by ${by}`);
    recordEvent({ kind: replay ? 'change' : 'cancelled', text, group, by, count, msgIds: this.#firstIds });
    for (const queueId of this.#ranges.keys())
      await replayed.forgetPassed(group, queueId, () => state.copiedToSlaves());
  }
}

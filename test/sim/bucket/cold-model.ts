// What the brokers of a group have stored, and which of those messages they still owe to a reader. The model knows
// nothing of catalogs and sections. It follows only sends, deletions, retention times and full disks.

import { ENTRY_HEAD_BYTES } from '../../../src/message/index.ts';
import type { Epoch } from '../../../src/store/log/history/index.ts';
import { type Frame, Replica, type Surroundings } from './replica.ts';

export const COLD_FILE_BYTES = 2048;
export const HOUR_MS = 3_600_000;
export const RESERVED_HOURS = 10;
export const TOPICS: readonly string[] = ['A', 'B', 'C'];
export const KEYS = 5;
export const TAGS: readonly string[] = ['x', 'y', 'z'];

export interface Message {
  readonly id: number;
  readonly topic: string;
  readonly queueId: number;
  readonly queueOffset: number;
  /** The physical offset of its record. */
  readonly position: number;
  readonly timeMs: number;
  readonly key: string;
  readonly tag: string;
  readonly bytes: Buffer;
}

/** The log of one machine with its topics. It outlives the processes that run on it. */
export class Disk extends Replica {
  /** Each topic was deleted when the log ended at that physical offset. The latest deletion comes last. */
  deletions: ReadonlyArray<{ readonly topic: string; readonly at: number }> = [];
  /** The retention times of the topics that have one of their own. */
  keepMs: ReadonlyMap<string, number> = new Map();
  /** Where each election begins in this log. */
  elections: readonly Epoch[] = [];
  readonly #model: Model;

  constructor(model: Model, world: Surroundings, root: string, hasEntries: boolean) {
    super(world, root, hasEntries, COLD_FILE_BYTES);
    this.#model = model;
  }

  override cut(offset: number): void {
    super.cut(offset);
    this.elections = this.elections.filter(({ startOffset }) => startOffset <= this.end);
  }

  deletedBelow(topic: string): number {
    return this.deletions.findLast((each) => each.topic === topic)?.at ?? 0;
  }

  /** Returns the messages of a topic since its last deletion, including those whose files have left this disk. */
  messagesOf(topic: string, queueId?: number): Message[] {
    const from = this.deletedBelow(topic);
    return this.#model
      .messagesIn(this.frames)
      .filter((each) => each.topic === topic && each.position >= from && each.queueId === (queueId ?? each.queueId));
  }

  /** Returns the physical offset up to which this log is equal to another. Two fillers at one place are equal. */
  sharedEnd(frames: readonly Frame[]): number {
    return (
      this.frames.find(({ message }, i) => i >= frames.length || frames[i]!.message !== message)?.start ?? this.end
    );
  }
}

export class Model {
  /** The index is the message's id. */
  readonly #messages: Message[] = [];
  /** For each topic, the store time up to which its messages have expired or were deleted. */
  readonly #expiredMs = new Map<string, number>();
  readonly #lost = new Set<Message>();

  send(disk: Disk, topic: string, queueId: number, bodyBytes: number): void {
    const id = this.#messages.length;
    const key = `k${id % KEYS}`;
    const tag = TAGS[id % TAGS.length]!;
    const queueOffset = disk.messagesOf(topic, queueId).length;
    disk.append(id, queueId, bodyBytes, { topic, queueOffset, properties: `KEYS\x01${key}\x02TAGS\x01${tag}\x02` });
    const frame = disk.frames.at(-1)!;
    const head = disk.hasEntries ? ENTRY_HEAD_BYTES : 0;
    const position = frame.start + head;
    const bytes = frame.bytes.subarray(head);
    const { timeMs } = frame.message!;
    this.#messages.push({ id, topic, queueId, queueOffset, position, timeMs, key, tag, bytes });
  }

  messagesIn(frames: readonly Frame[]): Message[] {
    const messages: Message[] = [];
    for (const { message } of frames) if (message !== undefined) messages.push(this.#messages[message.id]!);
    return messages;
  }

  /**
   * Notes what the writer of the backup may remove at this time. A topic with a shorter time than the bucket's is only
   * hidden, which is not the cold tier's job, so its messages stay as long as the others.
   */
  expire({ keepMs }: Disk, nowMs: number): void {
    for (const topic of TOPICS) {
      const upTo = nowMs - Math.max(keepMs.get(topic) ?? 0, RESERVED_HOURS * HOUR_MS);
      this.#expiredMs.set(topic, Math.max(this.#expiredMs.get(topic) ?? 0, upTo));
    }
  }

  /** Notes messages that were deleted with their topic, or that a master lost before it had uploaded them. */
  lose(messages: readonly Message[]): void {
    for (const message of messages) this.#lost.add(message);
  }

  /** A reader must get a message that is owed. It may still get the others. */
  isOwed(message: Message): boolean {
    return message.timeMs > (this.#expiredMs.get(message.topic) ?? 0) && !this.#lost.has(message);
  }
}

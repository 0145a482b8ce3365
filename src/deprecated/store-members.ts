// Gives the classes of the store the members that releases have declared, and that the store no longer needs.

import './store-reads.ts';
import { CommitLog } from '../store/commit-log/commit-log.ts';
import { ConsumeQueue } from '../store/consume-queue/consume-queue.ts';
import { DeletedTopics } from '../store/notes/deleted-topics.ts';

/** Dispatch and recovery kept notes in these fields. Each has the value that it had while nothing was noted. */
interface RemovedFields {
  /** @deprecated Use `MessageStore.deletedBelow`. */
  livesFrom: number;
  /** @deprecated It is -1, which means that `livesFrom` has not been looked up. */
  livesAt: number;
  /** @deprecated Use `MessageStore.recovery`. */
  foundEnd: number;
  /** @deprecated Use `MessageStore.recovery`. */
  namesInDoubt: boolean;
  /** @deprecated Use `MessageStore.recovery`. */
  rebuilt: boolean;
  /** @deprecated Use `MessageStore.recovery`. */
  unseen: boolean;
}

declare module '../store/consume-queue/consume-queue.ts' {
  interface ConsumeQueue extends RemovedFields {}
}

const fields = { livesFrom: 0, livesAt: -1, foundEnd: 0, namesInDoubt: false, rebuilt: false, unseen: false };
Object.assign(ConsumeQueue.prototype, fields satisfies RemovedFields);

declare module '../store/notes/deleted-topics.ts' {
  interface DeletedTopics {
    /** @deprecated Use `MessageStore.deleteTopics`. */
    add(topics: readonly string[], end: number, logMinimum: number): void;
  }
}

DeletedTopics.prototype.add = function (this: DeletedTopics, topics, end, logMinimum) {
  this.set(new Map(topics.map((topic) => [topic, end])), logMinimum);
};

/** The log leaves the page cache to the operating system, so this drops nothing. */
class PageRecycler {
  droppedTo = 0;
  noteRead(offset: number): void;
  noteRead(): void {}
  noteConsumed(offset: number): void;
  noteConsumed(): void {}
  noteWrite(bytes: number, ms: number): void;
  noteWrite(): void {}
}

declare module '../store/commit-log/commit-log.ts' {
  interface CommitLog {
    /** @deprecated It has no effect. */
    readonly pages: PageRecycler;
    /** @deprecated The log chooses by itself how it writes. */
    readonly mayWrite: boolean;
    /** @deprecated The log times its writes by itself. */
    noteSlow(started: number): number;
  }
}

Object.defineProperties(CommitLog.prototype, {
  pages: { value: new PageRecycler() },
  mayWrite: {
    get(this: CommitLog) {
      return this.writeTiming.mayWrite;
    },
  },
});

CommitLog.prototype.noteSlow = function (this: CommitLog, started) {
  return this.writeTiming.noteSlow(started);
};

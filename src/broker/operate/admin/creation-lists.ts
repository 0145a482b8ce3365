// Creates a list of topics or of groups. Every entry is checked before the first is stored. A short list is handled at
// once. A long one is checked in time slices, and then stored in parts, each of which is a change of its own for the
// journal and the history.

import { type JsonObject, TimeSlice, WorkQueue } from '../../../common/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import { answerLater } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { partsOfChange } from '../../cluster/replication/state/admin-changes.ts';

/** A list of up to this many entries is short. It is also the length of a part. */
const PART_ENTRIES = 500;

export interface ListRules<Spec> {
  /** Checks an entry, and adds its name to `fresh` if it is new. @throws to refuse the whole list */
  read(json: JsonObject, fresh: string[]): Spec;
  /** Changes the table before it returns, and resolves when that is on disk. */
  store(specs: Spec[]): Promise<void>;
  readonly remark?: string;
}

export class CreationLists<Spec> {
  readonly #context: Pick<BrokerContext, 'clock' | 'state'>;
  readonly #rules: ListRules<Spec>;
  /** Long lists take turns, so that two can't pass the limit of the table together. */
  readonly #longLists = new WorkQueue();

  constructor(context: Pick<BrokerContext, 'clock' | 'state'>, rules: ListRules<Spec>) {
    this.#context = context;
    this.#rules = rules;
  }

  handle(request: Request, list: readonly JsonObject[]): void {
    const { read, remark, store } = this.#rules;
    const fresh: string[] = [];
    const specs = list.length <= PART_ENTRIES ? list.map((json) => read(json, fresh)) : undefined;
    answerLater(request, async (responder) => {
      await (specs === undefined ? this.#createLong(request, list) : store(specs));
      responder.respond(ResponseCode.SUCCESS, remark);
    });
  }

  async #createLong(request: Request, list: readonly JsonObject[]): Promise<void> {
    const { read, store } = this.#rules;
    const change = partsOfChange(this.#context.state, request);
    const ends: Array<Promise<void>> = [];
    await this.#longLists.run(async () => {
      const slice = new TimeSlice(this.#context.clock);
      const specs: Spec[] = [];
      const fresh: string[] = [];
      for (const json of list) {
        if (slice.step()) await slice.next();
        specs.push(read(json, fresh));
      }
      for (let at = 0; at < specs.length; at += PART_ENTRIES) {
        await slice.next();
        const end = change(() => store(specs.slice(at, at + PART_ENTRIES)));
        // A failure is reported below, when all parts are stored.
        end.catch(() => {});
        ends.push(end);
      }
    });
    await Promise.all(ends);
  }
}

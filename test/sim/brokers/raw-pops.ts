// Pops, acknowledgements and changes as single requests, so that no client repeats or renews anything by itself.

import { type Popped, poppedOf } from '../../../src/broker/consume/pop/pop-broker.test.support.ts';
import { type ExtFields, type RemotingResponse, ResponseCode } from '../../../src/remoting/index.ts';
import { attempt, type Operator } from './operator.ts';
import { BROKER_NAME } from './set-up.ts';

export type { Popped };

/** A request that fails gives undefined. */
export class RawPops {
  readonly #operator: Operator;
  readonly #group: string;
  readonly #topic: string;

  constructor(operator: Operator, group: string, topic: string) {
    this.#operator = operator;
    this.#group = group;
    this.#topic = topic;
  }

  async pop(fields: ExtFields): Promise<Popped[] | undefined> {
    const wants = { topic: this.#topic, queueId: -1, maxMsgNums: 32, initMode: 0, ...fields };
    const answer = await this.#ask('POP_MESSAGE', wants);
    return answer && poppedOf(answer as Parameters<typeof poppedOf>[0], this.#topic, this.#group, BROKER_NAME);
  }

  async ack(popped: Popped): Promise<true | undefined> {
    return (await this.#ask('ACK_MESSAGE', fieldsOf(popped))) && true;
  }

  /** Changes a lease, and returns the message with its new handle. */
  async change(popped: Popped, invisibleTime: number, more: ExtFields = {}): Promise<Popped | 'lost' | undefined> {
    const fields = { ...fieldsOf(popped), invisibleTime, gantryLease: true, gantryFailed: false, ...more };
    const { ext } = (await this.#ask('CHANGE_MESSAGE_INVISIBLETIME', fields)) ?? {};
    if (ext === undefined) return undefined;
    if (ext['gantryLeaseLost'] !== 'false') return 'lost';
    const parts = popped.handle.split(' ');
    parts.splice(0, 3, `${popped.message.queueOffset}`, ext['popTime']!, ext['invisibleTime']!);
    return { ...popped, handle: parts.join(' ') };
  }

  #ask(name: Parameters<Operator['ask']>[0], fields: ExtFields): Promise<RemotingResponse | undefined> {
    const operator = this.#operator;
    const all = { consumerGroup: this.#group, ...fields };
    const allowed = [ResponseCode.POLLING_TIMEOUT];
    return attempt(operator.atMaster((master) => operator.requests.ask(master, name, all, { allowed })));
  }
}

function fieldsOf({ handle, message, topic }: Popped): ExtFields {
  return { topic, queueId: message.queueId, offset: message.queueOffset, extraInfo: handle };
}

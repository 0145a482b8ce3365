// The synchronous producers of the ordinary day. Each has a connection, and at most one send in flight.

import { randomBytes } from 'node:crypto';
import { Fifo } from '../../src/common/index.ts';
import { RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import type { Answered, Caller } from '../load/caller.ts';
import type { Scene } from './scene.ts';
import { MAX_BODY_BYTES, type Message } from './traffic.ts';

const PRODUCERS = 200;
/** Without a rate, sends pause while the consumers are this many messages behind. */
const MAX_UNDER_WAY = 1000;
const BODY = randomBytes(MAX_BODY_BYTES);

export class Producers {
  /** These count since `begin`. A send that is refused as busy is repeated, as a client does. */
  sent = 0;
  refused = 0;
  readonly #scene: Scene;
  readonly #idle = new Fifo<Caller>();
  #beganAt = 0;
  #rate: number | undefined;

  constructor(scene: Scene) {
    this.#scene = scene;
    for (let i = 0; i < PRODUCERS; i++) this.#idle.push(scene.connect());
  }

  begin(rate: number | undefined): void {
    this.#beganAt = performance.now();
    this.#rate = rate;
    this.sent = 0;
    this.refused = 0;
  }

  /** Gives each message that is due to the producer that has been idle longest. */
  tick(now: number): void {
    const { ledger, traffic } = this.#scene;
    while (this.#idle.length > 0) {
      const plannedAt = this.#rate === undefined ? now : this.#beganAt + (1000 * this.sent) / this.#rate;
      if (this.#rate === undefined ? ledger.underWay >= MAX_UNDER_WAY : plannedAt > now) return;
      const message = traffic.next();
      ledger.sent(message, plannedAt);
      this.sent++;
      this.#send(this.#idle.shift()!, message);
    }
  }

  #send(caller: Caller, message: Message): void {
    const { id, topic, queueId, properties, bodyBytes } = message;
    const fields = `"a":"PID_day","b":"${topic}","c":"TBW102","d":"4","e":"${queueId}","f":"0","g":"${Date.now()}",\
"h":"0","i":"${properties}","j":"0","k":"false","m":"false","n":"${this.#scene.brokerName}"`;
    const answered: Answered = (answer) => {
      if (answer.code === ResponseCode.SYSTEM_BUSY) {
        this.refused++;
        return this.#send(caller, message);
      }
      answer.check();
      this.#idle.push(caller);
    };
    BODY.writeInt32BE(id, 0);
    caller.ask(RequestCode.SEND_MESSAGE_V2, fields, answered, BODY.subarray(0, bodyBytes));
    caller.flush();
  }
}

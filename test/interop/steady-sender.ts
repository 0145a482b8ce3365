// Sends to whichever broker of a group is master, through every failover, and remembers what was acknowledged.

import assert from 'node:assert/strict';
import { encodeBatch } from '../../src/message/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { drain } from './drained.ts';
import { brokersOf, call, RawConnection } from './probe.ts';
import type { Member } from './replicas.ts';
import type { Env } from './runner.ts';
import { until } from './wait.ts';

const TOPIC = 'Steady';
const IN_FLIGHT = 8;

export class SteadySender {
  readonly #members: readonly Member[];
  /** `place` is `topic:queueId:queueOffset`. */
  readonly #acknowledged: Array<{ place: string; key: string }> = [];
  #sent = 0;

  constructor(members: readonly Member[]) {
    this.#members = members;
  }

  /** On every member, since a Java slave copies topics late. */
  async createTopic(): Promise<void> {
    const queues = {
      readQueueNums: '1',
      writeQueueNums: '1',
      perm: '6',
      topicFilterType: 'SINGLE_TAG',
      order: 'false',
    };
    for (const { addr } of this.#members) {
      await call(addr, RequestCode.UPDATE_AND_CREATE_TOPIC, { topic: TOPIC, defaultTopic: 'TBW102', ...queues });
    }
  }

  /** Sends until 200 more messages are acknowledged, and returns the master. */
  send(): Promise<Member> {
    const wanted = this.#acknowledged.length + 200;
    const { namesrvAddr, brokerName } = this.#members[0]!.broker;
    return until('a master takes messages', async () => {
      const address = (await brokersOf(namesrvAddr)).get(brokerName);
      const master = this.#members.find(({ addr }) => addr === address);
      if (master !== undefined) await this.#flood(master, () => this.#acknowledged.length < wanted);
      return this.#acknowledged.length >= wanted && master;
    });
  }

  /** Kills the master while sends are under way, and returns it. */
  killMaster(): Promise<Member> {
    return this.endMaster((master) => master.kill());
  }

  /** Sends to the master until `end` has made it refuse, and returns it. */
  async endMaster(end: (master: Member) => Promise<void>): Promise<Member> {
    const master = await this.send();
    const endAt = this.#sent + 100;
    let ending: Promise<void> | undefined;
    await this.#flood(master, () => {
      if (this.#sent > endAt) ending ??= end(master);
      return true;
    });
    await (ending ?? end(master));
    return master;
  }

  /** RocketMQ's client finds each acknowledged message at the queue offset that the answer named. */
  async assertNothingLost(env: Env): Promise<void> {
    const master = await this.send();
    const found = await drain(env.java, master.broker, [TOPIC]);
    for (const { place, key } of this.#acknowledged) {
      assert.equal((found.get(place)?.['properties'] as Record<string, string> | undefined)?.['KEYS'], key, place);
    }
  }

  async #flood(master: Member, goesOn: () => boolean): Promise<void> {
    const connection = new RawConnection(master.addr);
    const senders = Array.from({ length: IN_FLIGHT }, async (_, i) => {
      while (goesOn() && (await this.#sendOnce(connection, i === 0 ? 5 : 1)));
    });
    await Promise.allSettled(senders);
    connection.close();
  }

  async #sendOnce(connection: RawConnection, count: number): Promise<boolean> {
    const keys = Array.from({ length: count }, () => `k${this.#sent++}`);
    const messages = keys.map((key) => ({
      flag: 0,
      body: Buffer.alloc(700, key),
      properties: Buffer.from(`KEYS\x01${key}\x02`),
    }));
    const header = {
      ...{ producerGroup: 'P', topic: TOPIC, defaultTopic: 'TBW102', defaultTopicQueueNums: '1', queueId: '0' },
      ...{ sysFlag: '0', bornTimestamp: '1', flag: '0', batch: String(count > 1) },
      properties: count > 1 ? '' : messages[0]!.properties.toString(),
    };
    const body = Buffer.from(count > 1 ? encodeBatch(messages) : messages[0]!.body);
    const { code, fields } = await connection.request(RequestCode.SEND_MESSAGE, header, body);
    if (code !== 0) return false;
    this.#acknowledged.push(
      ...keys.map((key, i) => ({ place: `${TOPIC}:0:${Number(fields['queueOffset']) + i}`, key })),
    );
    return true;
  }
}
